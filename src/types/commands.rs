//! The commands of `raftctl`, and their text.
//!
//! A command is a line of words: its name, then its fields in order. A flag is the name of its
//! field, or is absent. A [`Name`] or a chunk of a backup follows the line, so it needs no quoting.
//!
//! `admin` sends and serves these commands. The macro `commands!` generates each enum with its
//! encoder and its parser, from lines of the form `Variant(field: Type) = "name"`. A field may
//! itself be a command, and a variant with an empty name adds no word. For example:
//! - `MayStop(3, true, false)` is `may-stop 3 restart`.
//! - `Within(10, Action::Remove(3))` is `within 10 remove 3`.
//! - `Groups(10, OnGroups::Delete(name))` is `groups 10 delete`, a newline, and the name.
//!
//! An `Option` takes any next word, and a `Vec` all that are left, so either must end the line.
//! The *catalogue* is group 0 of a node with many groups.

use std::iter::Peekable;
use std::str::{FromStr, Split};

use bytes::Bytes;

use crate::types::selection::Selection;
use crate::types::{Index, NodeId};

/// The maximum length of the line of a command, in bytes. A longer one is not understood.
const MAX_LINE: usize = 4096;

/// The end of the refusal of an unknown command. raftctl recognises it by this text, so the text
/// never changes.
pub const NOT_UNDERSTOOD: &str =
    "this node does not understand the command: check it, or use the raftctl of its release";

/// The end of the refusal of a transfer or a task that the node has forgotten. raftctl recognises
/// it by this text, so the text never changes.
pub const FORGOTTEN: &str = "the transfer timed out, or a newer one replaced it";

/// The first byte of an answer to [`OnArchive::Next`] that reports progress.
pub const PROGRESS: &[u8] = b".";
/// The first byte of such an answer that holds a chunk of the result.
pub const RESULT: &[u8] = b"=";

/// The name of a group or a kind.
pub type Name = Box<str>;

