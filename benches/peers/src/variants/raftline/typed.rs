//! raftline as its README shows it: a `StateMachine`, through its `Handle`.

use std::collections::HashMap;

use peers::Result;
use raftline::typed::Handle;
use raftline::{Context, Raft, StateMachine};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::kv;
use crate::node::{Peer, Setup, View};

#[derive(Default, Serialize, Deserialize)]
struct Map(HashMap<u64, ByteBuf>);

#[derive(Serialize, Deserialize)]
struct Put {
    key: u64,
    value: ByteBuf,
}

impl StateMachine for Map {
    type Command = Put;
    type Reply = ();

    fn apply(&mut self, put: Put, _: &Context) {
        self.0.insert(put.key, put.value);
    }
}

#[derive(Clone)]
pub struct Node(Handle<Map>);

pub fn start(setup: &Setup) -> Result<Node> {
    let (raft, map) =
        Raft::typed(setup.addr(), Map::default(), super::logger(), super::config(setup))?;
    super::spawn(setup, raft);
    Ok(Node(map))
}

impl Peer for Node {
    async fn put(&self, command: Vec<u8>) -> Result<()> {
        let (key, value) = kv::parts(&command);
        Ok(self.0.propose(Put { key, value: ByteBuf::from(value) }).await?)
    }

    async fn get(&self, key: u64) -> Result<Vec<u8>> {
        Ok(self.0.read(|map| map.0.get(&key).cloned().unwrap_or_default().into_vec()).await?)
    }

    async fn view(&self) -> Result<View> {
        super::view(self.0.mailbox()).await
    }
}
