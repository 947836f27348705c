//! A narrow link and a slow disk, which limit a cluster whose Stores cost nothing.
//!
//! They only delay bytes. They never drop, reorder or change them.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use raftline::engine::{Entry, Identity, Position};
use raftline::log::wal::{Wal, WalOptions};
use raftline::log::{LogBatch, LogStorage, ReadBack, Recovered};
use raftline::vfs::RealVfs;
use raftline::{Index, StorageError};
use socket2::SockRef;

/// A [`Throttle`] makes up for this much idle time, so that a late wake-up does not lower its rate.
const MAX_CREDIT: Duration = Duration::from_millis(20);
/// Connections take turns on the link with this many bytes. So a heartbeat waits for one turn of
/// each other connection, and not for the entries that are queued there.
const TURN_BYTES: usize = 16 << 10;
/// With this many bytes waiting for the link, a connection blocks its sender. By default, the
/// system would accept megabytes.
const BUFFER_BYTES: usize = 128 << 10;

/// Passes bytes at a fixed rate, in the order of their arrival.
#[derive(Debug)]
pub(super) struct Throttle {
    bytes_s: f64,
    busy_until: Mutex<Instant>,
    passed: AtomicU64,
    is_lifted: AtomicBool,
}

impl Throttle {
    pub(super) fn new(mb_s: f64) -> Arc<Self> {
        let (passed, is_lifted) = Default::default();
        let busy_until = Mutex::new(Instant::now());
        Arc::new(Self { bytes_s: mb_s * 1e6, busy_until, passed, is_lifted })
    }

    /// The bytes that have passed so far.
    pub(super) fn passed(&self) -> u64 {
        self.passed.load(Relaxed)
    }

    /// All further bytes pass at once.
    pub(super) fn lift(&self) {
        self.is_lifted.store(true, Relaxed);
    }

    /// Blocks until these bytes, which arrived at `arrival`, have passed.
    fn pass(&self, bytes: usize, arrival: Instant) {
        if self.is_lifted.load(Relaxed) {
            return;
        }

        let time = Duration::from_secs_f64(bytes as f64 / self.bytes_s);
        let due = {
            let mut busy_until = self.busy_until.lock().unwrap();
            *busy_until = (arrival - MAX_CREDIT).max(*busy_until) + time;
            *busy_until
        };

        sleep(due.saturating_duration_since(Instant::now()));
        self.passed.fetch_add(bytes as u64, Relaxed);
    }
}

/// Starts a TCP proxy to `target`, and returns its address. Both directions of all its connections
/// share `link`. It runs until the process exits.
pub(super) fn proxy(target: String, link: Arc<Throttle>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    SockRef::from(&listener).set_recv_buffer_size(BUFFER_BYTES).unwrap();
    let addr = listener.local_addr().unwrap().to_string();

    spawn(move || {
        for peer in listener.incoming().flatten() {
            let Ok(node) = TcpStream::connect(&target) else { continue };
            let link = link.clone();
            spawn(move || {
                std::thread::scope(|scope| {
                    scope.spawn(|| carry(&node, &peer, &link));
                    carry(&peer, &node, &link);
                });
            });
        }
    });
    addr
}

fn carry(mut from: &TcpStream, mut to: &TcpStream, link: &Throttle) {
    let _ = to.set_nodelay(true);
    let mut buffer = vec![0; TURN_BYTES];
    while let Ok(len @ 1..) = from.read(&mut buffer) {
        link.pass(len, Instant::now());
        if to.write_all(&buffer[..len]).is_err() {
            break;
        }
    }
    let _ = to.shutdown(Shutdown::Both);
}

/// The default log, whose appends take as long as their entries need to pass a [`Throttle`].
#[derive(Debug)]
pub(super) struct SlowLog {
    wal: Wal,
    disk: Arc<Throttle>,
}

impl SlowLog {
    pub(super) fn open(dir: &Path, disk: Arc<Throttle>) -> Self {
        Self { wal: Wal::open(Arc::new(RealVfs), dir, WalOptions::default()).unwrap(), disk }
    }
}

impl LogStorage for SlowLog {
    fn append(&mut self, batches: &[LogBatch]) -> Result<(), StorageError> {
        // The real write counts towards the delay, so that it does not lower the rate.
        let began = Instant::now();
        self.wal.append(batches)?;

        let entries = batches.iter().flat_map(|batch| &batch.entries);
        self.disk.pass(entries.map(Entry::size).sum(), began);
        Ok(())
    }

    fn load(&mut self) -> Result<Recovered, StorageError> {
        self.wal.load()
    }

    fn identify(&mut self, identity: &Identity) -> Result<(), StorageError> {
        self.wal.identify(identity)
    }

    fn use_protocol(&mut self, version: u32) {
        self.wal.use_protocol(version);
    }

    fn is_local(&self) -> bool {
        self.wal.is_local()
    }

    fn compact(&mut self, through: Position) -> Result<(), StorageError> {
        self.wal.compact(through)
    }

    fn reads_back(&self) -> bool {
        self.wal.reads_back()
    }

    fn read_back(&mut self, from: Index) -> Option<ReadBack> {
        self.wal.read_back(from)
    }

    fn close(&mut self) -> Result<(), StorageError> {
        self.wal.close()
    }
}
