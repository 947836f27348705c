//! TLS between nodes: both ends show a certificate of one CA.
//!
//! Invariants:
//! - a node whose `Config::tls` requires TLS sends nothing, and accepts no message and no request, on a
//!   connection without it;
//! - the files are read again while the node runs; files that cannot be used change nothing, and are
//!   reported;
//! - where TLS is required, a node never falls back to a plain connection; where it is not, it does so
//!   only when the other node speaks no TLS, and not because a certificate was refused.

mod files;
mod io;
mod names;
mod words;

use std::collections::BTreeSet;
use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, SystemTime};

use slog::{Logger, info, warn};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsConnector, TlsStream};

use super::names::host;
use super::socket;
use crate::config::Tls;
use crate::error::{Error, Result};
use crate::lock::lock;
use crate::tasks;
use crate::transport::Refusal;
use crate::types::NodeId;
use files::{Loaded, Names};
pub(super) use io::{Accepted, Io};
use names::AnyOf;
pub(super) use words::{ended, was_refused};

/// How often the files are read again.
const REREAD: Duration = Duration::from_secs(10);
/// A certificate that ends sooner than this is reported.
const SOON: Duration = Duration::from_secs(30 * 24 * 3600);
/// Between two log lines about connections whose TLS failed.
const PAUSE: Duration = Duration::from_secs(10);

/// What the other end of an accepted connection has shown of itself: nothing, or its certificate.
#[derive(Clone, Debug, Default)]
pub(super) struct Shown(Arc<OnceLock<Names>>);

impl Shown {
    fn certificate(&self, chain: Option<&[CertificateDer<'_>]>) {
        let names = chain.and_then(<[_]>::first).map_or_else(Names::default, files::names_of);
        // NB: a connection has one handshake.
        let _ = self.0.set(names);
    }
}

/// See the module.
pub(super) struct Security {
    tls: Option<Tls>,
    /// What the files hold, or why they cannot be used.
    loaded: Mutex<Result<Arc<Loaded>, String>>,
    /// Why the files cannot be used as they are now.
    trouble: Mutex<Option<String>>,
    /// When a failed handshake was logged last, and how many were not since.
    failures: Mutex<(Option<Instant>, u64)>,
    /// The members that spoke TLS when this node connected to them last.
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
        Self::new(None, Logger::root(slog::Discard, slog::o!()))
    }
}

impl Security {
    /// Reads the files, if TLS is configured at all.
    pub(super) fn new(tls: Option<Tls>, log: Logger) -> Self {
        let loaded = match &tls {
            None => Err("Config::tls is not set".to_owned()),
            Some(tls) => files::load(tls, None).and_then(|loaded| {
                loaded.map(Arc::new).ok_or_else(|| "nothing was read".to_owned())
            }),
        };
        let (trouble, failures, with_tls) = (Mutex::default(), Mutex::default(), Mutex::default());
        Self { tls, loaded: Mutex::new(loaded), trouble, failures, with_tls, log }
    }

