//! Caches connections for requests, and replaces those that have failed.
//!
//! A *channel* is one such connection. `GrpcTransport` uses channels for single requests, such as
//! forwarded commands and joins. Raft messages and snapshots have connections of their own.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use litemap::LiteMap;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::GrpcOptions;
use super::answers::DialError;
use super::dial::{Dialled, Progress, Target, Traffic, connect_with, resolves_to};
use crate::base::lock::lock;
use crate::base::tasks;

/// Size of the LRU cache of request channels.
const MAX_CHANNELS: usize = 64;
/// An idle channel is closed after this time. It is below the server's idle timeout, so that a
/// request does not race with the server closing the connection.
const MAX_IDLE: Duration = Duration::from_secs(20);
/// How often the host name of a channel in use is resolved again.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(3);
/// A channel gets no new requests once the answer to a keepalive ping is overdue by this much.
const OVERDUE: Duration = Duration::from_secs(1);

/// One channel per address, shared by all requests to it. Invariants:
/// - At most one attempt to connect to an address is in progress, and all callers wait for it. So a
///   restarted leader does not get a connection per request.
/// - Failures are not cached. A caller that joined a running attempt retries once if it fails,
///   because that attempt may have begun before the address was reachable.
/// - Evicting a failed channel never evicts its replacement.
/// - A channel that is closed, silent or about to expire gets no new requests.
/// - Even a busy channel is evicted when its name resolves elsewhere, because another node may have
///   the old IP address by now.
#[derive(Debug, Default)]
pub(super) struct Channels {
    cache: Arc<Mutex<Cache>>,
}

/// An attempt to connect, running or finished.
type Attempt = Shared<BoxFuture<'static, Result<Dialled, DialError>>>;

#[derive(Debug, Default)]
struct Cache {
    by_addr: LiteMap<String, Entry>,
    /// The number of the newest channel.
    last: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    attempt: Attempt,
    progress: Arc<Progress>,
    /// Distinguishes this channel from earlier and later ones to the same address.
    number: u64,
    /// When a request last asked for this channel.
    used: Instant,
}

impl Channels {
    /// Returns a cached or new channel to `addr`, and its number.
    ///
    /// # Errors
    /// Those of [`connect_with`], or a timeout at `until`.
    ///
    /// # Cancel safety
    /// The attempt continues, and the next caller can use it.
    pub(super) async fn get(
        &self,
        addr: &str,
        options: &Arc<GrpcOptions>,
        until: Instant,
    ) -> Result<(Dialled, u64), DialError> {
        let began = Instant::now();
        let mut earlier_failure = None;
        loop {
            let (entry, is_own_attempt) = self.attempt(addr, options);
            match timeout_at(until, entry.attempt).await {
                Ok(Ok(dialled)) => return Ok((dialled, entry.number)),
                Ok(Err(reason)) if is_own_attempt || earlier_failure.is_some() => {
                    return Err(reason);
                }
                // The attempt of another caller may have begun before the address was reachable.
                Ok(Err(reason)) => earlier_failure = Some(reason),
                Err(_) => {
                    let timed_out = entry.progress.timed_out(addr, began.elapsed());
                    return Err(earlier_failure.unwrap_or(timed_out));
                }
            }
        }
    }

    /// Evicts a channel that has failed. The name may resolve to another host now.
    pub(super) fn forget(&self, addr: &str, number: u64) {
        lock(&self.cache).forget(addr, number);
    }

    /// Closes all channels.
    pub(super) fn clear(&self) {
        lock(&self.cache).by_addr.clear();
    }

    /// Returns the attempt to connect to `addr`, and whether this call started it.
    fn attempt(&self, addr: &str, options: &Arc<GrpcOptions>) -> (Entry, bool) {
        let mut cache = lock(&self.cache);
        let max_silence = options.keepalive_interval.saturating_add(OVERDUE);
        // Reuse an attempt that is still running, or a channel that is still usable.
        if let Some(entry) = cache.by_addr.get_mut(addr)
            && entry.used.elapsed() < MAX_IDLE
            && !matches!(entry.attempt.peek(), Some(Ok(made)) if !made.state.is_usable(max_silence))
        {
            entry.used = Instant::now();
            return (entry.clone(), false);
        }

        cache.last += 1;
        let entry = begin(addr, options, self.cache.clone(), cache.last);
        cache.by_addr.insert(addr.to_owned(), entry.clone());

        if cache.by_addr.len() > MAX_CHANNELS {
            let oldest = cache.by_addr.values().min_by_key(|entry| entry.used).map(|e| e.number);
            cache.by_addr.retain(|_, entry| Some(entry.number) != oldest);
        }
        (entry, true)
    }
}

