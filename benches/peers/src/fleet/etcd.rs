//! The same control plane on etcd: a put for each heartbeat, and a watch of one key for each member.

use std::path::Path;
use std::process::Command;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use peers::Result;
use prost::Message;
use tonic::Request;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

use crate::cluster::Killed;
use crate::variants::etcd::{self, KeyValue};

#[derive(Clone, PartialEq, Message)]
struct WatchRequest {
    #[prost(message, optional, tag = "1")]
    create: Option<WatchCreateRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct WatchCreateRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct WatchResponse {
    #[prost(bool, tag = "3")]
    created: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Clone, PartialEq, Message)]
struct Event {
    #[prost(message, optional, tag = "2")]
    kv: Option<KeyValue>,
}

fn assignments_of(member: u32) -> Vec<u8> {
    format!("assignments/{member}").into_bytes()
}

/// One connection carries the puts and the watch, as in etcd's own client.
#[derive(Clone)]
pub(super) struct Member {
    number: u32,
    channel: Channel,
}

impl super::Member for Member {
    const SYSTEM: &str = "etcd";

    fn server(id: u64, addrs: &[String], clients: &[String], dir: &Path) -> Result<Killed> {
        etcd::server(Command::new("etcd"), id, addrs, addrs, clients, dir)
    }

    async fn connect(number: u32, addrs: Vec<String>) -> Result<Self> {
        Ok(Self { number, channel: etcd::connect(addrs.first().ok_or("no server")?).await? })
    }

    async fn watch(&self) -> Result<BoxStream<'static, Result<u32>>> {
        let create = Some(WatchCreateRequest { key: assignments_of(self.number) });
        let requests = stream::iter([WatchRequest { create }]).chain(stream::pending());
        let path = PathAndQuery::from_static("/etcdserverpb.Watch/Watch");
        let codec = ProstCodec::<WatchRequest, WatchResponse>::default();

        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await?;
        let mut responses =
            client.streaming(Request::new(requests), path, codec).await?.into_inner();
        if !responses.message().await?.is_some_and(|first| first.created) {
            return Err("etcd has not created the watch".into());
        }

        let member = |event: Event| -> Result<u32> {
            Ok(String::from_utf8(event.kv.ok_or("an event without a key")?.value)?.parse()?)
        };
        let members = responses.map_ok(move |response| stream::iter(response.events).map(member));
        Ok(members.err_into::<peers::Fault>().try_flatten().boxed())
    }

    async fn beat(&self) -> Result<()> {
        etcd::put(&self.channel, format!("beats/{}", self.number).into_bytes(), Vec::new()).await
    }

    async fn assign(&self, to: u32) -> Result<()> {
        etcd::put(&self.channel, assignments_of(to), to.to_string().into_bytes()).await
    }
}
