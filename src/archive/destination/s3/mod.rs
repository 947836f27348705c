//! A bucket of S3, or of a compatible service, as the destination.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io, iter};

use async_trait::async_trait;
use bytes::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::client::{HttpClient, HttpConnector};
use object_store::path::Path;
use object_store::{ClientConfigKey, ClientOptions, ObjectStore, ObjectStoreExt, RetryConfig};
use rustls_platform_verifier::BuilderVerifierExt;
use tokio_rustls::rustls::{ClientConfig, crypto::ring};

use super::Destination;
use crate::store::stream::BoxError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Few, so that health soon shows the cause of a failure. The archiver retries by itself.
const MAX_RETRIES: usize = 3;
/// The end of a range that a server still parses.
const MAX_OFFSET: u64 = 1 << 40;

pub(super) struct Bucket {
    client: AmazonS3,
    prefix: Path,
}

impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bucket").field("prefix", &self.prefix).finish_non_exhaustive()
    }
}

impl Bucket {
    /// `place` is `bucket/prefix`.
    pub(super) fn new(place: &str) -> Result<Self, String> {
        let (bucket, prefix) = place.split_once('/').unwrap_or((place, ""));
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        if bucket.is_empty() || !bucket.chars().all(is_plain) || prefix.contains(['?', '@']) {
            return Err("give s3://bucket/prefix, and all else in the variables AWS_*".to_owned());
        }
        let builder = AmazonS3Builder::from_env();
        check_endpoint(&builder)?;
        for key in [Key::AccessKeyId, Key::SecretAccessKey, Key::Token, Key::Region] {
            if builder.get_config_value(&key).is_some_and(|value| value.contains(char::is_control))
            {
                return Err(format!(
                    "{} has a line break or a control character: remove it",
                    key.as_ref().to_uppercase()
                ));
            }
        }
        let retry = RetryConfig { max_retries: MAX_RETRIES, ..RetryConfig::default() };
        let builder = builder.with_bucket_name(bucket).with_retry(retry);
        let client = builder.with_http_connector(Connector).build();
        Ok(Self { client: client.map_err(|error| describe(&error))?, prefix: prefix.into() })
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain(Path::from(name).parts()).collect()
    }
}

/// object_store panics at a malformed endpoint, and prints a password in one with each error.
fn check_endpoint(builder: &AmazonS3Builder) -> Result<(), String> {
    let allows_http = is_true(builder.get_config_value(&Key::Client(ClientConfigKey::AllowHttp)));
    for endpoint in
        [Key::Endpoint, Key::S3Endpoint].iter().filter_map(|k| builder.get_config_value(k))
    {
        let url =
            reqwest::Url::parse(&endpoint).ok().filter(|_| !endpoint.contains(['@', '?', ' ']));
        if !url
            .is_some_and(|url| url.scheme() == "https" || (url.scheme() == "http" && allows_http))
        {
            let advice = "AWS_ENDPOINT_URL must be https://host:port, without credentials. For \
                http://, set AWS_ALLOW_HTTP=true";
            return Err(advice.to_owned());
        }
    }
    Ok(())
}

fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| ["true", "1", "yes", "y", "on"].contains(&&*value.to_lowercase()))
}

#[async_trait]
impl Destination for Bucket {
    async fn put(&self, name: &str, chunks: Vec<Bytes>) -> io::Result<()> {
        let payload = chunks.into_iter().filter(|chunk| !chunk.is_empty()).collect();
        self.client.put(&self.path(name), payload).await.map(drop).map_err(failure)
    }

    async fn get(&self, name: &str, Range { start, end }: Range<u64>) -> io::Result<Bytes> {
        let path = self.path(name);
        match self.client.get_range(&path, start..end.min(MAX_OFFSET)).await {
            // S3 refuses a range that begins after the end of a truncated object.
            Err(_) if self.client.head(&path).await.is_ok_and(|o| o.size <= start) => {
                Ok(Bytes::new())
            }
            read => read.map_err(failure),
        }
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<String>> {
        let found =
            self.client.list_with_delimiter(Some(&self.path(folder))).await.map_err(failure)?;
        let paths = found.objects.iter().map(|o| &o.location).chain(&found.common_prefixes);
        Ok(paths.filter_map(Path::filename).map(str::to_owned).collect())
    }

    async fn remove(&self, name: &str) -> io::Result<()> {
        super::directory::or_absent(self.client.delete(&self.path(name)).await.map_err(failure))
    }
}

fn failure(error: object_store::Error) -> io::Error {
    let is_missing = matches!(error, object_store::Error::NotFound { .. });
    let kind = if is_missing { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
    io::Error::new(kind, describe(&error))
}

/// Leaves out the queries of URLs, and all of a server's XML but its code. Both may hold keys or
/// tokens.
fn describe(error: &(dyn Error + 'static)) -> String {
    let mut text = error.to_string();
    let cause =
        iter::successors(Some(error), |&error| error.source()).last().map(|e| e.to_string());
    if let Some(cause) = cause.filter(|cause| !text.contains(cause)) {
        text = format!("{text}: {cause}");
    }
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
    let head = text.split(['<', '{']).next().unwrap_or_default();
    let words = head.split_whitespace().filter_map(|word| word.split('?').next());
    words.chain(code).collect::<Vec<_>>().join(" ")
}

/// object_store's own connector needs a process-wide provider of rustls.
#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    #[expect(deprecated, reason = "the other providers need more than a C compiler to build")]
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let build = || -> Result<_, BoxError> {
            let tls = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
            let tls = tls.with_safe_default_protocol_versions()?.with_platform_verifier()?;
            let client = reqwest::Client::builder()
                .tls_backend_preconfigured(tls.with_no_client_auth())
                .https_only(!is_true(options.get_config_value(&ClientConfigKey::AllowHttp)))
                .connect_timeout(CONNECT_TIMEOUT);
            Ok(HttpClient::new(client.build()?))
        };
        build().map_err(|source| object_store::Error::Generic { store: "S3", source })
    }
}
