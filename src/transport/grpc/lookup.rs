//! Looks up host names with the system's resolver, which blocks and cannot be cancelled.
//!
//! When DNS is slow, a node should still reconnect to its peers. So a caller may choose to take the
//! previous result of an address after `SLOW`, while the new look-up continues.
//!
//! Invariants:
//! - A process runs at most one look-up for an address, and all callers share it.
//! - A look-up outlives its callers, so the retry after a timeout gets its result. It has a thread
//!   of its own, because a runtime that shuts down waits for its blocking tasks.
//! - Every call starts or joins a look-up. An earlier result only stands in while that is slow.

use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::Shared;
use litemap::LiteMap;
use tokio::time::timeout;

use super::socket;
use crate::base::lock::lock;
use crate::base::tasks;
use crate::storage::vfs::is_out_of_files;

/// How long a look-up may run before the previous result stands in for it.
const SLOW: Duration = Duration::from_millis(250);
/// A failure stands in for this long after its look-up. Later callers wait for the next result.
const FAILURE_LIFETIME: Duration = Duration::from_secs(5);
/// The most addresses that are remembered. A further one replaces the least recently used, or fails
/// if all are being looked up.
const MAX_NAMES: usize = 1024;

static NAMES: LazyLock<Mutex<LiteMap<String, Lookup>>> = LazyLock::new(Mutex::default);

/// The IP addresses of a name, or why it does not resolve.
pub(super) type Found = Result<Vec<SocketAddr>, String>;

/// What a caller does about a slow look-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IfSlow {
    /// It waits until the system's resolver returns.
    Wait,
    /// It takes the previous result, and waits only for the first look-up.
    UsePrevious,
}

/// The latest look-up of an address, running or finished. Each result comes with its time.
#[derive(Clone)]
struct Lookup {
    began: Instant,
    result: Shared<oneshot::Receiver<(Found, Instant)>>,
    previous: Option<(Found, Instant)>,
}

impl Lookup {
    fn is_finished(&self) -> bool {
        self.result.clone().now_or_never().is_some()
    }
}

/// Resolves `host:port`.
///
/// # Cancel safety
/// The look-up continues, and the next caller can use it.
pub(super) async fn find(addr: &str, if_slow: IfSlow) -> Found {
    let Lookup { began, result, previous } = start_or_join(addr)?;

    let current = result.map(|done| done.map_err(|_| "the look-up has panicked".to_owned())?.0);
    // Earlier addresses may stand in at any age, but an earlier failure only while it is recent.
    match previous.filter(|(found, at)| found.is_ok() || at.elapsed() < FAILURE_LIFETIME) {
        Some((previous, _)) if if_slow == IfSlow::UsePrevious => {
            timeout(SLOW.saturating_sub(began.elapsed()), current).await.unwrap_or(previous)
        }
        Some(_) | None => current.await,
    }
}

/// Returns the running look-up of `addr`, or starts a new one.
fn start_or_join(addr: &str) -> Result<Lookup, String> {
    let mut names = lock(&NAMES);
    if let Some(running) = names.get(addr).filter(|lookup| !lookup.is_finished()) {
        return Ok(running.clone());
    }

    let previous = names.remove(addr).and_then(|last| last.result.peek()?.clone().ok());
    if names.len() >= MAX_NAMES {
        let finished = names.iter().filter(|(_, lookup)| lookup.is_finished());
        let oldest = finished.min_by_key(|(_, lookup)| lookup.began).map(|(name, _)| name.clone());
        names.remove(&oldest.ok_or_else(|| format!("{MAX_NAMES} look-ups are waiting for DNS"))?);
    }

    let (done, result) = oneshot::channel();
    let name = addr.to_owned();
    let work = move || {
        let found = ask_system(&name);
        let _ = done.send((found, Instant::now()));
    };
    tasks::thread("raftline-dns", work).map_err(|e| format!("cannot look up the name: {e}"))?;

    let lookup = Lookup { began: Instant::now(), result: result.shared(), previous };
    names.insert(addr.to_owned(), lookup.clone());
    Ok(lookup)
}

fn ask_system(addr: &str) -> Found {
    #[cfg(test)]
    if let Some(found) = super::tests::slow_names::scripted(addr) {
        return found;
    }
    match addr.to_socket_addrs() {
        Ok(found) => Ok(found.collect()),
        // Without a free file descriptor, the system's resolver reports an unknown name.
        Err(error) => Err(match UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)) {
            Err(cause) if is_out_of_files(&cause) => socket::explain(&cause),
            _ => format!("the host name does not resolve ({error}); correct the address"),
        }),
    }
}
