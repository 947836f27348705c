//! The headers that the program adds to each request to a peer. No error or log shows a value.

use std::sync::{Arc, Mutex};

use tonic::codegen::http::{HeaderMap, HeaderName, HeaderValue};

use crate::base::lock::lock;

/// Half of what a node's own listener accepts. More is refused.
const MAX_BYTES: usize = 8 << 10;
/// What HTTP/2 counts for a header besides its name and value (RFC 9113, section 6.5.2).
const OVERHEAD: usize = 32;

/// The names that gRPC needs, or that HTTP/2 forbids.
const RESERVED: [&str; 8] = [
    "connection",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "transfer-encoding",
    "upgrade",
    "user-agent",
];
const RESERVED_PREFIXES: [&str; 3] = ["content-", "grpc-", "raftline-"];

/// Clones share the headers, so a new value also reaches the open connections.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerHeaders(Arc<Mutex<HeaderMap>>);

impl PeerHeaders {
    /// An empty value removes the header.
    pub(super) fn set(&self, name: &str, value: &str) -> Result<(), String> {
        // A wrong name may be a whole line with its token, so the error does not repeat it.
        let Ok(name) = HeaderName::from_bytes(name.as_bytes()) else {
            return Err("the name is not valid in HTTP: use letters, digits and hyphens".to_owned());
        };
        let text = name.as_str();
        if RESERVED.contains(&text) || RESERVED_PREFIXES.iter().any(|p| text.starts_with(*p)) {
            return Err(format!("the name {name} is reserved: choose another one"));
        }

        let Ok(mut value) = HeaderValue::from_str(value.trim()) else {
            return Err(format!("the value of {name} has a control character"));
        };
        value.set_sensitive(true);

        let mut headers = lock(&self.0);
        if value.is_empty() {
            headers.remove(&name);
            return Ok(());
        }

        let all = headers.iter().filter(|(other, _)| **other != name).chain([(&name, &value)]);
        let bytes: usize = all.map(|(n, v)| n.as_str().len() + v.len() + OVERHEAD).sum();
        if bytes > MAX_BYTES {
            return Err(format!("the headers would have {bytes} bytes, above {MAX_BYTES}"));
        }
        headers.insert(name, value);
        Ok(())
    }

    pub(super) fn add_to(&self, request: &mut HeaderMap) {
        for (name, value) in lock(&self.0).iter() {
            request.insert(name.clone(), value.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_valid_value_is_sent_and_none_is_shown() {
        let headers = PeerHeaders::default();
        for (name, value) in [("Token", "old"), ("token", "hidden\n"), ("gone", "1"), ("gone", "")]
        {
            assert_eq!(headers.set(name, value), Ok(()));
        }
        let long = "hidden".repeat(MAX_BYTES);
        let wrong = [
            ("token: hidden", "1"),
            ("grpc-timeout", "1"),
            ("token", "hidden\n1"),
            ("token", long.as_str()),
        ];
        for (name, value) in wrong {
            assert!(headers.set(name, value).is_err_and(|reason| !reason.contains("hidden")));
        }
        let mut request = HeaderMap::new();
        headers.add_to(&mut request);
        assert_eq!(request.len(), 1);
        assert_eq!(request["token"], "hidden");
        assert!(!format!("{headers:?}").contains("hidden"));
    }
}
