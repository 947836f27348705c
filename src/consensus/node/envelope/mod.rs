//! The payload of a normal log entry. Its first byte is the protocol version that a reader needs,
//! so that an older node never misreads an entry of a newer release. Because of the header, an
//! empty command differs from the empty entry of a new leader.
//!
//! ```text
//! byte 0      protocol version
//! byte 1      kind: 1 commands, 2 membership update, 3 raise, 4 state replacement, 5 agreed time,
//!             6 wake, 7 decision, 8 initial state
//! commands:   from version 2 on: length of all commands, u32 LE
//!             { length u32 LE, bytes } *
//!             from version 2 on: the top bit of a length marks an idempotency key (`with_key`)
//!             { length u16 LE, key, from version 3 on: u64 LE if `SINCE` is set in the length,
//!               once the cluster uses version 9: u32 LE if `NAMED` is set }
//!             from version 2 on: pb::Notes
//! membership: pb::MembershipChange
//! raise:      u32 LE, the first release that reads the version (`protocol::Release`)
//! replacement: two u64 LE, the fields of [`BackupId`]
//! agreed time: from version 3 on: u64 LE, milliseconds since 1970
//! wake:       from version 3 on: u64 LE, the timestamp
//! decision:   from version 5 on: the fields of [`Decision`], as u64, u32 and u32 LE
//! initial state: from version 8 on: a snapshot of the Store
//! ```
//!
//! From version 8 on, the top bit of the kind can be set for commands and for a wake. Sixteen random
//! bytes then follow the body (R80).

mod blocks;
mod notes;

use std::num::NonZeroU32;

use bytes::Bytes;

use crate::base::pb;
use crate::base::protocol::{
    self, ENTROPY, INITIAL_STATES, KEY_HORIZON, REFUSALS, Release, TIME_RESETS, WAKES,
};
use crate::types::entropy::Entropy;
use crate::types::fields::Part as _;
use crate::types::spare::Spare;
use crate::types::{BackupId, Index, sessions};
pub(super) use blocks::Blocks;

const COMMANDS: u8 = 1;
const MEMBERSHIP: u8 = 2;
const RAISE: u8 = 3;
const REPLACE: u8 = 4;
const TIME: u8 = 5;
const WAKE: u8 = 6;
const DECISION: u8 = 7;
const INITIAL: u8 = 8;
/// A flag in the kind: the entry ends with an [`Entropy`].
const WITH_ENTROPY: u8 = 1 << 7;
const COMMANDS_WITH_ENTROPY: u8 = COMMANDS | WITH_ENTROPY;
const WAKE_WITH_ENTROPY: u8 = WAKE | WITH_ENTROPY;
/// The size of an entry's header: one byte for the protocol version, and one for the kind.
const HEADER: usize = 2;
/// Protocol version 2, which adds sessions, idempotency keys and timestamps to commands.
const V2: u32 = 2;
/// The size of the length field that precedes the commands from version 2 on.
const LENGTH: usize = 4;
/// A flag in the length of a command: it starts with an idempotency key. `max_entry_size` leaves
/// this bit free.
const KEYED: u32 = 1 << 31;
/// A flag in the length of a key: `Command::since` follows the key.
const SINCE: u16 = 1 << 15;
/// A flag in the length of a key: `Command::name` follows the key and `since`.
const NAMED: u16 = 1 << 14;
/// The field number that `pb::Notes` leaves free for [`padded`].
const PADDING: u32 = 15;
/// The maximum size of an idempotency key, in bytes.
pub(crate) const MAX_KEY: usize = 1024;

/// The packed commands that the Store gets for an [`Envelope::Wake`]: one that is marked as having a
/// key, and is empty. [`read`] refuses that in any entry, so no caller can propose it.
pub(crate) const NO_OP: &[u8] = &KEYED.to_le_bytes();

/// The content of a normal entry.
#[derive(Debug, PartialEq)]
pub(crate) enum Envelope {
    /// The empty entry that a new leader appends.
    Empty,
    /// Packed commands, which [`marked_commands`] iterates over, and the metadata that the leader
    /// added ("notes"): sequence numbers, the timestamp and the version of the user's program.
    Commands(Bytes, pb::Notes),
    /// A `pb::MembershipChange` that changes only addresses or metadata.
    Membership(Bytes),
    /// The cluster uses this protocol version from now on.
    Raise(u32),
    /// Every Store restores this backup.
    Replace(BackupId),
    /// Sets the replicated clock (the agreed time) back to this value, in milliseconds since 1970.
    Time(u64),
    /// A no-op with this timestamp, for a typed state whose deadline is due (R38).
    Wake(u64),
    Decision(Decision),
    /// The first entry of a hosted group: every Store begins with this snapshot (R85).
    Initial(Bytes),
}

