//! A listener with a limit on its connections.
//!
//! Each connection holds one *slot*. If none is free, a new connection waits, and the port asks an
//! idle connection to close.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::serve::Listener;
use futures::future::BoxFuture;
use slog::{Logger, warn};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::limits::Limits;
use super::requests::Requests;
use super::socket::Socket;
use crate::base::logger::Throttle;

/// If no connection has closed after this time, the next idle one is asked to.
const EVICTION_RETRY: Duration = Duration::from_millis(100);

pub(in crate::service) struct Port {
    /// None once `close` has resolved.
    tcp: Option<TcpListener>,
    /// Resolves when the port is to accept no more connections.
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

    /// Returns once `waiting` has a connection. On a closed port without one, it never returns.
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

    /// Closes the listener. That resets the connections in the kernel's backlog, whose clients have
    /// already sent requests that they cannot safely repeat. So this first accepts as many of them
    /// as there are free slots. The listener does not block: an empty backlog ends the loop with
    /// the error `WouldBlock`, which the caller ignores.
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

    /// Takes a free slot, or makes room for one. None if no slot is free after [`EVICTION_RETRY`].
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

        // Make room in two ways: responses now ask their clients to close, and one idle connection
        // is closed.
        self.requests.is_crowded.store(true, Ordering::Relaxed);
        self.evict.notify_one();
        timeout(EVICTION_RETRY, self.slots.clone().acquire_owned()).await.ok()?.ok()
    }
}

impl Listener for Port {
    type Io = Socket;
    type Addr = SocketAddr;

    /// Cancel safe: an accepted connection stays in `waiting` until it has a slot.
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
