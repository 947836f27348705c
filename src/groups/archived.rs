//! Gives the archive the groups of a node, empty Stores of their kinds, and their restore.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use async_trait::async_trait;

use super::factory::Replica;
use super::kind::Untyped;
use super::restore::Consent;
use super::shared::GroupsState;
use super::{Groups, names};
use crate::admin::restore::Incoming;
use crate::archive::Archive;
use crate::archive::program::{DIRECTORY, Program, Site};
use crate::error::{Error, Result};
use crate::mailbox::Mailbox;
use crate::store::Store;
use crate::types::{NodeId, RaftId};

/// The Stores of past states get ids from here downwards. No group has one, and each fits into SQL.
const SPARE_IDS: u64 = i64::MAX as u64;

impl Groups {
    /// Archives the history of all groups. Call it once on every node. See `docs/archive.md`.
    ///
    /// A past state is rebuilt in a Store of its kind, with a [`Replica`] that has an id and a
    /// directory of its own. **That Store must share nothing with the live one of that name.**
    #[must_use]
    pub fn with_archive(self, archive: Archive) -> Self {
        archive.attach(&self.mailbox(), Box::new(ManyGroups(Arc::downgrade(&self.shared))));
        self
    }
}

struct ManyGroups(Weak<GroupsState>);

impl ManyGroups {
    fn shared(&self) -> Result<Arc<GroupsState>> {
        self.0.upgrade().ok_or(Error::ShuttingDown)
    }
}

/// The kind and the replica of a past state.
fn replica(Site { name, dir, slot }: &Site) -> Result<(&str, Replica)> {
    let ((kind, name), dir) = (names::split(name)?, dir.clone());
    Ok((
        kind,
        Replica { name: name.to_owned(), group: SPARE_IDS - slot, dir, directory: DIRECTORY },
    ))
}

#[async_trait]
impl Program for ManyGroups {
    fn revision(&self) -> Result<u64> {
        Ok(self.shared()?.catalogue.read().version())
    }

    async fn changed(&self, revision: u64) -> Result<()> {
        let mut versions = self.shared()?.catalogue.watch();
        while self.revision()? == revision {
            versions.changed().await.map_err(|_| Error::ShuttingDown)?;
        }
        Ok(())
    }

    fn groups(&self) -> Result<BTreeMap<u64, String>> {
        let shared = self.shared()?;
        let catalogue = shared.catalogue.read();
        let visible = catalogue.entries().filter(|entry| entry.is_visible());
        Ok(visible.map(|entry| (entry.id, names::full(&entry.kind, &entry.name))).collect())
    }

    fn has_majority(&self, group: u64, answers: &dyn Fn(NodeId) -> bool) -> bool {
        let Ok(shared) = self.shared() else { return false };
        let catalogue = shared.catalogue.read();
        let is_majority = |all: &Vec<RaftId>| {
            2 * all.iter().filter(|id| answers(catalogue.node_id_of(**id))).count() > all.len()
        };
        catalogue.group(group).is_some_and(|entry| entry.configurations().iter().all(is_majority))
    }

    fn version(&self, name: &str) -> Result<u32> {
        let reason = "that history is of a single Raft, and this program runs many groups";
        let (kind, _) = names::split(name).map_err(|_| Error::Invalid(reason.to_owned()))?;
        Ok(self.shared()?.kind(kind)?.program_version())
    }

    async fn open(&self, site: &Site) -> Result<Box<dyn Store>> {
        let (kind, replica) = replica(site)?;
        Ok(self.shared()?.kind(kind)?.open(&replica).await?.store)
    }

    async fn delete(&self, site: &Site) -> Result<()> {
        let (kind, replica) = replica(site)?;
        self.shared()?.kind(kind)?.delete(&replica).await
    }

    async fn restore(&self, root: &Mailbox, name: &str, backup: Incoming) -> Result<()> {
        let (shared, (kind, name)) = (self.shared()?, names::split(name)?);
        let mut kind = Untyped::new(shared.clone(), kind, shared.kind(kind)?.check());
        kind.timeout = root.timeout();
        let consent = Consent { foreign: true, drop_failed: false };
        kind.restore(name, Box::new(|| Ok(backup)), consent).await.map(drop)
    }
}