impl Cache {
    /// When this channel was last used, or `None` if it was evicted.
    fn used(&self, addr: &str, number: u64) -> Option<Instant> {
        self.by_addr.get(addr).filter(|entry| entry.number == number).map(|entry| entry.used)
    }

    fn forget(&mut self, addr: &str, number: u64) {
        if self.used(addr, number).is_some() {
            self.by_addr.remove(addr);
        }
    }
}

/// Connects in a separate task, because the first caller may give up while others still wait.
fn begin(addr: &str, options: &Arc<GrpcOptions>, cache: Arc<Mutex<Cache>>, number: u64) -> Entry {
    let addr = addr.to_owned();
    let options = options.clone();
    let progress = Arc::<Progress>::default();
    let reported = progress.clone();

    let (task, connecting) = tasks::with_result(async move {
        let to = Target { addr: &addr, node: None, traffic: Traffic::Light };
        match connect_with(to, &options, &reported).await {
            Ok(dialled) => {
                tasks::spawn(evict_when_stale(addr, Arc::downgrade(&cache), number, dialled.at));
                Ok(dialled)
            }
            Err(reason) => {
                lock(&cache).forget(&addr, number);
                Err(reason)
            }
        }
    });
    tasks::spawn(task);

    let stopped = |_| Err(DialError::silent("this node is shutting down"));
    let attempt = connecting.map(move |done| done.unwrap_or_else(stopped)).boxed().shared();
    Entry { attempt, progress, number, used: Instant::now() }
}

