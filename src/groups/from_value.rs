//! Reads a typed backup as a value, and creates groups from values.
//!
//! A value becomes a backup in memory at the position of its origin, and `from_backup` does the
//! rest. Invariant: a group gets every key of its origin that is not assigned to another group.
//!
//! The *origin* is the backup from which a value was read. Its *keys* are the idempotency keys that
//! the old state remembers. A program uses this to split one state into many groups: each new group
//! gets its part of the state, and the keys by which it recognises a repeated command.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::drafts::{Backup, unreadable};
use super::group::Group;
use super::kind::Kind;
use super::names;
use crate::admin::chunks::on_thread;
use crate::base::internal::BackupLabel;
use crate::base::protocol;
use crate::error::{Error, Result};
use crate::state::typed::{Codec, MessagePack, StateMachine, value};
use crate::storage::snapshot::CHUNK;
use crate::storage::snapshot::sequential::BackupReader;
use crate::store::idempotency::carried::Carried;
use crate::store::stream::BoxError;
use crate::types::{ClusterId, ConfState, Membership, Position, SnapshotMeta};

/// Reads the backup of a [`StateMachine`] in memory, of a [`Raft`](crate::Raft) or of one group.
/// Returns the state, and the [`Origin`] for [`Kind::create_with`]. `T` needs only the fields of that
/// state machine. It needs no node, and blocks while it reads. See [`manual::groups`](crate::manual::groups#from-one-group-to-many).
///
/// # Errors
/// `Invalid` if the file is damaged, holds another type, or has a field that `T` lacks.
pub fn read_backup<T: Serialize + DeserializeOwned>(path: impl AsRef<Path>) -> Result<(T, Origin)> {
    read_backup_with_codec::<T, MessagePack>(path)
}

/// Like [`read_backup`], for a state with another codec. The keys come without their replies.
///
/// # Errors
/// As [`read_backup`].
pub fn read_backup_with_codec<T: Serialize + DeserializeOwned, C: Codec>(
    path: impl AsRef<Path>,
) -> Result<(T, Origin)> {
    // MessagePack might decode the reply of another codec as a wrong value.
    let keeps_replies = TypeId::of::<C>() == TypeId::of::<MessagePack>();
    let (state, origin) = Origin::read(path.as_ref(), keeps_replies)?;

    let state = value::decode::<T, C>(&state).map_err(|reason| {
        Error::Invalid(format!(
            "the backup cannot be read as {} ({reason}): use the type of the state in memory that \
             it was taken from",
            std::any::type_name::<T>()
        ))
    })?;
    Ok((state, origin))
}

/// What a backup holds beside its state: the idempotency keys with their replies, and the position
/// above which the tokens of a new group begin. The default is for a value that has no backup.
#[derive(Default)]
pub struct Origin {
    meta: Option<SnapshotMeta>,
    label: BackupLabel,
    keys: Arc<Carried>,
    /// The numbers of the keys by the name of their group. Those under None go to every group.
    owners: BTreeMap<Option<String>, Vec<usize>>,
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Origin").field("keys", &self.keys.keys().count()).finish_non_exhaustive()
    }
}

impl Origin {
    fn read(path: &Path, keeps_replies: bool) -> Result<(Vec<u8>, Self)> {
        let reader = BackupReader::open(path).map_err(|error| unreadable(&error))?;
        let meta = Some(reader.meta().clone());
        let label = reader.label().clone();
        let (keys, state) = Carried::read(reader.into_body(), keeps_replies)
            .map_err(|error| Error::Invalid(format!("the backup cannot be read: {error}")))?;
        let origin = Self { meta, label, keys: keys.into(), ..Self::default() };
        Ok((state, origin.assign_keys(|_| None)))
    }

    /// Gives each key only to the group whose name `owner` returns, or with None to every group.
    /// Without this call every group gets all keys, which is safe, but takes their memory many
    /// times. A key of more than 128 bytes is stored as a hash, so it always goes to every group.
    #[must_use]
    pub fn assign_keys(mut self, mut owner: impl FnMut(&[u8]) -> Option<String>) -> Self {
        self.owners.clear();
        for (number, key) in self.keys.keys().enumerate() {
            self.owners.entry(key.and_then(&mut owner)).or_default().push(number);
        }
        self
    }