/// What becomes of an earlier entry for which Stores have no space (R58). The members attempt such
/// an entry in ballots, and only the first decision for a ballot counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) index: Index,
    pub(crate) ballot: u32,
    /// The position of the command that is refused. None: the members may try again.
    pub(crate) refused: Option<u32>,
}

impl Decision {
    /// The payload of its entry.
    pub(crate) fn encode(self) -> Bytes {
        // `ballot` is the lower half, and `refused` the upper half, in which 0 stands for None.
        let rest = u64::from(self.ballot) | u64::from(self.refused.unwrap_or(0)) << 32;
        payload(REFUSALS, DECISION, [self.index, rest].map(u64::to_le_bytes).as_flattened())
    }

    /// None if the payload is anything else.
    pub(crate) fn decode(data: &[u8]) -> Option<Self> {
        let [index, rest] = numbers(data.strip_prefix(&[version_byte(REFUSALS), DECISION])?)?;
        let refused = Some((rest >> 32) as u32).filter(|position| *position > 0);
        Some(Self { index, ballot: rest as u32, refused })
    }
}

/// Packs commands into one payload.
#[derive(Debug)]
pub(crate) struct Packer {
    data: Vec<u8>,
}

impl Packer {
    /// Packs commands for readers of this protocol version, which must be at least 2.
    pub(crate) fn new(protocol: u32, capacity: usize) -> Self {
        Self::in_buffer(protocol, capacity, Vec::new())
    }

    fn in_buffer(protocol: u32, capacity: usize, mut data: Vec<u8>) -> Self {
        data.reserve_exact(capacity + HEADER + LENGTH);
        data.extend_from_slice(&[version_byte(protocol), COMMANDS]);
        data.extend_from_slice(&[0; LENGTH]);
        Self { data }
    }

    /// Adds a command. Its length fits into a u32, because `max_entry_size` is at most 1 GiB.
    pub(crate) fn push(&mut self, command: &[u8], keyed: bool) {
        put(&mut self.data, command, keyed);
    }

    /// The size of the payload so far, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.data.len()
    }

    /// Returns the finished payload, with the leader's metadata, `notes`.
    pub(crate) fn finish(self, notes: &pb::Notes) -> Bytes {
        self.into_buffer(notes).into()
    }

    fn into_buffer(mut self, notes: &pb::Notes) -> Vec<u8> {
        let length = length_of(self.data.len() - HEADER - LENGTH).to_le_bytes();
        self.data.iter_mut().skip(HEADER).zip(length).for_each(|(byte, l)| *byte = l);
        // The entry stays in memory, so its buffer must not double for a few bytes.
        self.data.reserve_exact(notes.length());
        notes.write(&mut self.data);
        self.data
    }
}

fn put(data: &mut Vec<u8>, command: &[u8], keyed: bool) {
    let flag = if keyed { KEYED } else { 0 };
    data.extend_from_slice(&(length_of(command.len()) | flag).to_le_bytes());
    data.extend_from_slice(command);
}

/// What a client sends with an idempotency key. The default is that of a call on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyUse {
    /// As in `Command`.
    pub(crate) since: Index,
    pub(crate) name: Option<NonZeroU32>,
}

/// Prefixes a command with its idempotency key, and with the fields of `used` that are set.
///
/// # Errors
/// If the key is empty or too long.
pub(crate) fn with_key(key: &[u8], used: KeyUse, command: &[u8]) -> Result<Bytes, String> {
    let length = u16::try_from(key.len()).ok().filter(|_| (1..=MAX_KEY).contains(&key.len()));
    let length = length
        .ok_or_else(|| format!("a key has 1 to {MAX_KEY} bytes, and this one has {}", key.len()))?;
    let since = (used.since > 0).then(|| used.since.to_le_bytes());
    let name = used.name.map(|name| name.get().to_le_bytes());
    let flags = since.map_or(0, |_| SINCE) | name.map_or(0, |_| NAMED);
    let header = (length | flags).to_le_bytes();
    Ok([&header, key, since.as_slice().as_flattened(), name.as_slice().as_flattened(), command]
        .concat()
        .into())
}

