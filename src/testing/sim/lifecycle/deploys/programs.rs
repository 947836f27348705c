//! The releases of a program that keeps the ids of its orders, in memory or in a database.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::base::lock::lock;
use crate::error::Result;
use crate::mailbox::Mailbox;
use crate::state::typed::{Codec, Machine, MessagePack, StateMachine};
use crate::store::digest::{DigestView, Internals};
use crate::store::stream::{Capture, Snapshot};
use crate::store::{Command, Context, Store};
use crate::types::{Incarnation, Index};

/// What a binary does differently from the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Release {
    #[default]
    First,
    /// It refuses big orders once the version has risen, and has new fields with defaults.
    Gated,
    /// Its replies have other words.
    Reworded,
    /// It refuses big orders without a check of the version.
    Naive,
    /// It loses big orders without a check of the version, and without another reply.
    Silent,
    /// The field of its state has another name.
    Renamed,
    /// It sends void orders without a gate. An old node would take them for real ones.
    Ungated,
    /// It is the first release, but one machine loses big orders.
    Skewed,
}

impl Release {
    pub(super) fn version(self) -> u32 {
        if matches!(self, Self::First | Self::Skewed) { 1 } else { 2 }
    }

    /// Applies an order, and returns its reply.
    fn apply(self, ids: &mut Vec<u32>, order: Order, context: &Context) -> String {
        let has_limit = match self {
            Self::Naive | Self::Skewed => true,
            Self::Gated => context.program_version() >= 2,
            Self::First | Self::Reworded | Self::Renamed | Self::Silent | Self::Ungated => false,
        };
        if order.is_big && has_limit {
            return REFUSED.to_owned();
        }
        ids.extend((!order.is_big || self != Self::Silent).then_some(order.id));
        if self == Self::Reworded { "thank you" } else { "taken" }.to_owned()
    }
}

pub(super) const REFUSED: &str = "refused";

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) id: u32,
    pub(super) is_big: bool,
}

#[derive(Serialize, Deserialize)]
struct WiderOrder {
    id: u32,
    is_big: bool,
    #[serde(default = "three")]
    tries: u8,
    #[serde(default)]
    is_void: bool,
}

fn three() -> u8 {
    3
}

/// A state in memory.
trait Orders: StateMachine<Reply = String> + Default {
    fn ids(&self) -> Vec<u32>;
    fn command(order: Order, is_void: bool) -> Self::Command;
}

/// Defines a state that follows the rule of this release, with its ids under this name.
macro_rules! orders {
    ($($state:ident($release:ident, $name:literal))*) => {$(
        #[derive(Default, Serialize, Deserialize)]
        // A digest includes this name, which a real program keeps from one release to the next.
        #[serde(rename = "Orders")]
        pub(super) struct $state {
            #[serde(rename = $name)]
            ids: Option<Vec<u32>>,
        }

        impl StateMachine for $state {
            type Command = Order;
            type Reply = String;

            fn apply(&mut self, order: Order, context: &Context) -> String {
                Release::$release.apply(self.ids.get_or_insert_default(), order, context)
            }
        }

        impl Orders for $state {
            fn ids(&self) -> Vec<u32> {
                self.ids.clone().unwrap_or_default()
            }

            fn command(order: Order, _: bool) -> Order {
                order
            }
        }
    )*};
}

orders! {
    First(First, "ids") Reworded(Reworded, "ids") Naive(Naive, "ids") Renamed(Renamed, "all")
}

/// Its state also has the Rust name of the first one, so that the two count as the same types.
mod silent {
    use super::{Context, Deserialize, Order, Orders, Release, Serialize, StateMachine};

    orders! { First(Silent, "ids") }
}

/// The state of `Gated` and `Ungated`, which differ in the orders that they get.
#[derive(Default, Serialize, Deserialize)]
struct Wider {
    ids: Option<Vec<u32>>,
    #[serde(default)]
    pause: Duration,
}

impl StateMachine for Wider {
    type Command = WiderOrder;
    type Reply = String;

    fn apply(
        &mut self,
        WiderOrder { id, is_big, is_void, .. }: WiderOrder,
        context: &Context,
    ) -> String {
        if is_void {
            return REFUSED.to_owned();
        }
        Release::Gated.apply(self.ids.get_or_insert_default(), Order { id, is_big }, context)
    }
}

impl Orders for Wider {
    fn ids(&self) -> Vec<u32> {
        self.ids.clone().unwrap_or_default()
    }