/// Defines enums, and their text as a [`Part`]. A variant with an empty name must be the last.
macro_rules! commands {
    ($($(#[$doc:meta])* enum $name:ident {
        $($(#[$about:meta])* $variant:ident $(($($field:ident: $type:ty),+))? = $word:literal,)+
    })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $name { $($(#[$about])* $variant $(($($type),+))?,)+ }

        impl Part for $name {
            fn write(&self, _: &str, out: &mut Vec<u8>) {
                match self {$(Self::$variant $(($($field),+))? => {
                    push($word, out);
                    $($($field.write(stringify!($field), out);)+)?
                })+}
            }

            fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
                $(if text.skip($word) {
                    return Some(Self::$variant $(($(Part::read(stringify!($field), text)?),+))?);
                })+
                None
            }
        }
    )+};
}

commands! {
    /// A request to a node.
    enum Command {
        /// Answers with the [`View`](crate::admin::wire::View) of the node if it leads, otherwise with null.
        View = "view",
        /// Answers with its view if it has a problem, otherwise with null.
        Trouble = "trouble",
        /// As `View`, without the texts of the program's errors. Release 0.9 does not know it.
        PublicView = "public-view",
        /// The same for `Trouble`.
        PublicTrouble = "public-trouble",
        /// Answers with an [`Overview`](crate::admin::wire::Overview).
        Overview = "overview",
        /// Answers with the reason why the node must not stop, as plain text; empty if it may. With
        /// `led`, the receiver must be the leader, and does not pass the question on.
        MayStop(node: NodeId, restart: bool, led: bool) = "may-stop",
        /// Answers with a word for what the node contributes to a quorum in this term.
        Fitness(term: u64) = "fitness",
        /// Answers with the next chunk of a download. The last one is empty.
        Piece(download: u64) = "piece",
        /// Answers with 0, or with the index of the restore once that is done.
        Upload(upload: u64, chunk: Bytes) = "upload",
        Within(seconds: u32, action: Action) = "within",
        Groups(seconds: u32, command: OnGroups) = "groups",
        /// Passes an encoded command to another member, and answers as that one does.
        Relay(to: NodeId, seconds: u32, command: Bytes) = "relay",
        Archive(command: OnArchive) = "archive",
    }

    /// A command about the archive.
    enum OnArchive {
        /// Answers with the id of the task. The source is `own`, `other`, or the id of a cluster.
        Begin(
            source: String, force: bool, accept_changed_replies: bool, skip_missing: bool,
            task: ArchiveTask, group: Name
        ) = "begin",
        /// Answers with [`PROGRESS`] and a text, or with [`RESULT`] and a chunk of that. The last
        /// answer is empty.
        Next(task: u64) = "next",
        /// Cancels the task, unless it is a restore that has begun. Answers whether it goes on.
        Leave(task: u64) = "leave",
        /// Lets a single Raft serve calls without the restore that it awaits.
        Abandon = "abandon",
    }

    /// A call of a history. Its result is a JSON array of a text and the value.
    enum ArchiveTask {
        Ranges = "ranges",
        /// The ranges and the gaps.
        Outline = "outline",
        Commands(around: String, count: u32) = "commands",
        Restore(to: String) = "restore",
        Resume = "resume",
        Undo = "undo",
        Verify = "verify",
        Rehearse(to: String) = "rehearse",
    }

    /// A command about a restore of many groups.
    enum OnRestore {
        /// Answers with [`LastRestore`](crate::admin::wire::LastRestore).
        Last = "last",
        IsDone(group: Name) = "is-done",
        /// Answers with the id for a restore, or with null if the cluster cannot record one yet.
        NewId = "new-id",
        /// Answers with the id of an upload, whose backup the node checks and keeps.
        Stage(id: u64, replace: bool, foreign: bool, drop_failed: bool, group: Name) = "stage",
        /// Keeps the backups from expiring.
        Hold(id: u64) = "hold",
        Discard(id: u64) = "discard",
        /// Fails unless the node has this many backups, and the replicas of their groups run.
        Confirm(id: u64, count: u64) = "confirm",
        /// Records the restore, upon which these nodes restore their backups.
        Begin(
            id: u64, follows: u64, resumes: bool, count: u64, source: String, nodes: Vec<NodeId>,
            arguments: Name
        ) = "begin",
        Abandon = "abandon",
    }

    /// A command for the node's own Raft, which with many groups is the catalogue. The answer to a
    /// change is 0.
    enum Action {
        AddVoter(id: NodeId, addr: String) = "add-voter",
        AddLearner(id: NodeId, addr: String) = "add-learner",
        Remove(id: NodeId) = "remove",
        Replace(old: NodeId, new: NodeId) = "replace",
        Promote(id: NodeId) = "promote",
        Demote(id: NodeId) = "demote",
        Transfer(to: Option<NodeId>) = "transfer",
        Address(id: NodeId, addr: String) = "address",
        Prefer(id: NodeId, weight: u32) = "prefer",
        /// Answers with the id of an upload.
        Restore(foreign: bool) = "restore",
        RetryMigration = "retry-migration",
        State(command: OnState) = "",
    }

    /// A command about the state of a Raft or a group.
    enum OnState {
        /// Answers with [`Compared`](crate::admin::wire::Compared).
        Compare = "compare",
        /// Answers with [`Resynced`](crate::Resynced).
        Resync(id: NodeId, from: Option<NodeId>) = "resync",
        /// Answers with the index of the snapshot.
        Snapshot = "snapshot",
        ResetTime = "reset-time",
        /// Concerns only the replica that gets it. Answers whether that had anything to accept.
        AcceptReplay = "accept-replay",
        /// Answers with the id of a download. A stale one needs no quorum.
        Backup(stale: bool) = "backup",
    }

    /// A command for a node with many groups. The answer to a change is true.
    enum OnGroups {
        /// Answers with a [`Summary`](crate::admin::wire::Summary).
        Summary = "summary",
        /// The same, without the texts of the program's errors.
        PublicSummary = "public-summary",
        /// Answers with a [`Page`](crate::admin::wire::Page).
        List(which: Selection, limit: u64, after: Name) = "list",
        /// Answers with a [`GroupStatus`](crate::admin::wire::GroupStatus).
        Group(group: Name) = "group",
        Plan = "plan",
        /// Lists the groups that only the logs of the nodes know.
        Newer = "newer",
        /// Answers with the node whose replica has the most advanced log.
        LongestLog(group: u64) = "longest-log",
        /// Answers once the catalogue of the node is current.
        CatchUp = "catch-up",
        IsDeleted(group: u64) = "is-deleted",
        /// Answers with the number of replicas that a draining node still has.
        Left(node: NodeId) = "left",
        /// Answers with the reason why the node must not stop, or with null.
        MayStop(node: NodeId) = "may-stop",
        Piece(download: u64) = "piece",
        /// Answers with 0, or with the id of the group once that is created.
        Upload(upload: u64, chunk: Bytes) = "upload",
        /// Answers with the node that `Recover` would keep, or with null.
        Survivor(group: Name) = "survivor",
        Recover(group: Name) = "recover",
        Drain(node: NodeId) = "drain",
        Undrain(node: NodeId) = "undrain",
        ForceRemove(node: NodeId) = "force-remove",
        Replicas(count: u32, kind: Name) = "replicas",
        Move(from: NodeId, to: NodeId, group: Name) = "move",
        Prefer(node: NodeId, group: Name) = "prefer",
        Unpin(group: Name) = "unpin",
        Delete(group: Name) = "delete",
        /// Takes an id, because the catalogue of the node may lack the group.
        Backup(group: u64, stale: bool) = "backup",
        /// Commits and applies the whole log of the node's replica.
        CommitLog(group: u64) = "commit-log",
        /// Answers with the id of an upload.
        Restore(group: Name) = "restore",
        /// As `Restore`, and replaces the state of a group that exists.
        Replace(foreign: bool, drop_failed: bool, group: Name) = "replace",
        Restoring(command: OnRestore) = "restoring",
        /// Answers with the nodes whose replicas start again.
        Retry(skip: Vec<Index>, group: Name) = "retry",
        /// Compares the replicas of the catalogue. It is a command of its own, because an older
        /// raftctl would take the answer to `Action::State` for that of all groups.
        CompareCatalogue = "compare-catalogue",
        /// The node must have a replica.
        State(command: OnState, group: Name) = "",
    }
}

impl Command {
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        self.write("", &mut out);
        // The text of these commands ends its line even if nothing follows.
        if matches!(self, Self::Groups(..)) && !self.moves_chunk() && !out.contains(&b'\n') {
            out.push(b'\n');
        }
        // Skip the space before the first word.
        Bytes::from(out).slice(1..)
    }

    /// Parses a command. None unless all of `order` is one.
    pub fn parse(order: &[u8]) -> Option<Self> {
        let mut parts = order.splitn(2, |byte| *byte == b'\n');
        let line = parts.next().filter(|line| line.len() <= MAX_LINE)?;
        let line = str::from_utf8(line).ok()?;
        let mut text = Text { words: line.split(' ').peekable(), rest: parts.next() };
        let command = Self::read("", &mut text)?;
        let is_all_read = text.words.next().is_none() && text.rest.is_none_or(<[u8]>::is_empty);
        is_all_read.then_some(command)
    }

    /// Whether it only shows the status, so that it needs no certificate.
    pub fn only_shows(&self) -> bool {
        use OnGroups::{CatchUp, Group, IsDeleted, Left, List, LongestLog, Newer, Plan, Summary};
        use OnRestore::{IsDone, Last};
        matches!(self, Self::View | Self::Trouble | Self::Overview)
            || matches!(
                self,
                Self::PublicView | Self::PublicTrouble | Self::Groups(_, OnGroups::PublicSummary)
            )
            || matches!(self, Self::Groups(_, OnGroups::Restoring(Last | IsDone(_))))
            || matches!(self, Self::Groups(_, Summary | List(..) | Group(_) | Plan | Newer))
            || matches!(self, Self::Groups(_, LongestLog(_) | CatchUp | IsDeleted(_) | Left(_)))
            || matches!(self, Self::MayStop(..) | Self::Fitness(_))
            || matches!(self, Self::Groups(_, OnGroups::MayStop(_)))
    }

    /// Whether it continues a download or an upload.
    pub fn moves_chunk(&self) -> bool {
        matches!(self, Self::Piece(_) | Self::Upload(..) | Self::Archive(OnArchive::Next(_)))
            || matches!(self, Self::Groups(_, OnGroups::Piece(_) | OnGroups::Upload(..)))
    }
}

/// The unread words of a command, and what follows its line.
struct Text<'a> {
    words: Peekable<Split<'a, char>>,
    rest: Option<&'a [u8]>,
}

impl Text<'_> {
    /// Reads this word if it is the next one. An empty word always matches, and reads nothing.
    fn skip(&mut self, word: &str) -> bool {
        word.is_empty() || self.words.next_if(|next| *next == word).is_some()
    }
}

