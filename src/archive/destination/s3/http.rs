//! The HTTP client under object_store: which certificates it trusts, and which answers it passes on.

use std::time::Duration;

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use reqwest::StatusCode;
use reqwest::header::{CONTENT_LENGTH, CONTENT_RANGE, HeaderValue, RANGE};
use rustls_platform_verifier::BuilderVerifierExt;
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use super::answers::{Refusal, without_foreign_keys};
use crate::archive::destination::silence;
use crate::base::crypto::provider;
use crate::config::ascii;
use crate::store::stream::BoxError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| ["true", "1", "yes", "y", "on"].contains(&&*value.to_lowercase()))
}

/// Builds the HTTP client with this TLS configuration. The connector of object_store is not used,
/// because it needs a process-wide crypto provider of rustls.
#[derive(Debug)]
pub(super) struct Connector(ClientConfig);

impl Connector {
    /// Trusts the certificates in `AWS_CA_BUNDLE`, or else those of the system.
    pub(super) fn new(needs_tls: bool) -> Result<Self, String> {
        let tls = ClientConfig::builder_with_provider(provider());
        let tls = tls.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;

        let trusting = match std::env::var("AWS_CA_BUNDLE").ok().filter(|path| !path.is_empty()) {
            Some(path) => read_bundle(&path)
                .map(|roots| tls.clone().with_root_certificates(roots))
                .map_err(|error| format!("AWS_CA_BUNDLE must be a PEM file: {path}: {error}")),
            None => tls.clone().with_platform_verifier().map_err(|error| {
                format!("{error}: install CA certificates, or set AWS_CA_BUNDLE to a PEM file")
            }),
        };

        // An `http://` endpoint must also work on a machine without CA certificates.
        let tls = match trusting {
            Err(_) if !needs_tls => tls.with_root_certificates(RootCertStore::empty()),
            trusting => trusting?,
        };
        Ok(Self(tls.with_no_client_auth()))
    }
}

fn read_bundle(path: &str) -> Result<RootCertStore, BoxError> {
    let text = ascii::decode(&std::fs::read(path)?, "-----BEGIN")?;
    let certificates: Vec<_> =
        CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>()?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() { Err("it has no certificate".into()) } else { Ok(roots) }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(self.0.clone())
            .https_only(!is_true(options.get_config_value(&ClientConfigKey::AllowHttp)))
            .connect_timeout(CONNECT_TIMEOUT)
            .build()
            .map_err(|error| object_store::Error::Generic { store: "S3", source: error.into() })?;
        Ok(HttpClient::new(Filter(HttpClient::new(client))))
    }
}

/// Wraps the HTTP client, and reads the answers of the bucket before object_store does. It turns a
/// refusal into a `Refusal`, because the errors of object_store keep the status private. It also
/// removes foreign keys from lists, and accepts a whole object for a range that covers it.
#[derive(Debug)]
struct Filter(HttpClient);

#[async_trait]
impl HttpService for Filter {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_list = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let credentials = credentials_in(&request);
        let range = request.headers().get(RANGE).cloned();
        let sent = request.body().content_length();
        let answer = silence::limit(sent, self.0.execute(request)).await;
        let mut response =
            answer.map_err(|error| HttpError::new(HttpErrorKind::Timeout, error))??;

        if let Some(whole) = range.and_then(|range| covered_object(&range, &response)) {
            *response.status_mut() = StatusCode::PARTIAL_CONTENT;
            response.headers_mut().insert(CONTENT_RANGE, whole);
        }

        let status = response.status();
        // object_store also uses this client to obtain credentials. Such a request is not signed,
        // so `credentials` is empty, and its refusal is left to object_store.
        let needs_body = if status.is_success() { is_list } else { !credentials.is_empty() };
        if !needs_body {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        let xml = String::from_utf8_lossy(&body);
        if status.is_success() {
            return Ok(HttpResponse::from_parts(head, without_foreign_keys(&xml).into()));
        }
        Err(HttpError::new(HttpErrorKind::Unknown, Refusal::new(status, &xml, &credentials)))
    }
}

/// The `Content-Range` of the response, if the service has answered a range over a whole object
/// with 200. HTTP allows that, but object_store requires 206.
///
/// The id of the request shows that the service has answered. The page of a proxy must not be taken
/// for the object, which would then count as damaged.
fn covered_object(range: &HeaderValue, response: &HttpResponse) -> Option<HeaderValue> {
    let headers = response.headers();
    if response.status() != StatusCode::OK || !headers.contains_key("x-amz-request-id") {
        return None;
    }

    let end: u64 = range.to_str().ok()?.strip_prefix("bytes=0-")?.parse().ok()?;
    let size: u64 = headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
    let last = size.checked_sub(1).filter(|last| *last <= end)?;
    format!("bytes 0-{last}/{size}").parse().ok()
}

/// The session token and the id of the key, if the request is signed.
fn credentials_in(request: &HttpRequest) -> Vec<String> {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let scope = header("authorization").and_then(|value| value.split_once("Credential="));
    let key = scope.and_then(|(_, scope)| scope.split('/').next());
    header("x-amz-security-token").into_iter().chain(key).map(str::to_owned).collect()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use object_store::ObjectStoreExt;
    use object_store::aws::AmazonS3Builder;

    use super::*;

    /// Answers every request with 200 and five bytes.
    #[derive(Clone, Copy, Debug)]
    struct IgnoresRanges {
        is_s3: bool,
    }

    #[async_trait]
    impl HttpService for IgnoresRanges {
        async fn call(&self, _: HttpRequest) -> Result<HttpResponse, HttpError> {
            let mut response = HttpResponse::new("whole".to_owned().into());
            response.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from_static("5"));
            if self.is_s3 {
                response.headers_mut().insert("x-amz-request-id", HeaderValue::from_static("1"));
            }
            Ok(response)
        }
    }

    impl HttpConnector for IgnoresRanges {
        fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
            Ok(HttpClient::new(Filter(HttpClient::new(*self))))
        }
    }

    #[test]
    fn a_bundle_with_a_byte_order_mark_keeps_its_first_certificate() {
        let pem = || rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
        let marked = format!("\u{feff}{}{}", pem(), pem());
        let utf_16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [marked.into_bytes(), utf_16] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read_bundle(file.path().to_str().unwrap()).unwrap().len(), 2);
        }
    }

    #[tokio::test]
    async fn a_200_of_the_service_answers_a_range_over_the_whole_object() {
        for (is_s3, range, is_read) in [
            (true, 0..1 << 40, true),
            (true, 0..5, true),
            (true, 0..4, false),
            (true, 1..5, false),
            (false, 0..5, false),
        ] {
            let builder = AmazonS3Builder::new().with_bucket_name("b").with_skip_signature(true);
            let bucket = builder.with_http_connector(IgnoresRanges { is_s3 }).build().unwrap();
            let read = bucket.get_range(&"o".into(), range.clone()).await.ok();
            assert_eq!(read.as_deref(), is_read.then_some(&b"whole"[..]), "{range:?}");
        }
    }
}