    fn command(Order { id, is_big }: Order, is_void: bool) -> WiderOrder {
        WiderOrder { id, is_big, tries: three(), is_void }
    }
}

/// The applied index of a database, and its ids.
pub(super) type Disk = Arc<Mutex<(Index, Vec<u32>)>>;

#[derive(Clone)]
struct Database(Release, Disk);

fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    Ok(MessagePack::encode(value)?)
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    Ok(MessagePack::decode(bytes)?)
}

#[async_trait]
impl Store for Database {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        let (applied, ids) = &mut *lock(&self.1);
        let apply = |command: &Command<'_>| {
            *applied = command.context.index;
            encode(&self.0.apply(ids, decode(command.data)?, &command.context))
        };
        batch.iter().map(apply).collect()
    }

    async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
        encode(&lock(&self.1).1)
    }

    async fn capture(&self) -> Result<Capture> {
        Ok(self.query(&[]).await?.into())
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        let ids = decode(&snapshot.read_all().await?)?;
        *lock(&self.1) = (snapshot.index(), ids);
        Ok(())
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        Ok(Some(self.capture().await?.into()))
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn applied(&self) -> Option<Index> {
        Some(lock(&self.1).0)
    }

    async fn belongs_to(&mut self, _: Incarnation) -> Result<()> {
        Ok(())
    }
}

/// The calls of a node's own program.
pub(super) trait Calls: Send + Sync {
    fn order(&self, node: Mailbox, order: Order, is_void: bool) -> BoxFuture<'_, Result<String>>;
    fn ids(&self, node: Mailbox) -> BoxFuture<'_, Result<Vec<u32>>>;
}

impl<M: Orders<Command: Send>> Calls for Machine<M> {
    fn order(&self, node: Mailbox, order: Order, is_void: bool) -> BoxFuture<'_, Result<String>> {
        async move { self.handle(node).propose(M::command(order, is_void)).await }.boxed()
    }

    fn ids(&self, node: Mailbox) -> BoxFuture<'_, Result<Vec<u32>>> {
        async move { self.handle(node).read(M::ids).await }.boxed()
    }
}

impl Calls for Database {
    fn order(&self, node: Mailbox, order: Order, _: bool) -> BoxFuture<'_, Result<String>> {
        async move { decode(&node.propose(encode(&order)?).await?) }.boxed()
    }

    fn ids(&self, node: Mailbox) -> BoxFuture<'_, Result<Vec<u32>>> {
        async move { decode(&node.query(Vec::new()).await?) }.boxed()
    }
}

/// The Store of any release, so that one cluster can run them all.
pub(super) struct Binary {
    store: Box<dyn Store>,
    /// How long each batch takes, so that reads can arrive while the Store has work.
    pub(super) delay: Duration,
}

/// Starts a release, with a database if it gets a disk.
pub(super) fn start(release: Release, disk: Option<Disk>) -> (Binary, Arc<dyn Calls>) {
    fn of(store: impl Store + Calls + Clone) -> (Binary, Arc<dyn Calls>) {
        (Binary { store: Box::new(store.clone()), delay: Duration::ZERO }, Arc::new(store))
    }
    fn typed<M: Orders<Command: Send>>() -> (Binary, Arc<dyn Calls>) {
        of(Machine::new(M::default()))
    }
    match (disk, release) {
        (Some(disk), _) => of(Database(release, disk)),
        (None, Release::First | Release::Skewed) => typed::<First>(),
        (None, Release::Gated | Release::Ungated) => typed::<Wider>(),
        (None, Release::Reworded) => typed::<Reworded>(),
        (None, Release::Naive) => typed::<Naive>(),
        (None, Release::Silent) => typed::<silent::First>(),
        (None, Release::Renamed) => typed::<Renamed>(),
    }
}

#[async_trait]
impl Store for Binary {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        if !self.delay.is_zero() {
            tokio::time::sleep(self.delay).await;
        }
        self.store.apply_commands(batch).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.store.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.store.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.store.restore_from(snapshot).await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.store.digest().await
    }

    fn replies_are_comparable(&self) -> bool {
        true
    }

    fn internals(&self) -> Option<&dyn Internals> {
        self.store.internals()
    }

    fn applied(&self) -> Option<Index> {
        self.store.applied()
    }

    async fn belongs_to(&mut self, _: Incarnation) -> Result<()> {
        Ok(())
    }
}