    /// The numbers of the keys that go to the group with this name, in order.
    fn keys_of(&self, name: &str) -> Vec<usize> {
        let of_all = self.owners.get(&None);
        let of_group = self.owners.get(&Some(name.to_owned()));
        let mut numbers: Vec<usize> =
            of_all.into_iter().chain(of_group).flatten().copied().collect();
        numbers.sort_unstable();
        numbers
    }

    /// Builds a backup in memory from an encoded state. Its digest takes the place of the checksum,
    /// by which `create_from` recognises a repeated call.
    fn backup(&self, mut body: Bytes, summary: &value::Summary) -> Backup {
        // A value without an origin gets a made-up membership. `floor` recognises it by the cluster
        // id 0.
        let no_cluster = || Membership {
            cluster_id: ClusterId::from_u128(0),
            index: 1,
            conf_state: ConfState::default(),
            members: Vec::new(),
            next_raft_id: 1,
            protocol: protocol::GROUPS,
        };
        let (position, mut membership) = match self.meta.clone() {
            Some(meta) => (meta.position, meta.membership),
            None => (Position { index: 1, term: 1 }, no_cluster()),
        };
        membership.protocol = membership.protocol.max(summary.protocol);
        let (size, crc32) = (body.len() as u64, summary.digest as u32);
        let meta = SnapshotMeta { position, membership, size, crc32 };

        let next = move || (!body.is_empty()).then(|| Ok(body.split_to(body.len().min(CHUNK))));
        let label = self.label.clone();
        Backup { meta, label, chunks: Mutex::new(Box::new(std::iter::from_fn(next))) }
    }
}

impl<M: StateMachine> Kind<M> {
    /// Creates a group with this state, as [`Kind::create_from`] does from a file. The group
    /// remembers the idempotency keys of `origin`, and its tokens begin above those of that backup.
    /// For a shard, pass [`Shards::name_of`](super::Shards::name_of). See [`manual::groups`](crate::manual::groups#from-one-group-to-many).
    ///
    /// It is safe to repeat, on any node. If the group was created with an equal state and origin
    /// before, it is returned as it is now, with all later writes.
    ///
    /// # Errors
    /// As [`Kind::create_from`]; `Invalid` if the state cannot be encoded.
    ///
    /// # Cancel safety
    /// As [`Kind::create_from`].
    #[doc(alias = "split")]
    pub async fn create_with(&self, name: &str, state: M, origin: &Origin) -> Result<Group<M>> {
        names::check_restored(name)?;
        self.kind.await_service().await?;

        let (keys, numbers) = (origin.keys.clone(), origin.keys_of(name));
        let encode = move || encode(&state, &keys, &numbers);
        let encoded = on_thread("encode", move || Ok(encode())).await?;
        let (body, summary) = encoded
            .unwrap_or_else(|panic| Err(panic.into()))
            .map_err(|reason| Error::Invalid(format!("no group was created: {reason}")))?;

        let backup = origin.backup(body.into(), &summary);
        Box::pin(self.kind.create_with(name, backup)).await.map(Group::new)
    }
}

/// The body of a snapshot with this state and the keys with these numbers. The digest covers both.
fn encode<M: StateMachine>(
    state: &M,
    keys: &Carried,
    numbers: &[usize],
) -> Result<(Vec<u8>, value::Summary), BoxError> {
    let mut body = Vec::new();
    let of_keys = keys.write(numbers, &mut body)?;
    let mut summary = value::encode(state, &mut body)?;
    summary.digest ^= u64::from(of_keys);
    Ok((body, summary))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::store::Context;

    #[derive(Serialize, Deserialize)]
    struct Blob(Vec<u8>, Option<Option<u8>>);

    impl StateMachine for Blob {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    /// An upgraded program that repeats its call must recognise the group.
    #[test]
    fn a_value_has_the_size_and_the_version_that_a_catalogue_has_stored() {
        let meta = |nil| {
            let origin = Origin::default();
            let (body, summary) = encode(&Blob(vec![200; 1000], nil), &origin.keys, &[]).unwrap();
            let meta = origin.backup(body.into(), &summary).meta;
            (meta.size / 1000, meta.membership.protocol)
        };
        assert_eq!([meta(None), meta(Some(None))], [(2, 3), (1, 5)]);
    }
}
