//! Decides which requests an example serves, because none of its routes has a login.
//!
//! Administrative routes change the members, or read and replace the whole state. They are served
//! only with `--admin-routes`, also on loopback, because a proxy may forward to that address. A web
//! page in a browser could reach them too, so no route is served to a page of another site.

use axum::Router;
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode};
use axum::middleware::map_request;
use clap::Args;

type Refusal = (StatusCode, &'static str);

const NOT_SERVED: Refusal = (
    StatusCode::FORBIDDEN,
    "this route is turned off: use raftctl, or start the node with --admin-routes\n",
);
const CROSS_SITE: Refusal = (StatusCode::FORBIDDEN, "a page of another site sent this request\n");

/// A link on any site may lead to these pages, which only show the status.
const PAGES: [&str; 2] = ["/", "/raft"];

#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Access {
    /// Serves the administrative routes. They have no login.
    #[arg(long, env = "ADMIN_ROUTES")]
    pub(crate) admin_routes: bool,
}

impl Access {
    /// All routes of a server.
    pub(crate) fn routes(self, public: Router, admin: Router) -> Router {
        let check_admin = move |request: Request| async move {
            if self.admin_routes { Ok(request) } else { Err(NOT_SERVED) }
        };
        refusing_other_sites(public.merge(admin.route_layer(map_request(check_admin))))
    }
}

/// Refuses the requests that a browser sends for a page of another site.
pub(crate) fn refusing_other_sites(routes: Router) -> Router {
    routes.layer(map_request(async |request: Request| {
        let is_page = request.method() == Method::GET && PAGES.contains(&request.uri().path());
        if is_cross_site(&request) && !is_page { Err(CROSS_SITE) } else { Ok(request) }
    }))
}

fn is_cross_site(request: &Request) -> bool {
    if let Some(site) = header(request, "sec-fetch-site") {
        return !matches!(site, "same-origin" | "none");
    }
    // Over plain HTTP to another machine, a browser names only the origin of the page.
    let is_own =
        |origin: &str| origin.split_once("://").is_some_and(|(_, at)| Some(at) == host(request));
    header(request, "origin").is_some_and(|origin| !is_own(origin))
}

/// The host and port that the caller has asked for. HTTP/2 has them in the URI.
fn host(request: &Request) -> Option<&str> {
    request.uri().authority().map(Authority::as_str).or_else(|| header(request, "host"))
}

fn header<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    request.headers().get(name).map(|value| value.to_str().unwrap_or_default())
}