    /// Whether TLS is configured, and its files can be used.
    ///
    /// # Errors
    /// `Config` with the file that cannot.
    pub(super) fn check(&self) -> Result<()> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let wrong = |reason| Err(Error::Config { field: "tls", reason });
        if let Err(reason) = &*lock(&self.loaded) {
            return wrong(reason.clone());
        }
        match tls.names.iter().find(|(_, name)| ServerName::try_from(name.as_str()).is_err()) {
            Some((node, name)) => wrong(format!(
                "names: {name:?} of node {node} is neither a host name nor an IP address"
            )),
            None => Ok(()),
        }
    }

    /// Whether every connection is plain.
    pub(super) fn is_off(&self) -> bool {
        self.tls.is_none()
    }

    /// A connection that was accepted, and what its other end will show of itself.
    pub(super) fn accept(self: &Arc<Self>, io: TcpStream) -> (Accepted, Shown) {
        let shown = Shown::default();
        (Accepted::new(io, self.clone(), shown.clone()), shown)
    }

    fn loaded(&self) -> Result<Arc<Loaded>, String> {
        lock(&self.loaded).clone()
    }

    fn server(&self) -> Option<Arc<ServerConfig>> {
        self.loaded().ok().map(|loaded| loaded.server.clone())
    }

    /// Connects to `target`, which is the host of `addr`. `node`: who is expected there, if that is
    /// known.
    ///
    /// # Errors
    /// In words: which end has to change what.
    pub(super) async fn dial(
        &self,
        target: SocketAddr,
        addr: &str,
        node: Option<NodeId>,
    ) -> Result<Io, String> {
        let Some(tls) = &self.tls else { return Ok(Io::Plain(socket::connect(target).await?)) };
        let names = self.expected(tls, addr, node);
        let servers: Result<Vec<_>, _> =
            names.iter().map(|name| ServerName::try_from(name.clone())).collect();
        let servers = servers.map_err(|e| format!("no certificate can be for {names:?}: {e}"))?;
        let Some(first) = servers.first().cloned() else { return Err("it has no name".to_owned()) };
        let loaded = self.loaded()?;
        let mut client = (*loaded.client).clone();
        let verifier = Arc::new(AnyOf { verifier: loaded.verifier.clone(), names: servers });
        client.dangerous().set_certificate_verifier(verifier);
        let io = socket::connect(target).await?;
        match TlsConnector::from(Arc::new(client)).connect(first, io).await {
            Ok(stream) => {
                let shown = Shown::default();
                shown.certificate(stream.get_ref().1.peer_certificates());
                // An operator must not be sent the log because it has made a member's address its own.
                if node.is_some() && shown.0.get().is_some_and(|names| is_operator(tls, names)) {
                    return Err("the certificate there is an operator's (Config::tls)".to_owned());
                }
                lock(&self.with_tls).extend(node);
                Ok(Io::Tls(Box::new(TlsStream::Client(stream))))
            }
            Err(error) if tls.allow_plain && words::speaks_no_tls(&error) => {
                lock(&self.with_tls).retain(|other| Some(*other) != node);
                Ok(Io::Plain(socket::connect(target).await?))
            }
            Err(error) => Err(words::dialled(&error, &names.join(" or "))),
        }
    }

    /// The names that the certificate at an address may have.
    fn expected(&self, tls: &Tls, addr: &str, node: Option<NodeId>) -> Vec<String> {
        let host = host(addr).to_owned();
        match node {
            Some(node) => vec![tls.names.get(&node).cloned().unwrap_or(host)],
            // Who is there is not known yet.
            None => std::iter::once(host).chain(tls.names.values().cloned()).collect(),
        }
    }

    /// Whether who has shown this may speak to this node; as a member, where `member` says which, and at
    /// which address it is reached.
    ///
    /// # Errors
    /// `Sender` that says what to do.
    pub(super) fn admit(
        &self,
        shown: &Shown,
        member: Option<(NodeId, &str)>,
    ) -> Result<(), Refusal> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let refuse = |reason: String| Err(Refusal::Sender(reason));
        let Some(has) = shown.0.get() else {
            if tls.allow_plain {
                return Ok(());
            }
            return refuse(
                "this node requires TLS: set Config::tls on the node that connects".into(),
            );
        };
        let Some((node, addr)) = member else { return Ok(()) };
        may_be(tls, has, node, addr).or_else(refuse)
    }

    /// A connection that was accepted broke while TLS began: logged, at a bounded rate.
    fn failed(&self, from: Option<SocketAddr>, error: &std::io::Error) {
        // A peer hangs up in the middle whenever its members or its protocol version change.
        if matches!(
            error.kind(),
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
        ) {
            return;
        }
        let mut failures = lock(&self.failures);
        if failures.0.is_some_and(|last| last.elapsed() < PAUSE) {
            failures.1 += 1;
            return;
        }
        let unsaid = std::mem::take(&mut failures.1);
        failures.0 = Some(Instant::now());
        drop(failures);
        warn!(self.log, "a connection was refused: TLS failed";
            "from" => from.map(|from| from.to_string()), "reason" => words::accepted(error),
            "left_out_before" => unsaid);
    }

    /// What is wrong with the certificate of this node, or will be soon; None: nothing. `own`: which node
    /// this is, and where it is reached, once that is known.
    pub(super) fn notice(&self, own: Option<(NodeId, &str)>) -> Option<String> {
        let tls = self.tls.as_ref()?;
        if let Some(trouble) = lock(&self.trouble).clone() {
            return Some(format!(
                "the new files of Config::tls cannot be used, the old ones stay in use: {trouble}"
            ));
        }
        let loaded = self.loaded().ok()?;
        let (file, ends) = &loaded.ends;
        let left = ends.duration_since(SystemTime::now()).unwrap_or_default();
        let cert = file.display();
        if left.is_zero() {
            return Some(format!("the certificate {cert} has expired: other nodes refuse it"));
        }
        if let Some(Err(reason)) = own.map(|(node, addr)| may_be(tls, &loaded.own, node, addr)) {
            let cert = tls.cert.display();
            return Some(format!("other nodes refuse the certificate {cert}: {reason}"));
        }
        let days = left.as_secs() / (24 * 3600);
        (left < SOON).then(|| format!("the certificate {cert} expires in {days} days"))
    }

    /// Whether this node still accepts connections without TLS, although all these members speak it.
    pub(super) fn plain_is_unneeded(&self, members: impl IntoIterator<Item = NodeId>) -> bool {
        let with_tls = lock(&self.with_tls);
        self.tls.as_ref().is_some_and(|tls| tls.allow_plain)
            && members.into_iter().all(|node| with_tls.contains(&node))
    }

    /// Reads the files again and again. Never ends.
    pub(super) async fn keep(self: Arc<Self>) {
        let Some(tls) = self.tls.clone() else { return std::future::pending().await };
        loop {
            sleep(REREAD).await;
            let (tls, before) = (tls.clone(), self.loaded().ok());
            let read = tasks::blocking(move || files::load(&tls, before.as_deref()));
            // An error means that the runtime ends.
            if let Ok(read) = read.await {
                self.take(read);
            }
        }
    }

    /// What the files hold now; None: what they did.
    fn take(&self, read: Result<Option<Loaded>, String>) {
        let mut trouble = lock(&self.trouble);
        match read {
            Ok(None) => *trouble = None,
            Ok(Some(loaded)) => {
                *trouble = None;
                *lock(&self.loaded) = Ok(Arc::new(loaded));
                info!(self.log, "the certificates were read again; new connections use them");
            }
            Err(reason) => *trouble = Some(reason),
        }
    }
}

