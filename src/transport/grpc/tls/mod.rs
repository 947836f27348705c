//! Mutual TLS between nodes: both ends present a certificate of a trusted CA. Certificates and
//! CAs come from files, or are derived from a secret.
//!
//! `Security` holds the state of one transport or client. `handshake` uses it for each connection,
//! and `Security::watch` keeps it up to date. `files` and `keyring` load certificates and secrets,
//! and `open` closes the connections that are no longer valid.
//!
//! Invariants:
//! - If `Config::tls` requires TLS, the node sends nothing and accepts no message or request
//!   without it.
//! - The files are reloaded while the node runs. Unusable files are reported and change nothing.
//! - A connection is closed when the certificate of either end no longer verifies, or when its
//!   secret is removed.
//! - With `allow_plain`, a node falls back to a plain connection only if the peer does not support
//!   TLS, never because a certificate was refused. Without it, a node never falls back.

mod chain;
mod derive;
mod files;
mod handshake;
#[cfg(feature = "service")]
pub(crate) mod https;
mod io;
mod keyring;
mod messages;
mod names;
mod open;
mod own;
mod pem;
mod x509;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use slog::{Logger, info};
use tokio::time::sleep;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::base::lock::lock;
use crate::base::logger::Throttle;
use crate::base::tasks;
use crate::config::{Secret, Tls};
use crate::error::{Error, Result};
use crate::transport::Refusal;
use crate::types::NodeId;
use chain::Role;
use files::{Files, Loaded, Requirements};
use keyring::Keyring;

pub(super) use io::{Io, time_left};
pub(super) use messages::ended;
use names::check_member;
use open::{Grant, Grants};
use x509::{Names, Time};

/// How often the files are read again, and how often open connections are checked.
const RECHECK: Duration = Duration::from_secs(1);

/// The client certificate of an accepted connection.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerCertificate {
    /// `None` without TLS.
    names: Option<Arc<Names>>,
    /// The certificate is derived from a secret, so it names no host.
    is_from_secret: bool,
}

#[cfg(feature = "client")]
impl PeerCertificate {
    /// Its common names, DNS names, IP addresses and URIs.
    pub(super) fn names(&self) -> Option<[Vec<String>; 4]> {
        let Names { common, dns, ips, uris } = self.names.as_deref()?.clone();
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
    /// The open TLS connections, which are ended when their certificates or secrets become invalid.
    grants: Grants,
    /// The secrets, or why they cannot be used.
    keyring: Mutex<Result<Arc<Keyring>, String>>,
    /// Why the last reload of the secrets failed.
    secret_error: Mutex<Option<String>>,
    /// The certificates, or why they cannot be used.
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
        // Without a CA of clients, the port would accept the certificates of members (R39).
        let tls = tls.map(|tls| match tls {
            Tls { client_ca: None, secret, secret_file, allow_plain, .. } => {
                Tls { secret, secret_file, allow_plain, ..Tls::default() }
            }
            tls => tls,
        });
        Self::with_roles(tls, files::CLIENT_PORT, log)
    }

    /// Checks that the files can be read, and that a secret is that of a client. A client cannot
    /// verify its own certificate, because it does not have the CA of clients.
    ///
    /// # Errors
    /// `Config`, naming the invalid file.
    #[cfg(feature = "client")]
    pub(super) fn check_files(&self) -> Result<()> {
        let wrong = |reason| Error::Config { field: "tls", reason };
        let keyring = self.keyring().map_err(wrong)?;
        let mut secrets = keyring.source.iter().flat_map(|secret| &secret.0);
        if secrets.any(|secret| matches!(secret, crate::config::Credential::Cluster(_))) {
            let reason = "a client must not have the secret of the cluster: issue its own with \
                `raftctl secret --client NAME`";
            return Err(wrong(reason.to_owned()));
        }
        if self.has_certificates() {
            self.loaded().map_err(wrong)?;
        }
        Ok(())
    }

