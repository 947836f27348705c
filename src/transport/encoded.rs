//! The protobuf messages. They are not in `pb`, because a public message can get no new fields.

use bytes::Bytes;

use crate::base::pb;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Frame {
    #[prost(oneof = "Kind", tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    pub(super) kind: Option<Kind>,
}

/// The first frame of a connection, whose sender is not admitted yet. Kinds of frames that cannot
/// open a connection are skipped, not decoded.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Opening {
    #[prost(message, optional, tag = "1")]
    pub(super) hello: Option<pb::Hello>,
    #[prost(message, optional, tag = "8")]
    pub(super) request: Option<pb::Request>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Kind {
    #[prost(message, tag = "1")]
    Hello(pb::Hello),
    #[prost(message, tag = "2")]
    Messages(Messages),
    #[prost(message, tag = "3")]
    Snapshot(Box<Envelope>),
    #[prost(bytes, tag = "4")]
    Chunk(Bytes),
    #[prost(bool, tag = "5")]
    End(bool),
    #[prost(uint64, tag = "6")]
    AskHeld(u64),
    #[prost(message, tag = "7")]
    Held(Held),
    #[prost(message, tag = "8")]
    Request(pb::Request),
    #[prost(message, tag = "9")]
    Response(Box<pb::Response>),
    #[prost(message, tag = "10")]
    Refused(pb::Refusal),
    #[prost(bool, tag = "11")]
    Ping(bool),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Messages {
    #[prost(message, repeated, tag = "1")]
    pub(super) messages: Vec<Envelope>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Held {
    #[prost(uint64, tag = "1")]
    pub(super) bytes: u64,
    #[prost(uint32, tag = "2")]
    pub(super) crc32: u32,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Envelope {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub(super) vitals: Option<Bytes>,
    #[prost(uint64, tag = "2")]
    pub(super) file: u64,
    #[prost(uint64, tag = "3")]
    pub(super) offset: u64,
    /// Required and encoded last, so that a truncated envelope never decodes.
    #[prost(message, optional, tag = "4")]
    pub(super) message: Option<pb::Message>,
}