/// Splits the output of [`with_key`] into its arguments.
pub(crate) fn split_key(command: &[u8]) -> Option<(&[u8], KeyUse, &[u8])> {
    let (length, rest) = command.split_first_chunk()?;
    let length = u16::from_le_bytes(*length);
    let (key, rest) = rest.split_at_checked((length & !(SINCE | NAMED)).into())?;
    let (since, rest) = optional(length & SINCE != 0, rest)?;
    let (name, command) = optional(length & NAMED != 0, rest)?;
    let used = KeyUse {
        since: Index::from_le_bytes(since),
        name: NonZeroU32::new(u32::from_le_bytes(name)),
    };
    (1..=MAX_KEY).contains(&key.len()).then_some((key, used, command))
}

/// Splits off a field that is zero if and only if it is left out.
fn optional<const N: usize>(is_there: bool, rest: &[u8]) -> Option<([u8; N], &[u8])> {
    if !is_there {
        return Some(([0; N], rest));
    }
    rest.split_first_chunk()
        .map(|(field, rest)| (*field, rest))
        .filter(|(field, _)| *field != [0; N])
}

/// Whether a command with a key has a `since` that an entry of this protocol version cannot hold.
fn is_too_new(command: &[u8], protocol: u32) -> bool {
    protocol < KEY_HORIZON && split_key(command).is_some_and(|(_, used, _)| used.since > 0)
}

fn length_of(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("invariant: an entry fits in 4 GiB")
}

/// The body of an [`Envelope::Commands`] without the commands at these offsets, which must be
/// sorted.
pub(crate) fn without(body: &[u8], offsets: &[usize]) -> Bytes {
    let mut data = Vec::with_capacity(body.len());
    let mut left_out = offsets.iter().peekable();
    for (offset, (command, keyed)) in marked_commands(body).enumerate() {
        if left_out.next_if(|next| **next == offset).is_none() {
            put(&mut data, command, keyed);
        }
    }
    data.into()
}

fn version_byte(protocol: u32) -> u8 {
    u8::try_from(protocol).expect("invariant: protocol versions are below 256")
}

fn payload(protocol: u32, kind: u8, body: &[u8]) -> Bytes {
    [&[version_byte(protocol), kind], body].concat().into()
}

/// The payload of a membership update. Its version byte is part of its kind.
pub(crate) fn membership(change: &[u8]) -> Bytes {
    payload(protocol::OLDEST, MEMBERSHIP, change)
}

/// The payload of the entry that raises the protocol version of the cluster.
pub(crate) fn raise(version: u32) -> Bytes {
    payload(version, RAISE, &Release::of(version).0.to_le_bytes())
}

/// Whether [`raise`] has made this payload.
pub(super) fn is_raise(data: &[u8]) -> bool {
    data.get(1) == Some(&RAISE)
}

/// The payload of the entry that replaces the state by a backup.
pub(crate) fn replace(BackupId { membership, number }: BackupId) -> Bytes {
    payload(V2, REPLACE, [membership, number].map(u64::to_le_bytes).as_flattened())
}

/// The payload of the entry that sets the replicated clock (the agreed time) back to `millis`.
pub(crate) fn set_time(millis: u64) -> Bytes {
    payload(TIME_RESETS, TIME, &millis.to_le_bytes())
}

/// The payload of a no-op with this timestamp.
pub(crate) fn wake(protocol: u32, millis: u64) -> Bytes {
    payload(protocol, WAKE, &millis.to_le_bytes())
}

/// The payload of an entry without commands that is larger than `size` bytes. The padding is a field
/// of its notes that every release skips.
pub(crate) fn padded(protocol: u32, size: usize) -> Bytes {
    let mut data = Packer::new(protocol, size).into_buffer(&pb::Notes::default());
    prost::encoding::bytes::encode(PADDING, &vec![0; size], &mut data);
    data.into()
}

/// Adds bytes from `generator` to a payload with commands or a wake, if its version allows that.
pub(crate) fn add_entropy(data: &mut Bytes, generator: &mut Entropy) {
    if let [version, kind @ (COMMANDS | WAKE), body @ ..] = &data[..]
        && u32::from(*version) >= ENTROPY
    {
        *data = [&[*version, kind | WITH_ENTROPY], body, &generator.draw().0].concat().into();
    }
}

