//! Loopback addresses for nodes, which stay free while a node is down.
//!
//! A process reserves a block of TCP ports by binding the first one for UDP until it exits. So two
//! programs that use this module never choose the same port.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use super::Failure;

/// Below the ephemeral ports, which outgoing connections take, and those of `checks.sh`.
const PORTS: Range<u16> = 10_000..30_000;
const BLOCK: u16 = 50;

/// The reservations of this process, and the unused ports of the last one.
static RESERVED: Mutex<(Vec<UdpSocket>, Range<u16>)> = Mutex::new((Vec::new(), 0..0));

/// An address on 127.0.0.1 that is free, and was not returned before.
pub fn free_addr() -> Result<String, Failure> {
    let (blocks, unused) = &mut *RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        if let Some(port) = unused.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
            return Ok(format!("127.0.0.1:{port}"));
        }
        // The nodes of a killed program may outlive its reservation, so start at another block.
        let firsts = PORTS.step_by(BLOCK.into());
        let (count, skipped) = (firsts.len(), std::process::id() as usize % firsts.len());
        let reserve = |first| Some((UdpSocket::bind(("127.0.0.1", first)).ok()?, first));
        let reserved = firsts.cycle().skip(skipped).take(count).find_map(reserve);
        let (socket, first) = reserved.ok_or("no free ports on 127.0.0.1")?;
        blocks.push(socket);
        *unused = first..first + BLOCK;
    }
}

/// This many addresses from [`free_addr`].
pub fn free_addrs(count: usize) -> Result<Vec<String>, Failure> {
    (0..count).map(|_| free_addr()).collect()
}
