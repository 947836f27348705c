//! A TCP proxy in front of a node, which cuts the first few large transfers to it.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::spawn;

pub(crate) struct Relay {
    pub(crate) addr: String,
    pub(crate) cuts_left: AtomicU64,
    /// Total bytes sent to the node over connections that have closed.
    pub(crate) carried: AtomicU64,
}

impl Relay {
    /// Starts a proxy that cuts up to `cuts` connections, each after `after` bytes. It runs until
    /// the process exits.
    pub(crate) fn start(target: String, cuts: u64, after: u64) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let relay = Arc::new(Self { addr, cuts_left: cuts.into(), carried: 0.into() });
        let shared = relay.clone();
        spawn(move || {
            for peer in listener.incoming().flatten() {
                let Ok(node) = TcpStream::connect(&target) else { continue };
                let relay = shared.clone();
                spawn(move || relay.carry(&peer, &node, after));
            }
        });
        relay
    }

    fn carry(&self, mut peer: &TcpStream, mut node: &TcpStream, after: u64) {
        let ends = [peer, node];
        ends.iter().for_each(|end| drop(end.set_nodelay(true)));
        let close = || ends.iter().for_each(|end| drop(end.shutdown(Shutdown::Both)));
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let _ = io::copy(&mut node, &mut peer);
                close();
            });
            let (mut buffer, mut passed) = (vec![0; 256 << 10], 0);
            while let Ok(n @ 1..) = peer.read(&mut buffer) {
                passed += n as u64;
                let cut = || self.cuts_left.fetch_update(Relaxed, Relaxed, |n| n.checked_sub(1));
                if node.write_all(&buffer[..n]).is_err() || (passed >= after && cut().is_ok()) {
                    break;
                }
            }
            self.carried.fetch_add(passed, Relaxed);
            close();
        });
    }
}
