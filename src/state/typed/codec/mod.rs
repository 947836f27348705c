//! The default codec, its formats, and the check that a value survives a round trip.
//!
//! Some types have a compact and a readable form. serde expects the readable one under `tag`,
//! `flatten` and `untagged`, whatever the codec has written. Format 1 holds the compact form, and
//! format 2 the readable one. Format 4 puts a header before either, for values such as `Some(None)`.
//! A *packed* value has format 1, with its long lists of bytes as MessagePack's `bin`. A suffix
//! with the number 3 marks it, so there is no format 3 of its own. A suffix with the number 5 lists
//! defaults (`fields::defaults`), and a prefix with the number 6 names the writer of a state
//! (`snapshot`).
//!
//! A command or a state is encoded in two steps. [`Unchecked::new`] writes it in each format that it
//! may need. [`Unchecked::check`] decodes those again, and picks the first that preserves the value.
//!
//! Invariant: a node writes format 1 whenever that preserves the value.

mod explain;
mod packed;
mod path;
pub(super) mod strict;

use std::any::{TypeId, type_name};
use std::cell::Cell;

use rmp_serde::{Deserializer, Serializer};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Codec;
use super::depth::{self, MAX_DEPTH, MAX_STATE_DEPTH, MAX_STORED_DEPTH, with_stack};
use super::dropped::{self, Notes};
use super::marks::{LATER_FORMAT, PACKED_SUFFIX, READABLE, READABLE_PREFIX};
use super::narrow::{Narrow, Style};
use super::nils;
use super::shape::{Shape, is_too_deep, reply_digest, written_names};
use super::unwritten;
use crate::base::protocol::{NIL_IN_SOME, NeedsProtocol};
pub(super) use packed::unpack;

/// `()` in MessagePack.
const NIL: u8 = 0xc0;

/// A thread keeps a buffer of up to this many bytes, so that a value takes one exact allocation.
const MAX_SCRATCH: usize = 64 << 10;

const CHANGED: &str = "it would decode to a different value. The usual causes are an untagged enum \
    with an earlier variant that fits the same data, a flattened Option, a field that is \
    serialized but not deserialized, and a text that is built in the order of a HashSet or HashMap";

const UNGATED: &str = "a value such as Some(None) needs protocol version 5, which a direct call of \
    MessagePack::encode cannot check: pass it to a typed handle, or use an enum in its place";

/// The default codec: [MessagePack](https://msgpack.org), with the names of fields and variants.
///
/// It refuses values that are nested more than 1023 levels deep. It encodes `Some(None)`,
/// `Some(())` and the like for a node or a client, but not in a direct call.
///
#[doc = include_str!("refused.md")]
#[derive(Clone, Copy, Debug)]
pub struct MessagePack;

/// Options of one call of a [`Codec`], shared with [`MessagePack`] through a
/// thread-local. They cannot be arguments, because a user's codec may wrap the default one.
///
/// `Call::run` puts the options into `CALL`, and restores the previous ones when its work ends. In
/// between, `MessagePack::encode` may change the cell in two ways, which both last until then:
/// - It turns `Formats::Packed` into `Formats::Compact` for nested calls, and itself goes on with
///   the copy that it has read before.
/// - It sets `has_nil_in_some`, the only field that is a result. `Unchecked::new` reads that inside
///   its `run`.
#[derive(Clone, Copy, Debug)]
struct Call {
    formats: Formats,
    subject: Subject,
    notes: Notes,
    /// Whether a packed value must decode without being unpacked first. The round-trip check sets
    /// it, so that a value is packed only if it decodes in one pass.
    is_strict: bool,
    /// Whether an error in decoding names its place.
    names_path: bool,
    /// Set by the call once it has written format 4.
    has_nil_in_some: bool,
}

/// The kind of value being encoded or decoded, which sets the depth limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// A value that the user's program passes to the codec directly.
    Own,
    /// A new reply, query or answer, or any value from a caller.
    Message,
    /// A command on its way to the log.
    Command,
    /// The state, on its way to a snapshot.
    State,
    /// Bytes in the log or in a snapshot. Refusing them would lose data.
    Stored,
}