/// Evicts a channel after [`MAX_IDLE`] without use, or when its name no longer resolves to `at`. It
/// closes once its requests are done. Returns early if the channel is evicted elsewhere.
async fn evict_when_stale(addr: String, cache: Weak<Mutex<Cache>>, number: u64, at: SocketAddr) {
    // An IP address cannot move, so only a host name is resolved again.
    let interval = if addr.parse::<SocketAddr>().is_ok() { MAX_IDLE } else { RESOLVE_INTERVAL };
    let mut resolved_at = Instant::now();
    loop {
        let Some(used) = cache.upgrade().and_then(|cache| lock(&cache).used(&addr, number)) else {
            return;
        };

        let now = Instant::now();
        // An unused channel needs no DNS lookup.
        let has_moved =
            interval == RESOLVE_INTERVAL && used > resolved_at && !resolves_to(&addr, &[at]).await;
        if has_moved || used + MAX_IDLE <= now {
            if let Some(cache) = cache.upgrade() {
                lock(&cache).forget(&addr, number);
            }
            return;
        }

        resolved_at = now;
        sleep_until((now + interval).min(used + MAX_IDLE)).await;
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::future::ready;

    use tokio::net::TcpListener;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// An empty cache, and a listener that never responds, with its address.
    async fn fixture() -> (Channels, TcpListener, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        (Channels::default(), listener, addr)
    }

    /// Gets a channel that sends no ping during a test, so that it never counts as silent.
    async fn get(channels: &Channels, addr: &str) -> Result<(Dialled, u64), DialError> {
        let options = GrpcOptions { keepalive_interval: MAX_IDLE * 9, ..GrpcOptions::default() };
        channels.get(addr, &Arc::new(options), Instant::now() + MAX_IDLE * 100).await
    }

    /// The server never answers a ping, as behind a firewall that has dropped the connection.
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_channel_that_was_cut_in_silence_is_replaced() {
        let (channels, _listener, addr) = fixture().await;
        let (_, old) = get(&channels, &addr).await.unwrap();
        tokio::time::pause();
        let options = Arc::<GrpcOptions>::default();
        tokio::time::advance(options.keepalive_interval + OVERDUE * 2).await;
        tokio::time::resume();
        assert_ne!(channels.attempt(&addr, &options).0.number, old);
        assert_ne!(get(&channels, &addr).await.unwrap().1, old, "the replacement connects");
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_channel_that_was_closed_does_not_count_as_a_connection() {
        let (channels, listener, addr) = fixture().await;
        let (dialled, _) = get(&channels, &addr).await.unwrap();
        drop((listener.accept().await.unwrap(), listener));
        while dialled.state.is_usable(Duration::MAX) {
            tokio::task::yield_now().await;
        }
        let reason = get(&channels, &addr).await.unwrap_err().reason;
        assert!(reason.contains("refused"), "{reason}");
    }

    /// Bootstrap asks its peers one last time, and must not get an earlier failure as the answer.
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_failure_that_nobody_waited_for_is_not_kept_for_the_next() {
        let (channels, _, addr) = fixture().await;
        assert!(get(&channels, &addr).now_or_never().is_none(), "under way");
        let forgotten = async {
            while !lock(&channels.cache).by_addr.is_empty() {
                tokio::task::yield_now().await;
            }
        };
        timeout(Duration::from_secs(30), forgotten).await.unwrap();
        let _open = std::net::TcpListener::bind(&addr).unwrap();
        get(&channels, &addr).await.unwrap();
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_channel_that_failed_takes_only_itself_along() {
        let (channels, _listener, addr) = fixture().await;
        let (_, old) = get(&channels, &addr).await.unwrap();
        assert_eq!(get(&channels, &addr).await.unwrap().1, old, "it is kept");
        channels.forget(&addr, old);
        let (_, new) = get(&channels, &addr).await.unwrap();
        assert_ne!(new, old);
        // The other requests on the old one fail after it was replaced.
        channels.forget(&addr, old);
        assert_eq!(get(&channels, &addr).await.unwrap().1, new);
    }

    /// The server sees the connection close. Each use postpones that.
    #[tokio::test]
    #[ignore = "real sockets"]
    async fn a_channel_that_nobody_uses_is_closed() {
        let (channels, listener, addr) = fixture().await;
        let (_, old) = get(&channels, &addr).await.unwrap();
        let (mut far, _) = listener.accept().await.unwrap();
        tokio::time::pause();
        tokio::time::advance(MAX_IDLE / 2).await;
        assert_eq!(get(&channels, &addr).await.unwrap().1, old, "used again");
        tokio::time::advance(MAX_IDLE * 3 / 4).await;
        tokio::task::yield_now().await;
        assert!(lock(&channels.cache).by_addr.contains_key(&addr), "not idle for long enough");
        tokio::time::advance(MAX_IDLE / 4).await;
        tokio::time::resume();
        let mut sent = Vec::new();
        let end = tokio::io::AsyncReadExt::read_to_end(&mut far, &mut sent);
        timeout(Duration::from_secs(30), end).await.unwrap().unwrap();
        assert!(lock(&channels.cache).by_addr.is_empty());
        assert_ne!(get(&channels, &addr).await.unwrap().1, old);
    }

    #[tokio::test(start_paused = true)]
    async fn a_channel_in_use_is_forgotten_when_its_name_leads_elsewhere() {
        let addr = "kv@127.0.0.1:1".to_owned();
        for (at, address_changed) in [("127.0.0.1:1", false), ("127.0.0.9:1", true)] {
            let channels = Channels::default();
            let attempt = ready(Err(DialError::silent("never asked for"))).boxed().shared();
            let entry =
                Entry { attempt, progress: Arc::default(), number: 1, used: Instant::now() };
            lock(&channels.cache).by_addr.insert(addr.clone(), entry);
            let cache = Arc::downgrade(&channels.cache);
            let forgotten = evict_when_stale(addr.clone(), cache, 1, at.parse().unwrap());
            let used_all_the_time = async {
                for _ in 0..MAX_IDLE.as_secs() * 3 {
                    sleep(Duration::from_secs(1)).await;
                    drop(channels.attempt(&addr, &Arc::default()));
                }
            };
            tokio::select! {
                () = forgotten => assert!(address_changed),
                () = used_all_the_time => assert!(!address_changed),
            }
        }
    }

    #[tokio::test]
    #[ignore = "real sockets"]
    async fn the_least_recently_used_channel_goes_first() {
        // One listener under many names: macOS allows a process only 256 files by default.
        let (channels, _listener, addr) = fixture().await;
        let addr = |n: usize| format!("n{n}@{addr}");
        for n in 0..MAX_CHANNELS {
            get(&channels, &addr(n)).await.unwrap();
        }
        let (_, first) = get(&channels, &addr(0)).await.unwrap();
        get(&channels, &addr(MAX_CHANNELS)).await.unwrap();
        assert_eq!(lock(&channels.cache).by_addr.len(), MAX_CHANNELS);
        assert_eq!(get(&channels, &addr(0)).await.unwrap().1, first);
        assert!(!lock(&channels.cache).by_addr.contains_key(&addr(1)));
    }
}
