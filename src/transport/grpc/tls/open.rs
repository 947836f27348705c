//! Ends open connections whose certificates no longer verify, or whose secret was removed.
//!
//! Each TLS connection holds a `Grant`, which its reads and writes check. Once a second, `Security`
//! reviews all `Grants`, and ends those that have become invalid.
//!
//! TLS verifies a certificate only in the handshake. Invariants:
//! - a connection is verified again when one of its certificates has expired, and when the trusted
//!   CAs change;
//! - the certificates of both ends count, so that neither end relies on the check of the other;
//! - a renewal alone ends no connection.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::Context;
use std::time::Duration;

use futures::task::AtomicWaker;
use tokio_rustls::rustls::pki_types::CertificateDer;

use super::chain::{Role, Trust};
use super::files::Loaded;
use super::keyring::{Keyring, Keys};
use super::messages;
use super::x509::{Certificate, Time};
use crate::base::lock::lock;

/// The permission of one connection to stay open.
pub(in crate::transport::grpc) struct Grant {
    basis: Basis,
    /// Why the connection has to end.
    ended: OnceLock<String>,
    waker: AtomicWaker,
}

/// What the two ends have used in their handshake.
enum Basis {
    /// The secret with this [`Keys::issuer`].
    Secret(String),
    Certificates(Chains),
}

/// The certificates on which one connection depends.
struct Chains {
    /// The role of this node in the handshake.
    role: Role,
    /// This node's chain. None if its own CAs do not accept it, as when an operator has a
    /// certificate of another CA.
    own: Option<Vec<Certificate>>,
    peer: Vec<Certificate>,
    verified: Mutex<Verification>,
}

/// The CAs and the time of a connection's last verification.
struct Verification {
    trust: Arc<Trust>,
    at: Time,
}

impl Grant {
    /// Returns the stream if it may still be used, and registers the task to be woken when it may
    /// not.
    ///
    /// # Errors
    /// The reason why the connection must close.
    pub(super) fn check<'a, S: Unpin>(
        &self,
        io: &'a mut S,
        cx: &Context<'_>,
    ) -> io::Result<Pin<&'a mut S>> {
        self.waker.register(cx.waker());
        match self.ended.get() {
            Some(reason) => Err(io::Error::new(io::ErrorKind::InvalidData, reason.clone())),
            None => Ok(Pin::new(io)),
        }
    }

    /// The time from the last verification until the next certificate expires.
    pub(super) fn time_left(&self) -> Option<Duration> {
        let chains = self.chains()?;
        let since = lock(&chains.verified).at;
        let left = chains.next_expiry(since)?.saturating_sub(since);
        Some(Duration::from_secs(left.try_into().ok()?))
    }

    /// Verifies both certificates, and ends the connection if one fails. Returns the reason then.
    pub(super) fn verify(&self, trust: &Arc<Trust>, now: Time) -> Option<&str> {
        let reason = self.chains()?.fault(trust, now)?;
        Some(self.end(reason))
    }

    fn chains(&self) -> Option<&Chains> {
        match &self.basis {
            Basis::Secret(_) => None,
            Basis::Certificates(chains) => Some(chains),
        }
    }

    fn end(&self, reason: String) -> &str {
        let reason = self.ended.get_or_init(|| reason);
        self.waker.wake();
        reason
    }
}

impl Chains {
    /// The first time, from `since` on, at which a certificate of either end expires.
    fn next_expiry(&self, since: Time) -> Option<Time> {
        let all = self.own.iter().flatten().chain(&self.peer);
        all.map(|certificate| certificate.not_after).filter(|end| *end >= since).min()
    }

    /// Whether a certificate has expired, or the CAs were reloaded, since the last verification.
    fn is_due(&self, trust: &Arc<Trust>, now: Time) -> bool {
        let verified = lock(&self.verified);
        let expired = self.next_expiry(verified.at).is_some_and(|end| end < now);
        expired || !Arc::ptr_eq(&verified.trust, trust)
    }

    /// Verifies the chains of both ends, and records the verification. Returns why one has failed.
    fn fault(&self, trust: &Arc<Trust>, now: Time) -> Option<String> {
        *lock(&self.verified) = Verification { trust: trust.clone(), at: now };

        let peer_role = if self.role == Role::Server { Role::Client } else { Role::Server };
        if let Err(error) = trust.verify(&self.peer, peer_role, now) {
            return Some(messages::withdrawn("the other node", &error));
        }
        // There is no fault if this node's chain is not checked, or if it verifies.
        let error = trust.verify(self.own.as_ref()?, self.role, now).err()?;
        Some(messages::withdrawn("this node", &error))
    }
}

/// The open TLS connections of a transport.
#[derive(Default)]
pub(super) struct Grants(Mutex<Vec<Weak<Grant>>>);

impl Grants {
    /// Adds a connection whose handshake began at `now`, with `loaded`.
    pub(super) fn add(
        &self,
        loaded: &Loaded,
        role: Role,
        peer: &[CertificateDer<'_>],
        now: Time,
    ) -> Arc<Grant> {
        self.insert(Basis::Certificates(Chains {
            role,
            own: loaded.validity.is_ok().then(|| loaded.identity.chain.clone()),
            peer: peer.iter().filter_map(Certificate::parse).collect(),
            verified: Mutex::new(Verification { trust: loaded.trust.clone(), at: now }),
        }))
    }

    /// Adds a connection that was made with this secret.
    pub(super) fn add_secret(&self, keys: &Keys) -> Arc<Grant> {
        self.insert(Basis::Secret(keys.issuer.clone()))
    }

    fn insert(&self, basis: Basis) -> Arc<Grant> {
        let grant = Arc::new(Grant { basis, ended: OnceLock::new(), waker: AtomicWaker::new() });
        let mut all = lock(&self.0);
        all.retain(|grant| grant.strong_count() > 0);
        all.push(Arc::downgrade(&grant));
        grant
    }

    /// The connections that have to be verified again.
    pub(super) fn due(&self, trust: &Arc<Trust>, now: Time) -> Vec<Arc<Grant>> {
        let mut all = self.open();
        all.retain(|grant| grant.chains().is_some_and(|chains| chains.is_due(trust, now)));
        all
    }

    /// Ends the connections whose secret is not in `keyring`.
    pub(super) fn retain_secrets(&self, keyring: &Keyring) {
        for grant in self.open() {
            if let Basis::Secret(issuer) = &grant.basis
                && keyring.with_issuer(issuer).is_none()
            {
                grant.end(messages::SECRET_REMOVED.to_owned());
            }
        }
    }

    fn open(&self) -> Vec<Arc<Grant>> {
        let all = lock(&self.0);
        all.iter().filter_map(Weak::upgrade).filter(|grant| grant.ended.get().is_none()).collect()
    }
}