impl Subject {
    fn max_depth(self) -> usize {
        match self {
            Self::Own | Self::Message | Self::Command => MAX_DEPTH,
            Self::State => MAX_STATE_DEPTH,
            Self::Stored => MAX_STORED_DEPTH,
        }
    }
}

/// Which formats [`MessagePack`] writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Formats {
    /// Format 1.
    Compact,
    /// Format 1, packed if that is possible.
    Packed,
    /// Format 2.
    Readable,
    /// Format 1, followed by format 2 if that differs. Used when a program calls the codec
    /// directly, where no round-trip check chooses the format. A state machine must ignore the
    /// bytes after the first value, as release 0.2 did, or an old log would replay to another
    /// state.
    Both,
}

thread_local! {
    static CALL: Cell<Call> = const { Cell::new(Call::OWN) };
    /// The depth and digest of the last value encoded. It is how `Unchecked::new` gets them from
    /// `MessagePack::encode`, whose result is only the bytes.
    static SHAPE: Cell<Option<Shape>> = const { Cell::new(None) };
    /// The buffer in which this thread encodes: see `MAX_SCRATCH`.
    static SCRATCH: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

impl Call {
    /// A call by the user's program.
    const OWN: Self = Self {
        formats: Formats::Both,
        subject: Subject::Own,
        notes: Notes::None,
        is_strict: false,
        names_path: false,
        has_nil_in_some: false,
    };

    /// Runs `work` with these options.
    #[inline]
    fn run<R>(self, work: impl FnOnce() -> R) -> R {
        struct Restore(Call);
        impl Drop for Restore {
            #[inline]
            fn drop(&mut self) {
                CALL.set(self.0);
            }
        }
        let _restore = Restore(CALL.replace(self));
        work()
    }

    fn decode<T: DeserializeOwned, C: Codec>(self, bytes: &[u8]) -> Result<T, String> {
        self.run(|| C::decode(bytes)).map_err(explain::without_value)
    }
}

impl Codec for MessagePack {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        let call = CALL.get();
        if call.formats == Formats::Packed {
            // A `Serialize` impl may call the codec itself. The bytes of that inner call become a
            // part of the value, so they must not be packed.
            CALL.set(Call { formats: Formats::Compact, ..call });
        }

        let write: Writer<'_> = &|bytes, style| {
            let mut serializer = Serializer::new(bytes).with_struct_map();
            value.serialize(Narrow { wrapped: &mut serializer, style })
        };

        match Shape::of(value, call.subject.max_depth()) {
            Ok(shape) if shape.has_nil_in_some => encode_with_counts(call, shape, write),
            Ok(shape) => encode_with(call, shape, write),
            Err(reason) => Err(explain::unwalked(
                call.subject,
                reason,
                &|limit| is_too_deep(value, limit),
                write,
            )),
        }
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        let Call { subject, notes, is_strict, .. } = CALL.get();
        let Located { value, depth, style, counts } = locate(bytes, subject)?;
        let mut reader = Deserializer::from_read_ref(value);
        reader.set_max_depth(MAX_STORED_DEPTH);

        match with_stack(depth, || dropped::deserialize(&mut reader, notes, style, counts)) {
            Ok(value) => Ok(value),
            Err(error) => {
                // The type may have changed into one that reads only an array, not a packed list.
                let unpacked = if is_strict { None } else { unpack(bytes) };
                match unpacked {
                    Some(plain) => Self::decode(&plain),
                    None => Err(explain::undecoded(&error, value, &mut reader)),
                }
            }
        }
    }
}

type Written = Result<(), rmp_serde::encode::Error>;
/// Appends a value in a style.
type Writer<'a> = &'a dyn Fn(&mut Vec<u8>, Style) -> Written;

/// As [`encode_with`], in format 4.
#[cold]
fn encode_with_counts(call: Call, shape: Shape, write: Writer<'_>) -> Result<Vec<u8>, String> {
    if call.formats == Formats::Both {
        return Err(UNGATED.to_owned());
    }
    // This starts from the cell and not from `call`, to keep the format for nested calls.
    CALL.set(Call { has_nil_in_some: true, ..CALL.get() });
    encode_with(call, shape, &|bytes, style| {
        let header = nils::header_of(|| write(bytes, style.with(Style::NOTING_NILS)))?;
        bytes.splice(..0, header);
        Ok(())
    })
}