/// The bytes that [`add_entropy`] has added to the payload of a normal entry.
#[inline]
pub(crate) fn entropy(data: &[u8]) -> Option<Entropy> {
    let has_entropy = data.get(1).is_some_and(|kind| kind & WITH_ENTROPY != 0);
    if has_entropy { data.last_chunk().copied().map(Entropy) } else { None }
}

/// The payload of the first entry of a group that begins with this snapshot.
#[cfg(any(test, feature = "groups", feature = "internal"))]
pub(crate) fn initial(state: &[u8]) -> Bytes {
    payload(INITIAL_STATES, INITIAL, state)
}

/// The `N` little-endian numbers in `body`. None if it has another length.
fn numbers<const N: usize>(body: &[u8]) -> Option<[u64; N]> {
    let (chunks, []) = body.as_chunks() else { return None };
    Some(<[[u8; 8]; N]>::try_from(chunks).ok()?.map(u64::from_le_bytes))
}

/// Decodes the payload of a normal entry.
///
/// # Errors
/// If a newer release wrote the payload, or it is malformed.
#[cfg(any(test, feature = "internal"))]
pub(crate) fn open(data: &Bytes) -> Result<Envelope, String> {
    read(data, protocol::NEWEST)
}

/// Decodes the payload of a normal entry, for a program that reads protocol versions up to
/// `speaks`.
///
/// # Errors
/// The same as for [`open`].
pub(crate) fn read(data: &Bytes, speaks: u32) -> Result<Envelope, String> {
    read_with(data, speaks, &mut Spare::default())
}

/// As [`read`]. `runs` lends an empty list for the ranges of sequence numbers in the notes.
pub(super) fn read_with(
    data: &Bytes,
    speaks: u32,
    runs: &mut Spare<pb::Run>,
) -> Result<Envelope, String> {
    if data.is_empty() {
        return Ok(Envelope::Empty);
    }
    let Some(&[version, kind]) = data.get(..HEADER) else {
        return Err("the entry has only one byte, too short for its header".to_owned());
    };

    let version = u32::from(version);
    let body = &data[HEADER..];
    let (kind, body) = match (version, kind) {
        (ENTROPY.., COMMANDS_WITH_ENTROPY | WAKE_WITH_ENTROPY) if version <= speaks => {
            let rest = body.split_last_chunk::<{ Entropy::SIZE }>();
            (kind & !WITH_ENTROPY, rest.ok_or("the entry's random bytes end early")?.0)
        }
        _ => (kind, body),
    };
    match (version, kind) {
        _ if version > speaks => {
            let release = body.first_chunk().filter(|_| kind == RAISE);
            let release = Release(release.map_or(0, |bytes| u32::from_le_bytes(*bytes)));
            Err(format!("the entry {}", protocol::too_new(version, speaks, release)))
        }
        (protocol::OLDEST, MEMBERSHIP) => Ok(Envelope::Membership(data.slice_ref(body))),
        (V2.., RAISE) => Ok(Envelope::Raise(version)),
        (V2.., REPLACE) => {
            let [membership, number] = numbers(body).ok_or("the entry's backup id is damaged")?;
            Ok(Envelope::Replace(BackupId { membership, number }))
        }
        (TIME_RESETS.., TIME) => {
            let [millis] = numbers(body).ok_or("the entry's timestamp is damaged")?;
            Ok(Envelope::Time(millis))
        }
        (WAKES.., WAKE) => {
            let [millis] = numbers(body).ok_or("the entry's timestamp is damaged")?;
            Ok(Envelope::Wake(millis))
        }
        (REFUSALS, DECISION) => {
            Ok(Envelope::Decision(Decision::decode(data).ok_or("the entry's decision is damaged")?))
        }
        (INITIAL_STATES, INITIAL) => Ok(Envelope::Initial(data.slice_ref(body))),
        (protocol::OLDEST, COMMANDS) => {
            count_commands(body, version)?;
            Ok(Envelope::Commands(data.slice_ref(body), pb::Notes::default()))
        }
        (V2.., COMMANDS) => {
            let (commands, notes) = read_with_notes(body, version, runs.take())?;
            Ok(Envelope::Commands(data.slice_ref(commands), notes))
        }
        _ => Err(format!("unknown entry: protocol version {version} has no kind {kind}")),
    }
}