    fn with_roles(tls: Option<Tls>, roles: &'static [Role], log: Logger) -> Self {
        let (keyring, loaded) = match &tls {
            None => (Ok(Keyring::default()), Err("Config::tls is not set".to_owned())),
            Some(tls) => {
                let files = Files::read(tls);
                let keyring = files.secret(tls).and_then(|secret| Keyring::new(secret, roles));
                let required = Requirements { tls, roles, member: None, now: chain::now() };
                (keyring, required.load(&files).map(Arc::new))
            }
        };
        Self {
            tls,
            roles,
            member: Mutex::default(),
            grants: Grants::default(),
            keyring: Mutex::new(keyring.map(Arc::new)),
            secret_error: Mutex::default(),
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
        self.keyring().map_err(wrong)?;
        if tls.has_secret() && !self.roles.contains(&Role::Server) {
            let reason = "a mounted node cannot use a secret, because the program's server does \
                its TLS: give the node a port of its own, or use certificates";
            return Err(wrong(reason.to_owned()));
        }
        if !tls.has_certificates() {
            return Ok(());
        }

        let loaded = self.loaded().map_err(wrong)?;
        if let Err(reason) = &loaded.validity {
            return Err(wrong(reason.clone()));
        }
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

    fn has_certificates(&self) -> bool {
        self.tls.as_ref().is_some_and(Tls::has_certificates)
    }

    fn keyring(&self) -> Result<Arc<Keyring>, String> {
        lock(&self.keyring).clone()
    }

    fn loaded(&self) -> Result<Arc<Loaded>, String> {
        lock(&self.loaded).clone()
    }

    /// Sets the id and the address for which the certificate of this node has to be valid.
    pub(super) fn set_member(&self, node: NodeId, addr: &str) {
        *lock(&self.member) = Some((node, addr.to_owned()));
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
        // `names` is None on a plain connection. A certificate from a secret names no host, so it
        // is not checked against the member.
        match (&shown.names, member.filter(|_| !shown.is_from_secret)) {
            (None, _) if !tls.allow_plain => Err(Refusal::Sender(required.to_owned())),
            (Some(has), Some((node, addr))) => {
                check_member(tls, has, node, addr).map_err(Refusal::Sender)
            }
            (None, _) | (_, None) => Ok(()),
        }
    }

    /// Describes a current or upcoming problem with this node's secret or certificate.
    pub(super) fn notice(&self) -> Option<String> {
        self.notice_at(chain::now())
    }

    fn notice_at(&self, now: Time) -> Option<String> {
        let tls = self.tls.as_ref()?;
        let member = lock(&self.member).clone();
        let member = member.as_ref().map(|(node, addr)| (*node, addr.as_str()));
        let secret_error = self.keyring().err().or_else(|| lock(&self.secret_error).clone());
        if !tls.has_certificates() {
            return secret_error;
        }

        let loaded = match self.loaded() {
            Ok(loaded) => loaded,
            Err(reason) => return Some(reason),
        };
        // A fault of the certificate in use takes precedence over a warning about its expiry.
        let in_use = Requirements { tls, roles: self.roles, member, now }.fault(&loaded);
        let in_use = in_use.or_else(|| loaded.validity.as_ref().ok()?.warning(tls, now));
        let ignored = loaded.trust.has_unusable_list().then(|| {
            "a revocation list among the CAs of Config::tls has no effect, because it is damaged or \
             not of version 2: generate it again, with a CRL number"
                .to_owned()
        });

        let reload_error = lock(&self.reload_error).clone();
        let all: Vec<String> =
            [secret_error, reload_error, in_use, ignored].into_iter().flatten().collect();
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
            let this = self.clone();
            let tls = tls.clone();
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
        let Some(tls) = &self.tls else { return };
        let member = lock(&self.member).clone();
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

        let refused = files.secret(tls).and_then(|secret| self.take_secret(secret)).err();
        *lock(&self.secret_error) = refused.map(|reason| {
            format!("the new files of Config::tls cannot be used, the old secrets stay: {reason}")
        });
    }

    fn take_secret(&self, secret: Option<Secret>) -> Result<(), String> {
        if self.keyring().is_ok_and(|current| current.source == secret) {
            return Ok(());
        }
        let keyring = Keyring::new(secret, self.roles)?;
        let count = keyring.all.len();
        *lock(&self.keyring) = Ok(Arc::new(keyring));
        info!(self.log, "secrets reloaded"; "count" => count);
        Ok(())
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

    /// Ends the connections of removed secrets. Returns a closure that verifies the certificates
    /// that are due, which is too slow for the event loop's thread.
    fn review(&self, now: Time) -> Option<impl FnOnce() + use<>> {
        if let Ok(keyring) = self.keyring() {
            self.grants.retain_secrets(&keyring);
        }

        let trust = self.loaded().ok()?.trust.clone();
        let log = self.log.clone();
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