/// Has `write` append a value in the formats of this call.
fn encode_with(call: Call, shape: Shape, write: Writer<'_>) -> Result<Vec<u8>, String> {
    let mut bytes = SCRATCH.try_with(Cell::take).unwrap_or_default();
    bytes.clear();

    let written = with_stack(shape.depth, || {
        // The arms that do not return go on to write format 2 below.
        match call.formats {
            Formats::Packed if shape.can_pack => {
                write(&mut bytes, Style::PACKED)?;
                bytes.extend(PACKED_SUFFIX);
                return Ok(());
            }
            Formats::Both if shape.has_two_forms => write(&mut bytes, Style::COMPACT)?,
            Formats::Compact | Formats::Packed | Formats::Both => {
                return write(&mut bytes, Style::COMPACT);
            }
            Formats::Readable => {}
        }
        bytes.extend(READABLE_PREFIX);
        write(&mut bytes, Style::READABLE)
    });
    SHAPE.set(Some(shape));
    written.map_err(|error| explain::unwritten(call.subject, error.to_string(), &bytes))?;

    if bytes.capacity() > MAX_SCRATCH {
        return Ok(bytes);
    }
    let exact = bytes.to_vec();
    // It fails only on a thread that is ending.
    _ = SCRATCH.try_with(|scratch| scratch.set(bytes));
    Ok(exact)
}

/// The MessagePack that is to be decoded, and how it was written.
struct Located<'a> {
    value: &'a [u8],
    depth: usize,
    style: Style,
    /// For each nil, the number of `Some`s around it. Empty unless the value has format 4.
    counts: &'a [u8],
}

/// Finds the value among the prefixes and suffixes of the formats, and checks its depth.
fn locate(bytes: &[u8], subject: Subject) -> Result<Located<'_>, String> {
    if depth::is_plainly_shallow(bytes) {
        return Ok(Located {
            value: bytes,
            depth: depth::SHALLOW,
            style: Style::COMPACT,
            counts: &[],
        });
    }

    // Format 4 has a header before any other format.
    let (counts, body) = nils::split(bytes);

    // The body is a value in format 2 alone, or a value in format 1 and then `rest`: nothing, the
    // suffix of a packed value, or the same value in format 2.
    let limit = subject.max_depth();
    let (depth, rest) = match body {
        [LATER_FORMAT, format, ..] if *format != READABLE => {
            return Err(format!(
                "the data is damaged or encoded in format {format}: this release of raftline reads \
                 only formats 1, 2 and 4"
            ));
        }
        // There is no value in format 1 to skip. The depth of format 2 is measured below.
        [LATER_FORMAT, ..] => (0, body),
        _ => depth::of_bytes(body, limit)?,
    };

    // Behind format 1, format 2 counts only in a direct call: see `Formats::Both`.
    let has_compact = rest.len() < body.len();
    let reads_readable = !has_compact || subject == Subject::Own;
    let (value, depth, style) = match rest {
        [LATER_FORMAT, READABLE, readable @ ..] if reads_readable => {
            (readable, depth::of_bytes(readable, limit)?.0, Style::READABLE)
        }
        _ if rest.starts_with(&PACKED_SUFFIX) => (body, depth, Style::PACKED),
        _ => (body, depth, Style::COMPACT),
    };
    Ok(Located { value, depth, style, counts })
}

/// Decodes bytes from the log, from a snapshot or from a reply, which an earlier release may have
/// written.
pub(super) fn decode_stored<T: DeserializeOwned, C: Codec>(bytes: &[u8]) -> Result<T, String> {
    decode_as::<T, C>(Subject::Stored, bytes)
}

/// Like [`decode_stored`], and also returns the fields that `T` does not know. There are none
/// unless `C` is or calls the default codec.
pub(super) fn decode_noting<T: DeserializeOwned, C: Codec>(
    bytes: &[u8],
) -> Result<(T, dropped::Fields), String> {
    let call = Call { subject: Subject::Stored, notes: Notes::Dropped, ..Call::OWN };
    let (value, fields) = dropped::Fields::collect(|| call.decode::<T, C>(bytes));
    Ok((value?, fields))
}