/// Appends a space and the word, unless the word is empty.
fn push(word: &str, out: &mut Vec<u8>) {
    if !word.is_empty() {
        out.push(b' ');
        out.extend_from_slice(word.as_bytes());
    }
}

/// A command, or its field with the name `field`.
trait Part: Sized {
    fn write(&self, field: &str, out: &mut Vec<u8>);
    fn read(field: &str, text: &mut Text<'_>) -> Option<Self>;
}

/// A field that is one word.
trait Word: ToString + FromStr {}
impl Word for u32 {}
impl Word for u64 {}
impl Word for String {}

impl<T: Word> Part for T {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        push(&self.to_string(), out);
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        text.words.next()?.parse().ok()
    }
}

impl Part for Option<u64> {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        self.iter().for_each(|number| push(&number.to_string(), out));
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        text.words.next().map(str::parse).transpose().ok()
    }
}

impl Part for Vec<u64> {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        self.iter().for_each(|number| push(&number.to_string(), out));
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        text.words.by_ref().map(|word| word.parse().ok()).collect()
    }
}

impl Part for bool {
    fn write(&self, field: &str, out: &mut Vec<u8>) {
        push(if *self { field } else { "" }, out);
    }

    fn read(field: &str, text: &mut Text<'_>) -> Option<Self> {
        Some(text.skip(field))
    }
}

const SELECTIONS: [(Selection, &str); 4] = [
    (Selection::All, "all"),
    (Selection::Unhealthy, "unhealthy"),
    (Selection::Moving, "moving"),
    (Selection::Busiest, "busiest"),
];

impl Part for Selection {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        SELECTIONS.iter().filter(|(which, _)| which == self).for_each(|(_, word)| push(word, out));
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        SELECTIONS.into_iter().find(|(_, word)| text.skip(word)).map(|(which, _)| which)
    }
}

impl Part for Name {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        out.extend([b"\n", self.as_bytes()].concat());
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        str::from_utf8(text.rest.take().unwrap_or_default()).ok().map(Self::from)
    }
}

impl Part for Bytes {
    fn write(&self, _: &str, out: &mut Vec<u8>) {
        out.extend([b"\n", &self[..]].concat());
    }

    fn read(_: &str, text: &mut Text<'_>) -> Option<Self> {
        text.rest.take().map(Self::copy_from_slice)
    }
}
