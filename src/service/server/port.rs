//! A listener with a limit on its connections.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::serve::Listener;
use futures::future::BoxFuture;
use slog::{Logger, warn};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::requests::Requests;
use super::socket::Socket;
use crate::base::logger::Throttle;
use crate::service::Settings;

/// The limit of the API on a system that does not limit open files.
const MAX_CONNECTIONS: usize = 1 << 24;
/// Only probes, monitors and operators use `ops_addr`.
const MAX_OPS_CONNECTIONS: usize = 256;
/// If no connection has closed after this time, the next idle one is asked to.
const EVICTION_RETRY: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
pub(in crate::service) struct Limits {
    pub(in crate::service) connections: usize,
    pub(super) header_timeout: Duration,
    /// A connection makes room only after this time without a request. Otherwise the clients of a
    /// burst would displace each other before their requests arrive.
    pub(super) min_idle: Duration,
}

impl Limits {
    /// `open_files` is the limit of the process. The databases of groups may take a third of it.
    pub(in crate::service) fn api(settings: &Settings, open_files: usize) -> Self {
        let wanted = settings.http_max_connections.map_or(open_files / 2, NonZeroUsize::get);
        Self {
            connections: wanted.min(open_files / 4 * 3).clamp(1, MAX_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            min_idle: Duration::from_secs(1),
        }
    }

    pub(in crate::service) fn ops(settings: &Settings, open_files: usize) -> Self {
        Self {
            connections: (open_files / 16).clamp(1, MAX_OPS_CONNECTIONS),
            header_timeout: settings.http_header_timeout,
            // A probe is nearby, and may wait for only a second.
            min_idle: Duration::from_millis(100),
        }
    }
}

pub(in crate::service) struct Port {
    /// None once `close` has resolved.
    tcp: Option<TcpListener>,
    close: BoxFuture<'static, ()>,
    /// Accepted connections that have no slot yet: at most one, until the port closes.
    waiting: VecDeque<(TcpStream, SocketAddr)>,
    slots: Arc<Semaphore>,
    /// Idle connections wait for this. It wakes the one that has waited longest, which then closes.
    evict: Arc<Notify>,
    limits: Limits,
    requests: Arc<Requests>,
    logger: Logger,
    warnings: Throttle,
}

impl Port {
    pub(in crate::service) fn new(
        tcp: TcpListener,
        limits: Limits,
        requests: Arc<Requests>,
        close: BoxFuture<'static, ()>,
        logger: Logger,
    ) -> Self {
        Self {
            tcp: Some(tcp),
            close,
            waiting: VecDeque::new(),
            slots: Arc::new(Semaphore::new(limits.connections)),
            evict: Arc::default(),
            limits,
            requests,
            logger,
            warnings: Throttle::default(),
        }
    }

    async fn await_client(&mut self) {
        while self.waiting.is_empty() {
            let Some(tcp) = &mut self.tcp else { return std::future::pending().await };
            tokio::select! {
                biased;
                () = &mut self.close => drop(self.close_after_backlog()),
                client = Listener::accept(tcp) => self.waiting.push_back(client),
            }
        }
    }

    /// Closing resets the connections in the backlog, whose clients have already sent requests that
    /// they cannot safely repeat. So this accepts them first, until that would block.
    fn close_after_backlog(&mut self) -> io::Result<()> {
        let Some(tcp) = self.tcp.take() else { return Ok(()) };
        let tcp = tcp.into_std()?;
        for _ in 0..self.slots.available_permits() {
            let (stream, from) = tcp.accept()?;
            stream.set_nonblocking(true)?;
            self.waiting.push_back((TcpStream::from_std(stream)?, from));
        }
        Ok(())
    }

    async fn take_slot(&mut self) -> Option<OwnedSemaphorePermit> {
        if let Ok(slot) = self.slots.clone().try_acquire_owned() {
            return Some(slot);
        }
        if self.warnings.admit().is_some() {
            let addr = self.local_addr().ok().map(|addr| addr.to_string());
            warn!(self.logger, "an HTTP port is at its limit of connections, so idle ones are \
                closed and new ones may wait; see http_max_connections and ulimit -n";
                "addr" => addr, "limit" => self.limits.connections);
        }
        self.requests.is_crowded.store(true, Ordering::Relaxed);
        self.evict.notify_one();
        timeout(EVICTION_RETRY, self.slots.clone().acquire_owned()).await.ok()?.ok()
    }
}

impl Listener for Port {
    type Io = Socket;
    type Addr = SocketAddr;

    /// Cancel safe.
    async fn accept(&mut self) -> (Socket, SocketAddr) {
        loop {
            self.await_client().await;
            if let Some(slot) = self.take_slot().await
                && let Some((tcp, from)) = self.waiting.pop_front()
            {
                self.requests.is_crowded.store(false, Ordering::Relaxed);
                let requests = self.requests.clone();
                let evict = self.evict.clone();
                return (Socket::new(tcp, from, slot, requests, self.limits, evict), from);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.tcp.as_ref().ok_or(io::ErrorKind::NotConnected)?.local_addr()
    }
}
