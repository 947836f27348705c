//! Replaces the module `tls` in a build without that feature. All connections are plain.

use std::net::SocketAddr;
use std::sync::Arc;

use slog::Logger;
use tokio::net::TcpStream;

use super::answers::DialError;
use super::socket;
use crate::config::{Secret, Tls};
use crate::error::Result;
use crate::transport::Refusal;
use crate::types::NodeId;

const NOT_BUILT: &str = "this program was built without TLS: turn the feature tls of raftline on";

impl Secret {
    /// Issues the secret of a client.
    ///
    /// # Errors
    /// Always `Config`, because this build lacks the feature `tls`.
    pub fn for_client(&self, _name: &str) -> Result<Self> {
        Err(Self::error(NOT_BUILT))
    }
}

/// An established connection.
pub(super) type Io = TcpStream;

/// Empty: without TLS, a client has no certificate.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerCertificate;

#[cfg(feature = "client")]
impl PeerCertificate {
    pub(super) fn names(&self) -> Option<[Vec<String>; 4]> {
        None
    }
}

/// Always `None`: there are no TLS errors.
pub(super) fn ended(_: &(dyn std::error::Error + 'static)) -> Option<String> {
    None
}

/// Always `None`: without TLS, a connection has no certificate that expires.
pub(super) fn time_left(_: &Io) -> Option<std::time::Duration> {
    None
}

#[derive(Debug, Default)]
pub(super) struct Security {
    /// Whether the program has configured TLS, which `check` then refuses.
    wanted: bool,
}

impl Security {
    pub(super) fn new(tls: Option<Tls>, _: bool, _: Logger) -> Self {
        Self { wanted: tls.is_some() }
    }

    #[cfg(feature = "client")]
    pub(super) fn for_client_port(tls: Option<Tls>, log: Logger) -> Self {
        Self::new(tls, true, log)
    }

    #[cfg(feature = "client")]
    pub(super) fn check_files(&self) -> Result<()> {
        self.check()
    }

    /// # Errors
    /// `Config` when TLS is configured.
    pub(super) fn check(&self) -> Result<()> {
        if !self.wanted {
            return Ok(());
        }
        Err(Secret::error(NOT_BUILT))
    }

    pub(super) fn is_off(&self) -> bool {
        true
    }

    pub(super) async fn accept(&self, io: TcpStream) -> std::io::Result<(Io, PeerCertificate)> {
        Ok((io, PeerCertificate))
    }

    pub(super) async fn dial(
        &self,
        target: SocketAddr,
        addr: &str,
        _: Option<NodeId>,
    ) -> Result<Io, DialError> {
        socket::connect(target, addr).await
    }

    pub(super) fn admit(
        &self,
        _: &PeerCertificate,
        _: Option<(NodeId, &str)>,
    ) -> Result<(), Refusal> {
        Ok(())
    }

    pub(super) fn set_member(&self, _: NodeId, _: &str) {}

    pub(super) fn notice(&self) -> Option<String> {
        None
    }

    pub(super) fn plain_is_unneeded(&self, _: impl IntoIterator<Item = NodeId>) -> bool {
        false
    }

    pub(super) async fn watch(self: Arc<Self>) {
        std::future::pending().await
    }
}
