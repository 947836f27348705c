//! Links with a round trip and a bandwidth, which lose nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::seconds;
use crate::base::pb;
use crate::base::pb::response::Kind as Answer;
use crate::consensus::replica::forward::Forwarding;
use crate::types::{Message, MessageType, NodeId};

pub(super) enum Packet {
    Raft(Box<Message>),
    /// Forwarded commands, and their encoded deadlines.
    Request(Box<Forwarding>, pb::Propose, Bytes),
    Response(Box<Forwarding>, Box<Answer>),
}

impl Packet {
    /// The bytes of its commands. None if it passes them, as heartbeats do on their own connection.
    fn bulk(&self) -> Option<usize> {
        match self {
            Self::Raft(message) if message.inner.get_msg_type() == MessageType::MsgAppend => {
                Some(message.inner.entries.iter().map(|entry| entry.data.len()).sum())
            }
            Self::Request(_, request, _) => Some(request.commands.iter().map(Bytes::len).sum()),
            Self::Raft(_) | Self::Response(..) => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Network {
    pub(super) round_trip: f64,
    /// The bytes a second from each node to each other one. None if there is no limit.
    pub(super) bandwidth: Option<f64>,
    busy_until: BTreeMap<(NodeId, NodeId), Duration>,
    /// Senders, receivers and packets, by the time of their arrival and their number.
    in_transit: BTreeMap<(Duration, u64), (NodeId, NodeId, Packet)>,
    sent: u64,
}

impl Network {
    pub(super) fn send(&mut self, now: Duration, from: NodeId, to: NodeId, packet: Packet) {
        let mut departure = now;
        if let Some((bytes, bandwidth)) = packet.bulk().zip(self.bandwidth) {
            let busy_until = self.busy_until.entry((from, to)).or_default();
            departure = now.max(*busy_until) + seconds(bytes as f64 / bandwidth);
            *busy_until = departure;
        }

        self.sent += 1;
        let arrival = departure + seconds(self.round_trip / 2.);
        self.in_transit.insert((arrival, self.sent), (from, to, packet));
    }

    /// Takes the next packet that has arrived, with its sender and its receiver.
    pub(super) fn receive(&mut self, now: Duration) -> Option<(NodeId, NodeId, Packet)> {
        let next = self.in_transit.first_entry().filter(|next| next.key().0 <= now)?;
        Some(next.remove())
    }
}