pub(super) fn decode_as<T: DeserializeOwned, C: Codec>(
    subject: Subject,
    bytes: &[u8],
) -> Result<T, String> {
    Call { subject, ..Call::OWN }.decode::<T, C>(bytes)
}

/// A value encoded in each candidate format. The round-trip check needs only this, not the value,
/// so it can run on another thread.
pub(super) struct Unchecked {
    subject: Subject,
    compact: Vec<u8>,
    is_packed: bool,
    pub(super) has_nil_in_some: bool,
    readable: Option<Vec<u8>>,
    /// The shape of the original value. `None` for other codecs, which need not preserve a value
    /// exactly.
    shape: Option<Shape>,
}

/// An encoding that has passed the round-trip check.
pub(super) struct Checked {
    pub(super) bytes: Vec<u8>,
    pub(super) is_packed: bool,
}

/// Checks that the bytes of a candidate format decode to the original value. The flag asks for the
/// path of the value at fault in the error, which only the last candidate needs.
type Check<'a> = &'a dyn Fn(&[u8], bool) -> Result<(), String>;

impl Unchecked {
    /// # Errors
    /// If the codec fails.
    pub(super) fn new<T: Serialize, C: Codec>(subject: Subject, value: &T) -> Result<Self, String> {
        let mut has_nil_in_some = false;
        let mut encode = |formats| {
            Call { formats, subject, ..Call::OWN }.run(|| {
                let encoded = C::encode(value);
                has_nil_in_some |= CALL.get().has_nil_in_some;
                encoded
            })
        };

        let is_default = TypeId::of::<C>() == TypeId::of::<MessagePack>();
        let packs = is_default && matches!(subject, Subject::Command | Subject::State);
        SHAPE.set(None);
        let compact = encode(if packs { Formats::Packed } else { Formats::Compact })?;
        let shape = SHAPE.get();

        let has_two_forms = shape.is_some_and(|shape| shape.has_two_forms);
        let readable = has_two_forms.then(|| encode(Formats::Readable)).transpose()?;

        let is_packed = packs && shape.is_some_and(|shape| shape.can_pack);
        let shape = shape.filter(|_| is_default);
        Ok(Self { is_packed, has_nil_in_some, subject, compact, readable, shape })
    }

    /// The size in the first format, in bytes.
    pub(super) fn size(&self) -> u64 {
        self.compact.len() as u64
    }

    /// The fields that `T` writes but does not read, such as the tag of a struct.
    pub(super) fn unread_fields<T: DeserializeOwned, C: Codec>(&self) -> Option<dropped::Fields> {
        let mut formats = [Some(&self.compact), self.readable.as_ref()].into_iter().flatten();
        formats.find_map(|bytes| Some(decode_noting::<T, C>(bytes).ok()?.1))
    }

    /// Chooses the oldest format that preserves the value.
    ///
    /// # Errors
    /// If neither format preserves the value.
    pub(super) fn check<T: Serialize + DeserializeOwned, C: Codec>(
        self,
    ) -> Result<Checked, String> {
        let subject = self.subject;
        let shape = self.shape;
        self.choose(&|bytes, names_path| {
            let notes = if subject == Subject::State { Notes::Structs } else { Notes::None };
            let call = Call { subject, notes, is_strict: true, names_path, ..Call::OWN };
            let decode = || call.decode::<T, C>(bytes);
            let (back, structs) = if notes == Notes::Structs {
                unwritten::collect(decode)
            } else {
                (decode(), Vec::new())
            };
            let back =
                back.map_err(|reason| format!("its encoding cannot be decoded again ({reason})"))?;
            match shape {
                Some(shape) if !Shape::of(&back, subject.max_depth())?.matches(shape) => {
                    Err(explain::changed(call, bytes, &|| C::encode(&back)))
                }
                _ if structs.is_empty() => Ok(()),
                _ => {
                    let written = || written_names(&back);
                    unwritten::check(type_name::<T>(), structs, &written, &|| drop(decode()))
                }
            }
        })
    }

