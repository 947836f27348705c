//! What each replica of a node has for itself: settings, logger, members, phase and fatal error.
//! The scope of group 0 is that of the whole node.

use std::sync::{Arc, OnceLock, PoisonError, RwLock};

use slog::Logger;

use super::fatal::FatalSink;
use super::view::View;
use crate::base::watch;
use crate::config::Config;
use crate::types::{Identity, Membership};

/// The lifecycle phase of a node, or of one of its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// None of `start`, `lead` and `join` has been called.
    Idle,
    /// The node is running, or is about to.
    Running,
    /// A shutdown has begun.
    Stopping,
    /// The node's future has observed the shutdown, or was dropped.
    Ending,
    /// All of the node's threads have ended, and its listener and directory lock are released.
    Ended,
}

pub(crate) struct Scope {
    pub(crate) config: Arc<Config>,
    pub(crate) logger: Logger,
    /// Receives the errors that stop the replica.
    pub(crate) fatal: FatalSink,
    /// The address at which it serves clients, if it does. `:port` stands for the host of
    /// the node's own address.
    pub(crate) client_port: OnceLock<String>,
    /// The service for clients holds a receiver until it has answered its last call.
    pub(crate) serving: tokio::sync::watch::Sender<()>,
    phase: watch::Sender<Phase>,
    view: RwLock<Arc<View>>,
}

impl Scope {
    pub(crate) fn new(config: Arc<Config>, logger: Logger) -> Arc<Self> {
        Arc::new(Self {
            config,
            logger,
            fatal: FatalSink::default(),
            client_port: OnceLock::new(),
            serving: tokio::sync::watch::Sender::new(()),
            phase: watch::Sender::new(Phase::Idle),
            view: RwLock::default(),
        })
    }

    /// The current identity, membership and peer addresses.
    pub(crate) fn view(&self) -> Arc<View> {
        self.view.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn update_view(&self, change: impl FnOnce(&mut View)) {
        let mut view = self.view.write().unwrap_or_else(PoisonError::into_inner);
        change(Arc::make_mut(&mut view));
    }

    /// Sets the identity and the membership of the view.
    pub(crate) fn set_identity(&self, identity: Identity, membership: Option<Membership>) {
        self.update_view(|view| {
            view.identity = Some(identity);
            view.membership = membership;
        });
    }

    /// The address at which clients reach this node. Empty if it serves none.
    pub(crate) fn client_addr(&self) -> String {
        let Some(addr) = self.client_port.get() else { return String::new() };
        if !addr.starts_with(':') {
            return addr.clone();
        }
        let own = &self.view().addr;
        format!("{}{addr}", own.rsplit_once(':').map_or(own.as_str(), |(host, _)| host))
    }

    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Advances to this phase. Does nothing if it is already past it.
    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.send_if_modified(|current| {
            let advances = *current < phase;
            if advances {
                *current = phase;
            }
            advances
        });
    }

    /// Waits for a phase, or a later one.
    pub(crate) async fn reached(&self, phase: Phase) {
        // The sender lives in `self`, so the wait cannot fail.
        let _ = self.phase.subscribe().wait_for(|p| *p >= phase).await;
    }
}
