//! How a node reaches its archive, which the driver cannot import.

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;

use super::ReplicaHandle;
use crate::consensus::node::effect::Committed;
use crate::consensus::replica::skip::Skips;
use crate::error::Result;
use crate::storage::vfs::Vfs;
use crate::types::digest::ReplyDigest;
use crate::types::{Index, Position};

/// The apply tasks call the first four methods, which never wait for the destination.
#[async_trait]
pub(crate) trait Archiving: Any + Send + Sync {
    /// An earlier run may have applied the entries up to `replayed`.
    fn started(&self, replica: &Arc<ReplicaHandle>, replayed: Index, program_id: u64);

    /// Called before the proposers are answered.
    fn applied(
        &self,
        group: u64,
        entries: &[Committed],
        skips: &Skips,
        digests: &[(Index, ReplyDigest)],
    );

    fn installed(&self, group: u64, snapshot: Position);

    /// The entry at this index is about to restore a backup.
    fn replaced(&self, group: u64, index: Index);

    /// Answers the archiver. None if this order is not from it.
    fn respond(self: Arc<Self>, order: &[u8]) -> Option<Result<Bytes>>;

    /// Executes an `admin::wire::OnArchive`.
    async fn execute(self: Arc<Self>, command: Box<dyn Any + Send>) -> Result<Bytes>;

    /// Runs the node, and the archiver beside it.
    async fn beside(
        self: Arc<Self>,
        node: BoxFuture<'static, Result<()>>,
        vfs: Arc<dyn Vfs>,
    ) -> Result<()>;
}

impl ReplicaHandle {
    /// The archive that takes the entries of this replica. The catalogue is never restored.
    pub(crate) fn archiving(&self) -> Option<&dyn Archiving> {
        self.archive.get().filter(|_| !self.is_catalogue()).map(|archive| &**archive)
    }
}