/// Decodes the commands and the leader's metadata (`pb::Notes`) of an entry of version 2 or later.
fn read_with_notes(
    body: &[u8],
    version: u32,
    runs: Vec<pb::Run>,
) -> Result<(&[u8], pb::Notes), String> {
    let (commands, notes) = split(body).ok_or("the entry's commands end early")?;
    let notes = notes::decode(notes, runs)
        .map_err(|e| format!("cannot decode the entry's metadata (notes): {e}"))?;

    let count = count_commands(commands, version)?;
    let counts = notes.runs.iter().map(|r| u64::from(r.count));
    let possible = notes.runs.iter().all(sessions::is_possible);
    if !possible || (!notes.runs.is_empty() && counts.sum::<u64>() != count) {
        return Err(format!("the entry's sequence numbers do not fit its {count} commands"));
    }
    Ok((commands, notes))
}

/// Validates and counts packed commands of this protocol version.
fn count_commands(body: &[u8], version: u32) -> Result<u64, String> {
    let may_have_keys = version >= V2;
    let mut rest = body;
    let mut count = 0;
    while !rest.is_empty() {
        let next = if may_have_keys {
            split_command(rest)
        } else {
            split(rest).map(|(command, tail)| (command, false, tail))
        };
        let (command, keyed, tail) = next.ok_or("the entry's commands end early")?;
        if keyed && (split_key(command).is_none() || is_too_new(command, version)) {
            return Err("the key of a command is damaged".to_owned());
        }
        rest = tail;
        count += 1;
    }
    Ok(count)
}

/// Splits off the bytes that a leading u32 length announces, and returns them and the rest.
fn split(rest: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = rest.split_first_chunk::<4>()?;
    rest.split_at_checked(u32::from_le_bytes(*len) as usize)
}

/// The first command, whether it begins with a key, and the rest.
fn split_command(rest: &[u8]) -> Option<(&[u8], bool, &[u8])> {
    let (len, rest) = rest.split_first_chunk::<4>()?;
    let len = u32::from_le_bytes(*len);
    let (command, rest) = rest.split_at_checked((len & !KEYED) as usize)?;
    Some((command, len & KEYED != 0, rest))
}

/// The commands in the body of [`Envelope::Commands`].
#[cfg(test)]
pub(crate) fn commands(body: &[u8]) -> impl Iterator<Item = &[u8]> {
    marked_commands(body).map(|(command, _)| command)
}

/// Iterates over the commands in the body of [`Envelope::Commands`], which [`read`] has checked,
/// each with a flag for whether it starts with an idempotency key.
pub(crate) fn marked_commands(body: &[u8]) -> impl Iterator<Item = (&[u8], bool)> {
    let mut rest = body;
    std::iter::from_fn(move || {
        let (command, keyed, tail) = split_command(rest)?;
        rest = tail;
        Some((command, keyed))
    })
}

/// Like [`marked_commands`], with the idempotency key and its use split from each command.
pub(crate) fn keyed_commands(body: &[u8]) -> impl Iterator<Item = (Option<&[u8]>, KeyUse, &[u8])> {
    marked_commands(body).map(|(data, keyed)| match split_key(data).filter(|_| keyed) {
        Some((key, used, data)) => (Some(key), used, data),
        None => (None, KeyUse::default(), data),
    })
}

