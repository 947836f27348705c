//! The gRPC metadata that a client sends with every request.

use std::sync::{Arc, Mutex};

use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Status};

use super::Client;
use crate::base::lock::lock;
use crate::error::{Error, Result};

/// The header that selects plain MessagePack, or the formats that a `Client` reads.
pub(super) const FORMAT: &str = "raftline-format";
/// The header with which the watchers of one client share their part of `max_watchers`.
pub(super) const WATCHER: &str = "raftline-watcher";
/// The size of all entries, in bytes. More is refused, because nodes and proxies limit headers.
const MAX_BYTES: usize = 7 << 10;
/// The bytes that HTTP/2 counts for an entry, besides its name and value.
const ENTRY_BYTES: usize = 32;
/// Names that HTTP/2 forbids, or that gRPC sets.
const RESERVED: [&str; 10] = [
    "connection",
    "content-length",
    "content-type",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
    "user-agent",
];

/// A connection that adds the metadata to each request.
pub(super) type Channel = InterceptedService<tonic::transport::Channel, Metadata>;

/// Clones share their entries. The values are marked as sensitive, so `Debug` omits them.
#[derive(Clone, Debug, Default)]
pub(super) struct Metadata(Arc<Mutex<Vec<(AsciiMetadataKey, AsciiMetadataValue)>>>);

impl Metadata {
    /// The same entries, for an independent client.
    pub(super) fn copy(&self) -> Self {
        Self(Arc::new(Mutex::new(lock(&self.0).clone())))
    }

    fn set(&self, name: &str, value: &str) -> Result<(), String> {
        let key = name.parse::<AsciiMetadataKey>().ok().filter(|key| {
            let key = key.as_str();
            !RESERVED.contains(&key) && !key.starts_with("grpc-") && !key.starts_with("raftline-")
        });
        let key =
            key.ok_or_else(|| format!("{name:?} is reserved or malformed: use another name"))?;

        let parsed = value.parse::<AsciiMetadataValue>().ok().filter(|_| value.is_ascii());
        let mut value =
            parsed.ok_or_else(|| format!("the value of {name:?} must be printable ASCII"))?;
        value.set_sensitive(true);

        let mut entries = lock(&self.0);
        let mut new: Vec<_> = entries.iter().filter(|(other, _)| *other != key).cloned().collect();
        new.push((key, value));
        let sizes = new.iter().map(|(key, value)| key.as_str().len() + value.len() + ENTRY_BYTES);
        if sizes.sum::<usize>() > MAX_BYTES {
            return Err(format!("all entries together must fit into {MAX_BYTES} bytes"));
        }
        *entries = new;
        Ok(())
    }
}

impl Interceptor for Metadata {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        // Format 2 asks for values as the library encodes them, and not in plain MessagePack.
        request.metadata_mut().insert(FORMAT, AsciiMetadataValue::from_static("2"));
        for (key, value) in lock(&self.0).iter() {
            request.metadata_mut().insert(key, value.clone());
        }
        Ok(request)
    }
}

impl<M, C> Client<M, C> {
    /// Sends this gRPC metadata with every later request of this client, its clones and its groups,
    /// for [`ServeOptions::authorize`](crate::ServeOptions::authorize). It replaces an earlier value
    /// of that name, so call it again to renew a token.
    ///
    /// # Errors
    /// `Config` if the name is reserved or malformed, the value is not printable ASCII, or all
    /// entries together exceed 7 KiB.
    pub fn set_metadata(&self, name: &str, value: &str) -> Result<()> {
        let set = self.calls.nodes.metadata.set(name, value);
        set.map_err(|reason| Error::Config { field: "metadata", reason })
    }
}
