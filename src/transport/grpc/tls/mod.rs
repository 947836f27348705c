//! Mutual TLS between nodes: both ends present a certificate of a trusted CA.
//!
//! Invariants:
//! - If `Config::tls` requires TLS, the node sends nothing and accepts no message or request
//!   without it.
//! - The files are reloaded while the node runs. Unusable files are reported and change nothing.
//! - A connection is closed when the certificate of either end no longer verifies.
//! - With `allow_plain`, a node falls back to a plain connection only if the peer does not support
//!   TLS, never because a certificate was refused. Without it, a node never falls back.

mod chain;
mod files;
mod io;
mod messages;
mod names;
mod open;
mod own;
mod pem;
mod x509;

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use slog::{Logger, info, warn};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::answers::DialError;
use super::names::host;
use super::socket;
use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::base::tasks;
use crate::config::Tls;
use crate::error::{Error, Result};
use crate::transport::Refusal;
use crate::types::NodeId;
use chain::Role;
use files::{Files, Loaded, Requirements};

pub(super) use io::{Io, time_left};
pub(super) use messages::ended;
use names::{AnyOf, check_member};
use open::{Grant, Grants};
use x509::{Names, Time};

/// How often the files are read again, and how often open connections are checked.
const RECHECK: Duration = Duration::from_secs(1);

/// The names in the client certificate of an accepted connection. `None` without TLS.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerCertificate(Option<Arc<Names>>);

#[cfg(feature = "client")]
impl PeerCertificate {
    /// Its common names, DNS names, IP addresses and URIs.
    pub(super) fn names(&self) -> Option<[Vec<String>; 4]> {
        let Names { common, dns, ips, uris } = self.0.as_deref()?.clone();
        Some([common, dns, ips.iter().map(ToString::to_string).collect(), uris])
    }
}

/// The TLS configuration and state of a transport.
pub(super) struct Security {
    tls: Option<Tls>,
    /// In which roles this node presents its certificate.
    roles: &'static [Role],
    /// Id and address of this node, once they are known.
    member: Mutex<Option<(NodeId, String)>>,
    grants: Grants,
    /// What the files hold, or why they cannot be used.
    loaded: Mutex<Result<Arc<Loaded>, String>>,
    /// Why the last reload of the files failed.
    reload_error: Mutex<Option<String>>,
    /// Limits the log lines about failed handshakes.
    failures: Mutex<Throttle>,
    /// The members that used TLS when this node last connected to them.
    with_tls: Mutex<BTreeSet<NodeId>>,
    log: Logger,
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security").field("tls", &self.tls).finish_non_exhaustive()
    }
}

impl Default for Security {
    fn default() -> Self {
        Self::new(None, true, Logger::root(slog::Discard, slog::o!()))
    }
}

impl Security {
    /// Reads the files, if TLS is configured at all. `listens`: whether this node accepts
    /// connections itself.
    pub(super) fn new(tls: Option<Tls>, listens: bool, log: Logger) -> Self {
        let roles: &[Role] = if listens { &[Role::Client, Role::Server] } else { &[Role::Client] };
        Self::with_roles(tls, roles, log)
    }

    /// Like [`Security::new`], for the listener that serves clients.
    #[cfg(feature = "client")]
    pub(super) fn for_client_port(tls: Option<Tls>, log: Logger) -> Self {
        Self::with_roles(tls, files::CLIENT_PORT, log)
    }

    /// Checks only that the files can be read. A client cannot verify its own certificate, because
    /// it does not have the CA of clients.
    ///
    /// # Errors
    /// `Config`, naming the invalid file.
    #[cfg(feature = "client")]
    pub(super) fn check_files(&self) -> Result<()> {
        let loaded = self.tls.as_ref().map(|_| self.loaded()).transpose();
        loaded.map(drop).map_err(|reason| Error::Config { field: "tls", reason })
    }

