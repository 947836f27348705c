//! A bucket of S3, or of a compatible service, as the destination.
//!
//! It uses the crate object_store, which takes its settings from the variables `AWS_*`. The retries
//! of that crate are off, because `retry.rs` repeats the requests of every destination.

mod answers;
mod http;
mod signing;

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{fmt, io, iter};

use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::client::HttpError;
use object_store::path::Path;
use object_store::{ClientConfigKey, ObjectStore, ObjectStoreExt, PutPayload, RetryConfig};
use reqwest::StatusCode;

use self::answers::Refusal;
use self::http::{Connector, is_true};
use super::Destination;

/// Callers read a whole object with a range up to `u64::MAX`. The end is lowered to this number,
/// which a server can still parse.
const MAX_OFFSET: u64 = 1 << 40;

pub(super) struct Bucket {
    client: AmazonS3,
    /// Adds a checksum header to a put. Object Lock requires that, and some services refuse it.
    checksumming: AmazonS3,
    /// Set once a put has succeeded only through `checksumming`.
    needs_checksum: AtomicBool,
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
            let value = builder.get_config_value(&key);
            if value.is_some_and(|value| value.contains(char::is_control)) {
                return Err(format!(
                    "{} has a line break or a control character: remove it",
                    key.as_ref().to_uppercase()
                ));
            }
        }

        let endpoint =
            [Key::S3Endpoint, Key::Endpoint].iter().find_map(|key| builder.get_config_value(key));
        let needs_tls = !endpoint.is_some_and(|url| url.to_lowercase().starts_with("http:"));
        let builder = builder
            .with_bucket_name(bucket)
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() })
            .with_disable_bulk_delete(true)
            .with_crypto_provider(Arc::new(signing::Signing))
            .with_http_connector(Connector::new(needs_tls)?);

        let client = builder.clone().build().map_err(|error| describe(&error))?;
        let checksumming = builder
            .with_checksum_algorithm(Checksum::SHA256)
            .build()
            .map_err(|error| describe(&error))?;
        Ok(Self { client, checksumming, needs_checksum: false.into(), prefix: prefix.into() })
    }

    fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain(Path::from(name).parts()).collect()
    }
}

/// Refuses an endpoint that is malformed or holds credentials. object_store would panic at the
/// former, and print the password with each error.
fn check_endpoint(builder: &AmazonS3Builder) -> Result<(), String> {
    let allows_http = is_true(builder.get_config_value(&Key::Client(ClientConfigKey::AllowHttp)));
    let is_allowed =
        |url: reqwest::Url| url.scheme() == "https" || (url.scheme() == "http" && allows_http);
    let keys = [Key::Endpoint, Key::S3Endpoint];

    for endpoint in keys.iter().filter_map(|key| builder.get_config_value(key)) {
        let is_plain = !endpoint.contains(['@', '?', ' ']);
        let url = reqwest::Url::parse(&endpoint).ok();
        if !is_plain || !url.is_some_and(is_allowed) {
            let advice = "AWS_ENDPOINT_URL must be https://host:port, without credentials. For \
                http://, set AWS_ALLOW_HTTP=true";
            return Err(advice.to_owned());
        }
    }
    Ok(())
}

impl Destination for Bucket {
    fn put<'a>(&'a self, name: &'a str, chunks: Vec<Bytes>) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            let path = self.path(name);
            let payload: PutPayload =
                chunks.into_iter().filter(|chunk| !chunk.is_empty()).collect();
            if self.needs_checksum.load(Relaxed) {
                return self.checksumming.put(&path, payload).await.map(drop).map_err(failure);
            }

            let Err(error) = self.client.put(&path, payload.clone()).await else { return Ok(()) };
            let is_invalid = |refusal: &Refusal| {
                refusal.status == StatusCode::BAD_REQUEST
                    && refusal.kind == io::ErrorKind::InvalidInput
            };
            if !cause(&error).is_some_and(is_invalid) {
                return Err(failure(error));
            }

            // The bucket may need a checksum. If this attempt succeeds, every later put sends one.
            self.checksumming.put(&path, payload).await.map_err(failure)?;
            self.needs_checksum.store(true, Relaxed);
            Ok(())
        })
    }

    fn get<'a>(
        &'a self,
        name: &'a str,
        Range { start, end }: Range<u64>,
    ) -> BoxFuture<'a, io::Result<Bytes>> {
        Box::pin(async move {
            let path = self.path(name);
            let error = match self.client.get_range(&path, start..end.min(MAX_OFFSET)).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) => error,
            };

            // A range that begins after the end of a truncated object must return no bytes. S3
            // refuses such a range. Other services send an answer that object_store rejects, so
            // unless the network has failed, the size of the object decides.
            let is_past_end = match cause::<Refusal>(&error) {
                Some(refusal) => refusal.status == StatusCode::RANGE_NOT_SATISFIABLE,
                None if cause::<HttpError>(&error).is_some() => false,
                None => self.client.head(&path).await.is_ok_and(|object| object.size <= start),
            };
            if is_past_end { Ok(Bytes::new()) } else { Err(failure(error)) }
        })
    }

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async move {
            let found =
                self.client.list_with_delimiter(Some(&self.path(folder))).await.map_err(failure)?;
            let paths = found.objects.iter().map(|o| &o.location).chain(&found.common_prefixes);
            Ok(paths.filter_map(Path::filename).map(str::to_owned).collect())
        })
    }

    fn remove<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            super::directory::or_absent(self.client.delete(&self.path(name)).await.map_err(failure))
        })
    }
}

/// The first error of this type in the chain of sources.
fn cause<T: Error + 'static>(error: &object_store::Error) -> Option<&T> {
    let error: &(dyn Error + 'static) = error;
    iter::successors(Some(error), |&error| error.source()).find_map(|error| error.downcast_ref())
}

/// Converts the error. Its kind decides whether the request is retried.
fn failure(error: object_store::Error) -> io::Error {
    if let Some(refusal) = cause::<Refusal>(&error) {
        return io::Error::new(refusal.kind, refusal.to_string());
    }
    // Only an unsigned request gets here with a 404. As in a `Refusal`, a bare one does not count.
    let is_missing = matches!(error, object_store::Error::NotFound { .. })
        && error.to_string().contains("<Code>");
    let kind = if is_missing { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
    io::Error::new(kind, describe(&error))
}

/// The text of an error and of its root cause. It leaves out the queries of URLs, and all of a
/// server's XML but its code, because both may hold keys or tokens.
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
