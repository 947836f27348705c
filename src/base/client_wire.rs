//! The messages and the service for clients, generated from `proto/client.proto`.
#![allow(
    missing_docs,
    unreachable_pub,
    unnameable_types,
    unused_qualifications,
    dead_code,
    clippy::all
)]

include!("../../proto/raftline.client.v1.rs");