#[cfg(test)]
mod released;

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn packed_commands_come_back_in_order_and_empty_ones_count() {
        for protocol in V2..=protocol::NEWEST {
            let mut packer = Packer::new(protocol, 0);
            for c in [&b"a"[..], b"", b"ccc"] {
                packer.push(c, false);
            }
            let run = |count| pb::Run { origin: 1, first: 1, count, ..pb::Run::default() };
            let notes = pb::Notes { runs: vec![run(1), run(2)], time: 7, program: 8, keyed: true };
            let data = packer.finish(&notes);
            let Ok(Envelope::Commands(body, found)) = read(&data, protocol) else {
                panic!("not commands")
            };
            assert_eq!(commands(&body).collect::<Vec<_>>(), [&b"a"[..], b"", b"ccc"]);
            assert_eq!(found, notes);
            assert_eq!(commands(&without(&body, &[0, 2])).collect::<Vec<_>>(), [b""]);
        }
    }

    #[test]
    fn a_command_keeps_its_key() {
        let keyed = with_key(b"key", KeyUse::default(), b"command").unwrap();
        let mut packer = Packer::new(V2, 0);
        for (command, keyed) in [(&b"a"[..], false), (&keyed, true), (b"b", false)] {
            packer.push(command, keyed);
        }
        let data = packer.finish(&pb::Notes::default());
        let Ok(Envelope::Commands(body, _)) = open(&data) else { panic!("not commands") };
        let body = without(&body, &[0]);
        assert_eq!(marked_commands(&body).collect::<Vec<_>>(), [(&keyed[..], true), (b"b", false)]);
        assert_eq!(split_key(&keyed), Some((&b"key"[..], KeyUse::default(), &b"command"[..])));
        for key in [vec![], vec![7; MAX_KEY + 1]] {
            assert!(
                with_key(&key, KeyUse::default(), b"").unwrap_err().contains("1 to 1024 bytes")
            );
        }
    }

    #[test]
    fn only_an_entry_of_version_3_holds_since() {
        let used = KeyUse { since: 7, name: NonZeroU32::new(9) };
        let keyed = with_key(b"key", used, b"").unwrap();
        assert_eq!(split_key(&keyed), Some((&b"key"[..], used, &b""[..])));
        assert_eq!(split_key(&keyed[..keyed.len() - 1]), None);
        for protocol in [V2, KEY_HORIZON] {
            let mut packer = Packer::new(protocol, 0);
            packer.push(&keyed, true);
            assert_eq!(open(&packer.finish(&pb::Notes::default())).is_ok(), protocol > V2);
        }
    }

    #[test]
    fn r80_only_commands_and_wakes_of_version_8_get_entropy_and_keep_their_content() {
        let commands = |protocol| {
            let mut packer = Packer::new(protocol, 0);
            packer.push(b"a", false);
            packer.finish(&pb::Notes { time: 7, ..pb::Notes::default() })
        };
        let mut generator = Entropy([7; Entropy::SIZE]);
        for (plain, gets_entropy) in [
            (commands(ENTROPY), true),
            (wake(ENTROPY, 7), true),
            (commands(ENTROPY - 1), false),
            (wake(ENTROPY - 1, 7), false),
            (raise(ENTROPY), false),
            (set_time(7), false),
        ] {
            let mut data = plain.clone();
            let expected = Some({ generator }.draw()).filter(|_| gets_entropy);
            add_entropy(&mut data, &mut generator);
            assert_eq!((entropy(&plain), entropy(&data)), (None, expected));
            assert_eq!(data == plain, !gets_entropy);
            assert_eq!(open(&data).unwrap(), open(&plain).unwrap());
        }
    }

    #[test]
    fn newer_and_torn_payloads_are_refused_with_a_reason() {
        assert_eq!(open(&Bytes::new()), Ok(Envelope::Empty));
        for (bytes, complaint) in [
            (&[10, 1][..], "version 10, and this program reads versions up to 9"),
            (&[0, 1], "has no kind"),
            (&[2, 2], "has no kind 2"),
            (&[1, 3, 0, 0, 0, 0], "has no kind 3"),
            (&[1], "one byte"),
            (&[7, 129, 0, 0, 0, 0], "has no kind 129"),
            (&[8, 129, 0, 0, 0, 0], "random bytes end early"),
            (&[1, 1, 5, 0, 0, 0, 1], "end early"),
            (&[2, 1, 5, 0, 0, 0, 1], "end early"),
            (&[2, 1, 0, 0, 0, 0, 1], "notes"),
            (&[2, 1, 7, 0, 0, 0, 3, 0, 0, 128, 2, 0, 7], "the key of a command is damaged"),
            (&[3, 1, 4, 0, 0, 0, 0, 0, 0, 128], "the key of a command is damaged"),
            (&[2, 6, 0, 0, 0, 0, 0, 0, 0, 0], "has no kind 6"),
            (&[1, 1, 3, 0, 0, 128, 1, 0, 7], "end early"),
            (&[2, 1, 0, 0, 0, 0, 10, 2, 48, 1], "do not fit its 0 commands"),
        ] {
            let error = open(&Bytes::copy_from_slice(bytes)).unwrap_err();
            assert!(error.contains(complaint), "{bytes:?}: {error}");
        }
    }

    /// A program that does not read the new version stops at this entry, and names the release to
    /// install.
    #[test]
    fn an_older_program_refuses_the_entry_that_raises_the_version() {
        assert_eq!(read(&raise(2), 2), Ok(Envelope::Raise(2)));
        let error = read(&raise(2), 1).unwrap_err();
        assert!(error.ends_with("start this node with raftline 0.2.0 or newer"), "{error}");
    }
}
