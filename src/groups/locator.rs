//! Implements [`Locator`], which finds a handle by a name, for the two ways to address groups.
//!
//! For a [`Kind`], the name is that of a group. For [`Shards`], it is a key that selects a shard.

use super::{Group, Kind, Shards};
use crate::error::Result;
use crate::state::typed::{Locator, Queryable};

impl<M: Queryable<Command: Send, Reply: Send>> Locator for Kind<M> {
    type Handle = Group<M>;

    async fn open(&self, name: &str) -> Result<Group<M>> {
        // This calls the inherent method of `Kind`, as does `get` below.
        Self::open(self, name).await
    }

    async fn get(&self, name: &str) -> Result<Option<Group<M>>> {
        Self::get(self, name).await
    }
}

impl<M: Queryable<Command: Send, Reply: Send>> Locator for Shards<M> {
    type Handle = Group<M>;

    async fn open(&self, name: &str) -> Result<Group<M>> {
        self.of(name).await
    }
}
