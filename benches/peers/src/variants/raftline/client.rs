//! raftline's `Client`, in a process beside the nodes of [`super::typed`].

use peers::Result;
use raftline::Client;

use super::typed::{Map, Put};
use crate::node::{Peer, Setup, View};

pub fn start(setup: &Setup) -> Result<Client<Map<String>>> {
    Ok(Client::new(super::client_addrs(setup), None)?)
}

impl Peer for Client<Map<String>> {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        Ok(self.propose(Put::new(command)).await?)
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        Ok(self.query(key).await?.unwrap_or_default().into_bytes())
    }

    async fn view(&self) -> Result<View> {
        Err("a client has no view: ask a node".into())
    }
}