    /// Like [`Unchecked::choose_style`], and drops the header of format 4 if the value decodes
    /// correctly only without it.
    fn choose(self, check: Check<'_>) -> Result<Checked, String> {
        if !self.has_nil_in_some {
            return self.choose_style(check);
        }

        // A `deserialize_with` may supply the outer `Some` itself, as in serde's idiom for an
        // `Option<Option<T>>`. The header would then add one `Some` too many.
        let header_to_drop = Cell::new(0);
        let mut checked = self.choose_style(&|bytes, names_path| {
            let Err(reason) = check(bytes, names_path) else { return Ok(()) };
            let (_, bare) = nils::split(bytes);
            check(bare, false).map_err(|_| reason)?;
            header_to_drop.set(bytes.len() - bare.len());
            Ok(())
        })?;
        checked.bytes.drain(..header_to_drop.get());
        Ok(checked)
    }

    /// Returns the first candidate that passes `check`: the packed, the compact or the readable one.
    fn choose_style(self, check: Check<'_>) -> Result<Checked, String> {
        let is_state = self.subject == Subject::State;
        // `explain` names the path of the value at fault only for a state, and only the error of
        // the last candidate is returned.
        let is_last_candidate = !self.is_packed && self.readable.is_none();
        let Err(reason) = check(&self.compact, is_state && is_last_candidate) else {
            return Ok(Checked { bytes: self.compact, is_packed: self.is_packed });
        };

        if let Some(compact) = self.is_packed.then(|| unpack(&self.compact)).flatten() {
            drop(self.compact);
            return Self { compact, is_packed: false, ..self }.choose_style(check);
        }

        let bytes = self.readable.ok_or(reason)?;
        check(&bytes, is_state).map(|()| Checked { bytes, is_packed: false })
    }
}

/// Encodes a value without packing, and checks that it survives a round trip.
#[cfg(any(test, feature = "testing"))]
pub(super) fn encode_checked<T: Serialize + DeserializeOwned, C: Codec>(
    value: &T,
) -> Result<Checked, String> {
    Unchecked::new::<T, C>(Subject::Message, value)?.check::<T, C>()
}

/// Encodes a reply. Returns the bytes or the error, and the digest of the reply, which depends
/// neither on the codec nor on its success.
///
/// Most replies get no round-trip check: every replica encodes every reply, and a failed check
/// could not undo the command anyway. The check runs only where it has to choose the bytes:
/// - For a reply in format 4, it decides whether the header stays. If it fails, its error is
///   returned in place of the reply.
/// - For any other reply with a compact and a readable form, it picks one. If it fails, the compact
///   form is returned.
///
/// `protocol` is the version of the entry. Snapshots hold the replies to commands with keys, so
/// below version 5 a reply in format 4 fails, as it did when the entry was first applied.
pub(super) fn encode_reply<T: Serialize + DeserializeOwned, C: Codec>(
    reply: &T,
    protocol: u32,
) -> (Result<Vec<u8>, String>, u64) {
    // A common reply, whose bytes are known. The compiler decides this condition.
    if type_name::<T>() == type_name::<()>() && TypeId::of::<C>() == TypeId::of::<MessagePack>() {
        return (Ok(vec![NIL]), reply_digest(reply));
    }

    let encoded = match Unchecked::new::<T, C>(Subject::Message, reply) {
        Ok(encoded) => encoded,
        Err(reason) => return (Err(reason), reply_digest(reply)),
    };
    let digest = encoded.shape.map_or_else(|| reply_digest(reply), |shape| shape.digest);

    if encoded.has_nil_in_some && protocol < NIL_IN_SOME {
        let what = "a value such as Some(None)".to_owned();
        let error = NeedsProtocol { what, needed: NIL_IN_SOME, used: protocol };
        return (Err(error.to_string()), digest);
    }
    if encoded.has_nil_in_some {
        return (encoded.check::<T, C>().map(|checked| checked.bytes), digest);
    }

    if encoded.readable.is_none() {
        return (Ok(encoded.compact), digest);
    }

    // If neither of two formats passes the check, the reply keeps the compact one.
    let compact = encoded.compact.clone();
    (Ok(encoded.check::<T, C>().map_or(compact, |checked| checked.bytes)), digest)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