/// Whether a certificate for these names may be that of a member which is reached at this address.
///
/// # Errors
/// Why not, and what to do.
fn may_be(tls: &Tls, has: &Names, node: NodeId, addr: &str) -> Result<(), String> {
    let shown = has.hosts.join(", ");
    if is_operator(tls, has) {
        return Err(format!(
            "the certificate for {shown} is an operator's and may not be that of a member \
             (Config::tls, operators)"
        ));
    }
    let named = tls.names.get(&node);
    // One of an earlier release does not say where it is reached.
    let name = named.map_or_else(|| host(addr), String::as_str);
    let is_for = |name: &str| has.hosts.iter().any(|own| names::fits(own, name));
    if !name.is_empty() && !is_for(name) {
        return Err(format!(
            "node {node} must show a certificate for {name}, and shows one for {shown}: make one with \
             that name, or name the one that it has in Config::tls, names"
        ));
    }
    let mut others = tls.names.iter().filter(|(id, _)| **id != node);
    if named.is_none() && others.any(|(_, name)| is_for(name)) {
        return Err(format!(
            "the certificate for {shown} is that of another node than {node} (Config::tls, names)"
        ));
    }
    Ok(())
}

/// Whether a certificate is that of a person or a program that may ask, and be no member.
fn is_operator(tls: &Tls, names: &Names) -> bool {
    let mut all = names.hosts.iter().chain(&names.common);
    all.any(|own| tls.operators.iter().any(|name| own.eq_ignore_ascii_case(name)))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
