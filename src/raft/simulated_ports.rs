//! A stand-in for the ports of the loopback interface, in the simulated tests of this repository.

use std::cell::RefCell;
use std::net::SocketAddr;

use crate::transport::memory::{MemoryNetwork, MemoryTransport};

/// The port that the first node gets if it asks for any.
const FIRST_PORT: u16 = 2000;

thread_local! {
    /// Set by `testing::listen_in_memory`.
    pub(crate) static PORTS: RefCell<Option<Ports>> = const { RefCell::new(None) };
}

pub(crate) struct Ports {
    network: MemoryNetwork,
    next: u16,
}

impl Ports {
    pub(crate) fn new(seed: u64) -> Self {
        Self { network: MemoryNetwork::new(seed), next: FIRST_PORT }
    }
}

/// An endpoint at this address. None if nodes on this thread use real sockets.
pub(super) fn bind(mut addr: SocketAddr) -> Option<MemoryTransport> {
    PORTS.with_borrow_mut(|ports| {
        let ports = ports.as_mut()?;
        if addr.port() == 0 {
            addr.set_port(ports.next);
            ports.next += 1;
        }
        Some(ports.network.endpoint(addr.to_string()))
    })
}
