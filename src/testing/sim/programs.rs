//! Deploys of the user's program, and the version with which each entry must be applied (R22).
//!
//! A node starts with the newest program, and keeps it until it ends. So the members run different
//! versions, and that of the cluster rises whenever the oldest process has been replaced.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::machine::config_of;
use super::marks::{Mark, Marks};
use super::schedule::{SECOND, Time};
use super::world::World;
use crate::base::protocol::NEWEST;
use crate::config::Config;
use crate::consensus::node::envelope::{self, Envelope};
use crate::store::Context;
use crate::types::{EntryKind, Index, NodeId};

/// The time between two versions of the program.
const DEPLOY_INTERVAL: Time = 4 * SECOND;

impl World {
    /// The configuration of a node that starts now.
    pub(super) fn deployed_config(&self, id: NodeId) -> Config {
        Config { program_version: self.deployed_version(), ..config_of(&self.plan, id) }
    }

    fn deployed_version(&self) -> u32 {
        // The numbers in a user's Store are unknown, and only the highest one reaches all its rules.
        if !self.subject.mixed && self.plan.seed.is_multiple_of(2) {
            return u32::MAX;
        }
        1 + (self.now() / DEPLOY_INTERVAL) as u32
    }
}

/// The committed entries that name a program version. It is read from the log, not from a node.
#[derive(Debug, Default)]
pub(super) struct Raises {
    versions: BTreeMap<Index, u32>,
    first_command: Option<Index>,
}

impl Raises {
    pub(super) fn commits(&mut self, index: Index, kind: u8, data: &Bytes) {
        if kind == EntryKind::Normal as u8
            && let Ok(Envelope::Commands(commands, notes)) = envelope::read(data, NEWEST)
        {
            self.versions.extend((notes.program > 0).then_some((index, notes.program)));
            self.first_command = self.first_command.or((!commands.is_empty()).then_some(index));
        }
    }

    /// The version that the cluster has reached while it was unused.
    pub(super) fn before_use(&self) -> u32 {
        self.version_at(self.first_command.unwrap_or(Index::MAX))
    }

    fn version_at(&self, index: Index) -> u32 {
        self.versions.range(..=index).map(|(_, version)| *version).max().unwrap_or(0)
    }

    /// Checks the context of a command or a no-op that a Store is about to get.
    pub(super) fn check(&self, id: NodeId, context: &Context, marks: &mut Marks) {
        let index = context.index;
        let agreed = self.version_at(index);
        let seen = context.program_version();
        assert_eq!(seen, agreed, "R22: node {id} applies {index} with another program version");
        let is_earlier = (1..self.version_at(Index::MAX)).contains(&agreed);
        marks.hit_if(Mark::EarlierProgram, is_earlier);
    }
}
