//! A TCP proxy with a round-trip time. Unlike a real link, it has no slow start and no loss.
//!
//! It uses threads, because tokio's timers are too coarse for the round trip within a zone.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

const CHUNK_BYTES: usize = 256 << 10;
/// With this many chunks on their way in one direction, the proxy stops reading.
const MAX_CHUNKS: usize = 4096;

/// The way to one address. It accepts connections until it is dropped.
pub(crate) struct Link {
    /// The address to connect to.
    pub(crate) addr: String,
    /// None without a proxy.
    is_closed: Option<Arc<AtomicBool>>,
}

impl Link {
    /// With an `rtt` of zero there is no proxy, and the address is `target` itself.
    pub(crate) fn open(target: &str, rtt: Duration) -> io::Result<Self> {
        let target = target.to_owned();
        if rtt.is_zero() {
            return Ok(Self { addr: target, is_closed: None });
        }
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let addr = listener.local_addr()?.to_string();
        let is_closed = Arc::new(AtomicBool::new(false));
        let link = Self { addr, is_closed: Some(is_closed.clone()) };
        thread::spawn(move || {
            let incoming = listener.incoming().take_while(|_| !is_closed.load(Ordering::SeqCst));
            for caller in incoming.flatten() {
                // If the target is down, the caller sees its connection close.
                let _ = connect(caller, &target, rtt);
            }
        });
        Ok(link)
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        if let Some(is_closed) = &self.is_closed {
            is_closed.store(true, Ordering::SeqCst);
            // Only a connection wakes the thread that accepts.
            let _ = TcpStream::connect(&self.addr);
        }
    }
}

fn connect(caller: TcpStream, target: &str, rtt: Duration) -> io::Result<()> {
    let target = TcpStream::connect(target)?;
    caller.set_nodelay(true)?;
    target.set_nodelay(true)?;
    carry(caller.try_clone()?, target.try_clone()?, rtt);
    carry(target, caller, rtt);
    Ok(())
}

/// Delays one direction. One thread reads while another waits, so the delay limits no throughput.
fn carry(mut from: TcpStream, mut to: TcpStream, rtt: Duration) {
    // TCP's handshake takes a round trip.
    let established = Instant::now() + rtt;
    let (sender, chunks) = mpsc::sync_channel::<(Instant, Vec<u8>)>(MAX_CHUNKS);
    thread::spawn(move || {
        let mut buffer = vec![0; CHUNK_BYTES];
        loop {
            // An empty chunk is the end of the stream, which is delayed too.
            let len = from.read(&mut buffer).unwrap_or(0);
            let due = Instant::now().max(established) + rtt / 2;
            if sender.send((due, buffer[..len].to_vec())).is_err() || len == 0 {
                return;
            }
        }
    });
    thread::spawn(move || {
        for (due, chunk) in chunks {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