    fn with_roles(tls: Option<Tls>, roles: &'static [Role], log: Logger) -> Self {
        let loaded = match &tls {
            None => Err("Config::tls is not set".to_owned()),
            Some(tls) => {
                let required = Requirements { tls, roles, member: None, now: chain::now() };
                required.load(&Files::read(tls)).map(Arc::new)
            }
        };
        Self {
            tls,
            roles,
            member: Mutex::default(),
            grants: Grants::default(),
            loaded: Mutex::new(loaded),
            reload_error: Mutex::default(),
            failures: Mutex::default(),
            with_tls: Mutex::default(),
            log,
        }
    }

    /// Checks that the files are valid for a node. A certificate that is expired or not yet valid
    /// passes: the node starts, reports it, and works once the files or the clock are fixed.
    ///
    /// # Errors
    /// `Config`, naming the invalid file.
    pub(super) fn check(&self) -> Result<()> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let wrong = |reason| Error::Config { field: "tls", reason };
        self.loaded().map_err(wrong)?.validity.as_ref().map_err(|reason| wrong(reason.clone()))?;
        match tls.names.iter().find(|(_, name)| ServerName::try_from(name.as_str()).is_err()) {
            Some((node, name)) => Err(wrong(format!(
                "names: {name:?} of node {node} is neither a host name nor an IP address"
            ))),
            None => Ok(()),
        }
    }

    /// Whether every connection is plain.
    pub(super) fn is_off(&self) -> bool {
        self.tls.is_none()
    }

    /// Detects TLS by the first byte of an accepted connection, and completes the handshake. The
    /// caller limits the time.
    pub(super) async fn accept(&self, io: TcpStream) -> std::io::Result<(Io, PeerCertificate)> {
        let (from, mut first) = (io.peer_addr().ok(), [0]);
        if !self.is_off() {
            io.peek(&mut first).await?;
        }
        let Some(loaded) = self.loaded().ok().filter(|_| first == [socket::TLS_HANDSHAKE]) else {
            // If TLS is required, the service refuses a plain connection with a clear message.
            return Ok((Io::Plain(io), PeerCertificate(None)));
        };
        let began = chain::now();
        let accepted = TlsAcceptor::from(loaded.server.clone()).accept(io).into_fallible().await;
        let stream = match accepted {
            Ok(stream) => stream,
            Err((error, io)) => {
                self.failed(from, &error);
                socket::close_with(io, &[]).await;
                return Err(error);
            }
        };
        let peer = stream.get_ref().1.peer_certificates().unwrap_or_default();
        if loaded.trust.is_also_member(peer) {
            let error = std::io::Error::other(
                "the certificate of the client is also valid for members: issue it from a CA that \
                 is only in client_ca (Config::tls)",
            );
            self.failed(from, &error);
            return Err(error);
        }
        let names = peer.first().map_or_else(Names::default, Names::of);
        let grant = self.grants.add(&loaded, Role::Server, peer, began);
        Ok((Io::Tls(Box::new(stream.into()), grant), PeerCertificate(Some(Arc::new(names)))))
    }

    fn loaded(&self) -> Result<Arc<Loaded>, String> {
        lock(&self.loaded).clone()
    }

    /// Sets the id and the address for which the certificate of this node has to be valid.
    pub(super) fn set_member(&self, node: NodeId, addr: &str) {
        *lock(&self.member) = Some((node, addr.to_owned()));
    }

    /// Connects to `target`, a resolved address of `addr`. `node` is the expected peer, if known.
    ///
    /// # Errors
    /// A description of which end has to change what.
    pub(super) async fn dial(
        &self,
        target: SocketAddr,
        addr: &str,
        node: Option<NodeId>,
    ) -> Result<Io, DialError> {
        let Some(tls) = &self.tls else {
            return socket::connect(target, addr).await.map(Io::Plain);
        };
        let names = self.expected(tls, addr, node);
        let servers: Result<Vec<_>, _> =
            names.iter().map(|name| ServerName::try_from(name.clone())).collect();
        let servers = servers.map_err(|e| {
            DialError::silent(format!("{names:?} has an invalid TLS server name: {e}"))
        })?;
        let Some(first) = servers.first().cloned() else {
            return Err(DialError::silent("the address has no host name"));
        };
        let loaded = self.loaded().map_err(DialError::silent)?;
        let mut client = (*loaded.client).clone();
        let verifier = loaded.trust.servers.clone();
        let verifier = Arc::new(AnyOf { verifier, names: servers, refused: OnceLock::new() });
        client.dangerous().set_certificate_verifier(verifier.clone());
        let io = socket::connect(target, addr).await?;
        let began = chain::now();
        match TlsConnector::from(Arc::new(client)).connect(first, io).await {
            Ok(stream) => {
                let peer = stream.get_ref().1.peer_certificates().unwrap_or_default();
                // An operator that has taken over a member's address must not receive the log.
                if node.is_some() && peer.first().is_some_and(|c| Names::of(c).is_operator(tls)) {
                    let reason =
                        "the peer's certificate is an operator's, not a member's (Config::tls)";
                    return Err(DialError { reason: reason.to_owned(), is_answer: true });
                }
                lock(&self.with_tls).extend(node);
                let grant = self.grants.add(&loaded, Role::Client, peer, began);
                Ok(Io::Tls(Box::new(stream.into()), grant))
            }
            Err(error) if tls.allow_plain && messages::speaks_no_tls(&error) => {
                lock(&self.with_tls).retain(|other| Some(*other) != node);
                socket::connect(target, addr).await.map(Io::Plain)
            }
            Err(error) => Err(DialError {
                reason: messages::dialled(&error, &names.join(" or "), verifier.refused.get()),
                is_answer: messages::is_answer(&error),
            }),
        }
    }

    /// The names that the certificate at an address may have.
    fn expected(&self, tls: &Tls, addr: &str, node: Option<NodeId>) -> Vec<String> {
        let host = host(addr).to_owned();
        match node {
            Some(node) => vec![tls.names.get(&node).cloned().unwrap_or(host)],
            // The node at this address is not known yet.
            None => std::iter::once(host).chain(tls.names.values().cloned()).collect(),
        }
    }

    /// Checks that a client with this certificate may send requests or, if `member` is given, act
    /// as the member with that id and address.
    ///
    /// # Errors
    /// `Sender`, with a remedy.
    pub(super) fn admit(
        &self,
        shown: &PeerCertificate,
        member: Option<(NodeId, &str)>,
    ) -> Result<(), Refusal> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let required = "this node requires TLS: set Config::tls on the node that connects";
        match (&shown.0, member) {
            (None, _) if !tls.allow_plain => Err(Refusal::Sender(required.to_owned())),
            (Some(has), Some((node, addr))) => {
                check_member(tls, has, node, addr).map_err(Refusal::Sender)
            }
            (None, _) | (_, None) => Ok(()),
        }
    }

    /// Logs the failed handshake of an accepted connection, at a limited rate.
    fn failed(&self, from: Option<SocketAddr>, error: &std::io::Error) {
        // A peer may close a connection mid-handshake whenever its membership changes.
        if socket::is_closed_by_peer(error) {
            return;
        }
        let Some(suppressed) = lock(&self.failures).admit() else { return };
        let reason = messages::accepted(error, self.roles == files::CLIENT_PORT);
        warn!(self.log, "a connection was refused: TLS failed";
            "from" => from.map(|from| from.to_string()), "reason" => reason,
            "left_out_before" => suppressed);
    }

    /// Describes a current or upcoming problem with this node's certificate.
    pub(super) fn notice(&self) -> Option<String> {
        self.notice_at(chain::now())
    }

    fn notice_at(&self, now: Time) -> Option<String> {
        let (tls, member) = (self.tls.as_ref()?, lock(&self.member).clone());
        let member = member.as_ref().map(|(node, addr)| (*node, addr.as_str()));
        let loaded = match self.loaded() {
            Ok(loaded) => loaded,
            Err(reason) => return Some(reason),
        };
        let in_use = Requirements { tls, roles: self.roles, member, now }.fault(&loaded);
        let in_use = in_use.or_else(|| loaded.validity.as_ref().ok()?.warning(tls, now));
        let ignored = loaded.has_revocation_list.then(|| {
            let ca = tls.ca.display();
            format!(
                "the revocation list in {ca} has no effect: to revoke a certificate, replace the CA"
            )
        });
        let reload_error = lock(&self.reload_error).clone();
        let all: Vec<String> = [reload_error, in_use, ignored].into_iter().flatten().collect();
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// Whether this node still accepts connections without TLS, although all these members use TLS.
    pub(super) fn plain_is_unneeded(&self, members: impl IntoIterator<Item = NodeId>) -> bool {
        let with_tls = lock(&self.with_tls);
        self.tls.as_ref().is_some_and(|tls| tls.allow_plain)
            && members.into_iter().all(|node| with_tls.contains(&node))
    }

    /// Reloads the files, and closes the connections that no longer verify. Never returns.
    pub(super) async fn watch(self: Arc<Self>) {
        // Two loops, so that a file system that hangs does not keep expired connections open.
        tokio::join!(self.follow_files(), self.follow_connections());
    }

    async fn follow_files(self: &Arc<Self>) {
        let Some(tls) = &self.tls else { return };
        let mut previous = None;
        loop {
            sleep(RECHECK).await;
            let (this, tls) = (self.clone(), tls.clone());
            let read =
                tasks::blocking(move || this.reread(Files::read(&tls), previous, chain::now()));
            // An error means that the runtime is shutting down.
            previous = read.await.ok();
        }
    }

    /// Applies the files only if they equal the `previous` read, because a half-written CA file may
    /// lack a CA, which would close connections. Returns the files for the next call.
    fn reread(&self, files: Files, previous: Option<Files>, now: Time) -> Files {
        if !files.out_of_files && previous.as_ref() == Some(&files) {
            self.take(&files, now);
        }
        files
    }

    /// Starts using as much of these files as is valid.
    fn take(&self, files: &Files, now: Time) {
        let (Some(tls), member) = (&self.tls, lock(&self.member).clone()) else { return };
        let member = member.as_ref().map(|(node, addr)| (*node, addr.as_str()));
        let required = Requirements { tls, roles: self.roles, member, now };
        let (loaded, reload_error) = match self.loaded() {
            Ok(current) => required.renew(files, &current),
            Err(_) => (required.load(files).ok(), None),
        };
        if let Some(loaded) = loaded {
            *lock(&self.loaded) = Ok(Arc::new(loaded));
            info!(self.log, "certificates reloaded; new connections use them");
        }
        *lock(&self.reload_error) = reload_error;
    }

    async fn follow_connections(self: &Arc<Self>) {
        loop {
            sleep(RECHECK).await;
            if let Some(verify) = self.review(chain::now()) {
                // An error means that the runtime is shutting down.
                let _ = tasks::blocking(verify).await;
            }
        }
    }

    /// Returns a closure that verifies the connections that are due. It is too slow for the event
    /// loop's thread.
    fn review(&self, now: Time) -> Option<impl FnOnce() + use<>> {
        let (trust, log) = (self.loaded().ok()?.trust.clone(), self.log.clone());
        let due: Vec<Arc<Grant>> = self.grants.due(&trust, now);
        (!due.is_empty()).then_some(move || {
            let ended: Vec<&str> =
                due.iter().filter_map(|grant| grant.verify(&trust, now)).collect();
            if let Some(reason) = ended.first() {
                info!(log, "connections were closed because their certificates no longer verify";
                    "count" => ended.len(), "reason" => reason);
            }
        })
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
