//! A web page that shows the cluster, for the HTTP server of the program.
//!
//! Invariant: the page is the same for every cluster. It fetches JSON from its own URL, and shows
//! every text as text.

use std::convert::Infallible;
use std::task::{Context, Poll};

use tonic::codegen::http::{HeaderValue, Request, Response, header};
use tonic::codegen::{BoxFuture, Service};

use super::overview::Texts;
use crate::mailbox::Mailbox;

const PAGE: &str = include_str!("page.html");
const POLICY: &str =
    "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; connect-src 'self'";

/// A page that shows the health of the cluster, its members, and the last five minutes. It only
/// reads, and has no login.
///
/// It is a service of `tower`, and works under any path:
///
/// ```
/// # fn mount(mailbox: raftline::Mailbox) -> axum::Router {
/// axum::Router::new().route_service("/raft", raftline::StatusPage::new(mailbox))
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct StatusPage {
    mailbox: Mailbox,
    words: Vec<(String, String)>,
}

impl StatusPage {
    /// The page of this node. Its remedies name commands of `raftctl`.
    pub fn new(mailbox: Mailbox) -> Self {
        Self { mailbox, words: Vec::new() }
    }

    /// Replaces a `raftctl` command in the page's remedies with your program's equivalent, for
    /// example `.saying("raftctl remove ", "DELETE /members/")`.
    #[must_use]
    pub fn saying(mut self, command: impl Into<String>, instead: impl Into<String>) -> Self {
        self.words.push((command.into(), instead.into()));
        self
    }

    /// For a server without `tower`: the content type and the body for a request with this query
    /// string.
    pub async fn respond(&self, query: &str) -> (&'static str, String) {
        if !query.split('&').any(|part| part == "json") {
            return ("text/html; charset=utf-8", PAGE.to_owned());
        }
        ("application/json", self.mailbox.overview(&self.words, Texts::Public).await)
    }
}

impl<B> Service<Request<B>> for StatusPage {
    type Response = Response<String>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let page = self.clone();
        let query = request.uri().query().unwrap_or_default().to_owned();
        Box::pin(async move {
            let (kind, body) = page.respond(&query).await;
            let headers = [
                (header::CONTENT_TYPE, kind),
                (header::CACHE_CONTROL, "no-store"),
                (header::CONTENT_SECURITY_POLICY, POLICY),
            ];
            let mut response = Response::new(body);
            response
                .headers_mut()
                .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
            Ok(response)
        })
    }
}
