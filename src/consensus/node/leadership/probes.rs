//! Puts the probes of `bridge` into Raft messages, and recognises them there.
//!
//! A probe has no message type of its own. It travels as the attachment of a heartbeat response
//! with neither a term nor an applied index. It answers no heartbeat, so it must never reach the
//! engine: the receiver checks with `probe_in` first.
//!
//! The `true` in `Ask`, `Ping` and `Pong` has no meaning: a protobuf variant needs a value.

use prost::Message as _;

use crate::base::internal::Attachment;
use crate::base::internal::attachment::Probe;
use crate::consensus::node::core::Core;
use crate::types::{Message, MessageType, RaftId};

/// A probe has no term, so it need not wait for the disk (R2).
pub(super) fn message(core: &Core, to: RaftId, probe: Probe) -> Message {
    let mut message = Message::new(Default::default());
    let inner = &mut message.inner;
    inner.msg_type = MessageType::MsgHeartbeatResponse;
    inner.from = core.raft_id();
    inner.to = to;

    let attachment = Attachment { probe: Some(probe), ..Attachment::default() };
    message.vitals = Some(Box::new(attachment.encode_to_vec().into()));
    message
}

/// The probe in a message, if it is one. A real heartbeat response with an attachment always has an
/// applied index.
pub(in crate::consensus::node) fn probe_in(message: &Message) -> Option<Probe> {
    let is_probe = message.answers_heartbeat() && message.aside.applied == 0;
    let bytes = message.vitals.as_deref().filter(|_| is_probe)?;
    Attachment::decode(&bytes[..]).ok()?.probe
}

impl Message {
    /// Whether a leader asks for probes with it, and so may hand over because of a broken link.
    #[cfg(feature = "groups")]
    pub(crate) fn asks_for_probes(&self) -> bool {
        matches!(probe_in(self), Some(Probe::Ask(_)))
    }
}
