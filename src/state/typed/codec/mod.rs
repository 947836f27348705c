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
use super::shape::{Naming, Shape, is_too_deep, reply_digest, written_names};
use super::unwritten;
use crate::base::protocol::{NIL_IN_SOME, NIL_UNITS, NeedsProtocol, PACKED_REPLIES};
use explain::CHANGED;
pub(crate) use packed::unpack;

/// `()` in MessagePack.
const NIL: u8 = 0xc0;

/// A thread keeps a buffer of up to this many bytes, so that a value takes one exact allocation.
const MAX_SCRATCH: usize = 64 << 10;

/// The error of a deeper state has no path, because writing it may overflow the largest stack.
const MAX_TRACED_DEPTH: usize = 4 * MAX_STATE_DEPTH;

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
/// `Call::run` puts the options into `CALL`, and restores the previous ones when its work ends.
/// `has_nil_in_some` is the only field that is a result. `Call::encode` reads it inside its `run`.
#[derive(Clone, Copy, Debug)]
struct Call {
    formats: Formats,
    subject: Subject,
    notes: Notes,
    /// Whether an encoding notes its fields for `fields::layout`.
    notes_fields: bool,
    /// Whether a packed value must decode without being unpacked first. The round-trip check sets
    /// it, so that a value is packed only if it decodes in one pass.
    is_strict: bool,
    /// Whether an error in decoding names its place.
    names_path: bool,
    /// Whether format 4 has a nil for each unit struct: see `nils`.
    has_nil_units: bool,
    /// Set by the call once it has written format 4.
    has_nil_in_some: bool,
}

/// The kind of value being encoded or decoded, which sets the depth limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// A value that the user's program passes to the codec directly.
    Own,
    /// Any value from a caller, or a new one whose bytes must be those of earlier releases.
    Message,
    /// Any other new command, reply, query, answer or event. Its long lists of bytes are packed.
    Packable,
    /// The state, on its way to a snapshot.
    State,
    /// Bytes in the log or in a snapshot. Refusing them would lose data.
    Stored,
}

impl Subject {
    fn max_depth(self) -> usize {
        match self {
            Self::Own | Self::Message | Self::Packable => MAX_DEPTH,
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
    /// The depth and digest of the last value encoded. It is how `Call::encode` gets them through a
    /// codec that wraps the default one, whose result is only the bytes.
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
        notes_fields: false,
        is_strict: false,
        names_path: false,
        has_nil_units: false,
        has_nil_in_some: false,
    };

    /// Runs `work` with these options.
    #[inline(always)]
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

    /// As [`Call::decode`], for bytes that were just written. If they have no prefix or suffix,
    /// their `shape` saves the time to measure their depth.
    fn decode_own<T: DeserializeOwned, C: Codec>(
        self,
        bytes: &[u8],
        shape: Option<Shape>,
    ) -> Result<T, String> {
        let is_bare = !bytes.starts_with(&[LATER_FORMAT]) && !bytes.ends_with(&PACKED_SUFFIX);
        match shape {
            Some(Shape { depth, .. }) if is_bare && is_default::<C>() => {
                let located = Located { value: bytes, depth, style: Style::COMPACT, counts: &[] };
                self.run(|| read(bytes, located)).map_err(explain::without_value)
            }
            Some(_) | None => self.decode::<T, C>(bytes),
        }
    }

    /// Encodes a value in the formats of this call. `known` is its shape, if it was walked before.
    #[inline]
    fn encode<T: Serialize, C: Codec>(
        self,
        value: &T,
        known: Option<Shape>,
    ) -> Result<Encoding, String> {
        // A `Serialize` impl may call the codec itself. The bytes of that inner call become a part
        // of the value, so they must not be packed. Nor may those for a codec that wraps this one.
        // The fields of an inner call are no entries of the value.
        let formats = if self.formats == Formats::Packed { Formats::Compact } else { self.formats };
        Self { formats, notes_fields: false, ..self }.run(|| {
            let (bytes, shape) = if is_default::<C>() {
                let (bytes, shape) = self.write(value, known)?;
                (bytes, Some(shape))
            } else {
                SHAPE.set(None);
                (C::encode(value)?, SHAPE.get())
            };
            Ok(Encoding { bytes, shape, has_nil_in_some: CALL.get().has_nil_in_some })
        })
    }

    /// As [`Call::encode`], with the default codec.
    fn write<T: Serialize>(
        self,
        value: &T,
        known: Option<Shape>,
    ) -> Result<(Vec<u8>, Shape), String> {
        let write: Writer<'_> = &|bytes, style| {
            let style = if self.notes_fields { style.with(Style::NOTING_FIELDS) } else { style };
            style.note(|notes| notes.begin(type_name::<T>()));
            let mut serializer = Serializer::new(bytes).with_struct_map();
            value.serialize(Narrow { wrapped: &mut serializer, style })
        };

        let shape = match known {
            Some(shape) => shape,
            None => Shape::of(value, self.subject.max_depth()).map_err(|reason| {
                trace_refusal(self.subject, reason, &|limit| is_too_deep(value, limit), write)
            })?,
        };
        let bytes = if shape.has_nil_in_some {
            encode_with_counts(self, shape, write)
        } else {
            encode_with(self, shape, write)
        };
        Ok((bytes?, shape))
    }
}

/// A value in one format.
struct Encoding {
    bytes: Vec<u8>,
    /// None if the default codec had no part in it.
    shape: Option<Shape>,
    /// Whether the value, or one that its `Serialize` has encoded, has format 4.
    has_nil_in_some: bool,
}

/// The compiler decides this condition.
#[inline]
fn is_default<C: Codec>() -> bool {
    TypeId::of::<C>() == TypeId::of::<MessagePack>()
}

impl Codec for MessagePack {
    fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, String> {
        let (bytes, shape) = CALL.get().write(value, None)?;
        SHAPE.set(Some(shape));
        Ok(bytes)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
        read(bytes, locate(bytes, CALL.get().subject)?)
    }
}

/// Decodes the value that was located in these bytes.
fn read<T: DeserializeOwned>(bytes: &[u8], located: Located<'_>) -> Result<T, String> {
    let Call { notes, is_strict, names_path, .. } = CALL.get();
    let Located { value, depth, style, counts } = located;
    let mut reader = Deserializer::from_read_ref(value);
    reader.set_max_depth(MAX_STORED_DEPTH);

    match with_stack(depth, || dropped::deserialize((&mut reader, value), notes, style, counts)) {
        Ok(value) => Ok(value),
        Err(error) => {
            // The type may have changed into one that reads only an array, not a packed list.
            let unpacked = if is_strict { None } else { unpack(bytes) };
            match unpacked {
                Some(plain) => MessagePack::decode(&plain),
                None if names_path => Err(explain::undecoded(&error, value, &mut reader)),
                None => Err(error.to_string()),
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
        let style = if call.has_nil_units { style.with(Style::NIL_UNITS) } else { style };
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
    written.map_err(|error| match call.subject {
        Subject::State => explain::unwritten(&error, without_prefixes(&bytes)),
        Subject::Own | Subject::Message | Subject::Packable | Subject::Stored => error.to_string(),
    })?;

    if bytes.capacity() > MAX_SCRATCH {
        return Ok(bytes);
    }
    let exact = bytes.to_vec();
    // It fails only on a thread that is ending.
    _ = SCRATCH.try_with(|scratch| scratch.set(bytes));
    Ok(exact)
}

/// The error for a value that `Shape::of` has refused, because it is too deep or fails to
/// serialize. A state is written anyway, because the bytes show where the fault is.
#[cold]
fn trace_refusal(
    subject: Subject,
    reason: String,
    is_too_deep: &dyn Fn(usize) -> bool,
    write: Writer<'_>,
) -> String {
    if subject != Subject::State || is_too_deep(MAX_TRACED_DEPTH) {
        return reason;
    }

    // Only the bytes matter, which end at the fault. `reason` already describes the error.
    let mut bytes = Vec::new();
    _ = with_stack(MAX_TRACED_DEPTH, || write(&mut bytes, Style::PACKED));
    explain::unwritten(&reason, &bytes)
}

/// The MessagePack after the prefixes of formats 4 and 2.
fn without_prefixes(bytes: &[u8]) -> &[u8] {
    let (_, value) = nils::split(bytes);
    value.strip_prefix(&READABLE_PREFIX).unwrap_or(value)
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
    /// The options with which `compact` was written.
    call: Call,
    compact: Vec<u8>,
    is_packed: bool,
    pub(super) has_nil_in_some: bool,
    readable: Option<Vec<u8>>,
    /// The same candidates with a nil for each unit struct, if the value has one and needs format 4.
    with_nil_units: Option<Box<Self>>,
    /// The shape of the original value. `None` for other codecs, which need not preserve a value
    /// exactly.
    shape: Option<Shape>,
}

/// An encoding that has passed the round-trip check.
pub(super) struct Checked {
    pub(super) bytes: Vec<u8>,
    pub(super) is_packed: bool,
}

/// Checks that the bytes of a candidate format decode to the original value. It also gets the
/// options with which they were written, and whether the error is to name a path.
type Check<'a> = &'a dyn Fn(&[u8], Call) -> Result<(), String>;

impl Unchecked {
    /// # Errors
    /// If the codec fails.
    pub(super) fn new<T: Serialize, C: Codec>(subject: Subject, value: &T) -> Result<Self, String> {
        Self::noting::<T, C>(subject, value, false)
    }

    /// As [`Unchecked::new`], with the option [`Call::notes_fields`].
    fn noting<T: Serialize, C: Codec>(
        subject: Subject,
        value: &T,
        notes_fields: bool,
    ) -> Result<Self, String> {
        let packs = is_default::<C>() && matches!(subject, Subject::Packable | Subject::State);
        let formats = if packs { Formats::Packed } else { Formats::Compact };
        Self::written::<T, C>(Call { formats, subject, notes_fields, ..Call::OWN }, value, None)
    }

    /// As [`Unchecked::new`], for a reply whose shape may be bare. That saves a second walk, unless
    /// the reply needs the check of a round trip.
    fn of_reply<T: Serialize, C: Codec>(
        subject: Subject,
        reply: &T,
        shape: Option<Shape>,
    ) -> Result<Self, String> {
        if shape.is_some_and(|shape| !shape.has_two_forms && !shape.has_nil_in_some) {
            let packs = subject == Subject::Packable;
            let formats = if packs { Formats::Packed } else { Formats::Compact };
            let written =
                Self::written::<T, C>(Call { formats, subject, ..Call::OWN }, reply, shape)?;
            // A `Serialize` that calls the codec itself can also bring a nil in a `Some`.
            if !written.has_nil_in_some {
                return Ok(written);
            }
        }
        Self::new::<T, C>(subject, reply)
    }

    /// Writes the value as `call` says, and then its other candidates.
    #[inline(always)]
    fn written<T: Serialize, C: Codec>(
        call: Call,
        value: &T,
        known: Option<Shape>,
    ) -> Result<Self, String> {
        let Encoding { bytes, shape, has_nil_in_some } = call.encode::<T, C>(value, known)?;
        let first = Self {
            call,
            compact: bytes,
            is_packed: call.formats == Formats::Packed && shape.is_some_and(|s| s.can_pack),
            has_nil_in_some,
            readable: None,
            with_nil_units: None,
            shape: shape.filter(|_| is_default::<C>()),
        };
        match shape {
            Some(shape) if shape.has_two_forms || has_nil_in_some => {
                first.with_others::<T, C>(value, shape)
            }
            Some(_) | None => Ok(first),
        }
    }

    /// Adds the other candidates, which most values do not have.
    #[inline(never)]
    fn with_others<T: Serialize, C: Codec>(
        mut self,
        value: &T,
        shape: Shape,
    ) -> Result<Self, String> {
        if shape.has_two_forms {
            let call = Call { formats: Formats::Readable, ..self.call };
            let readable = call.encode::<T, C>(value, Some(shape))?;
            self.has_nil_in_some |= readable.has_nil_in_some;
            self.readable = Some(readable.bytes);
        }
        if self.has_nil_in_some && shape.has_unit_struct && !self.call.has_nil_units {
            let call = Call { has_nil_units: true, ..self.call };
            self.with_nil_units = Some(Box::new(Self::written::<T, C>(call, value, Some(shape))?));
        }
        Ok(self)
    }

    /// The bytes in the first format.
    pub(super) fn first(&self) -> &[u8] {
        &self.compact
    }

    /// The fields that `T` writes but does not read, such as the tag of a struct.
    pub(super) fn unread_fields<T: DeserializeOwned, C: Codec>(&self) -> Option<dropped::Fields> {
        let mut formats = [Some(&self.compact), self.readable.as_ref()].into_iter().flatten();
        let found = formats.find_map(|bytes| Some(decode_noting::<T, C>(bytes).ok()?.1));
        found.or_else(|| self.with_nil_units.as_ref()?.unread_fields::<T, C>())
    }

    /// Chooses the oldest format that preserves the value.
    ///
    /// # Errors
    /// If neither format preserves the value.
    pub(super) fn check<T: Serialize + DeserializeOwned, C: Codec>(
        self,
    ) -> Result<Checked, String> {
        let notes = if self.call.subject == Subject::State { Notes::Structs } else { Notes::None };
        self.check_noting::<T, C>(notes)
    }

    /// As [`Unchecked::check`]. Its decodings take these notes.
    fn check_noting<T: Serialize + DeserializeOwned, C: Codec>(
        self,
        notes: Notes,
    ) -> Result<Checked, String> {
        let subject = self.call.subject;
        let shape = self.shape;
        self.choose(&|bytes, written @ Call { names_path, .. }| {
            let call = Call { subject, notes, is_strict: true, names_path, ..Call::OWN };
            let decode = || call.decode_own::<T, C>(bytes, shape);
            let (back, structs) = if notes == Notes::Structs {
                unwritten::collect(decode)
            } else {
                (decode(), Vec::new())
            };
            let back =
                back.map_err(|reason| format!("its encoding cannot be decoded again ({reason})"))?;
            match shape {
                Some(shape) if !Shape::of(&back, subject.max_depth())?.matches(shape) => {
                    match names_path.then(|| written.encode::<T, C>(&back, None)) {
                        Some(Ok(again)) => Err(explain::changed(
                            without_prefixes(bytes),
                            without_prefixes(&again.bytes),
                        )),
                        Some(Err(_)) | None => Err(CHANGED.to_owned()),
                    }
                }
                _ if structs.is_empty() => Ok(()),
                _ => {
                    let written = || written_names(&back);
                    unwritten::check(type_name::<T>(), structs, &written, &|| drop(decode()))
                }
            }
        })
    }

    /// Like [`Unchecked::choose_header`], and also chooses how unit structs are written.
    fn choose(mut self, check: Check<'_>) -> Result<Checked, String> {
        if !self.has_nil_in_some {
            return self.choose_style(check);
        }
        let Some(nil) = self.with_nil_units.take() else { return self.choose_header(check) };

        // The old bytes come first, because those of a retry may be compared, and so may the size of
        // a state.
        self.choose_header(check).or_else(|_| nil.choose_header(check))
    }

    /// Like [`Unchecked::choose_style`], and drops the header of format 4 if the value decodes
    /// correctly only without it.
    fn choose_header(self, check: Check<'_>) -> Result<Checked, String> {
        // A `deserialize_with` may supply the outer `Some` itself, as in serde's idiom for an
        // `Option<Option<T>>`. The header would then add one `Some` too many.
        let header_to_drop = Cell::new(0);
        let mut checked = self.choose_style(&|bytes, written| {
            let Err(reason) = check(bytes, written) else { return Ok(()) };
            let (_, bare) = nils::split(bytes);
            check(bare, Call { names_path: false, ..written }).map_err(|_| reason)?;
            header_to_drop.set(bytes.len() - bare.len());
            Ok(())
        })?;
        checked.bytes.drain(..header_to_drop.get());
        Ok(checked)
    }

    /// Returns the first candidate that passes `check`: the packed, the compact or the readable one.
    fn choose_style(self, check: Check<'_>) -> Result<Checked, String> {
        let is_state = self.call.subject == Subject::State;
        let written = |formats, names_path| Call { formats, names_path, ..self.call };
        // Only the error for a state names the path of the value at fault, and only the error of
        // the last candidate is returned.
        let is_last_candidate = !self.is_packed && self.readable.is_none();
        let Err(reason) =
            check(&self.compact, written(Formats::Compact, is_state && is_last_candidate))
        else {
            return Ok(Checked { bytes: self.compact, is_packed: self.is_packed });
        };

        if let Some(compact) = self.is_packed.then(|| unpack(&self.compact)).flatten() {
            drop(self.compact);
            return Self { compact, is_packed: false, ..self }.choose_style(check);
        }

        let bytes = self.readable.ok_or(reason)?;
        check(&bytes, written(Formats::Readable, is_state))
            .map(|()| Checked { bytes, is_packed: false })
    }
}

/// Encodes a value without packing, and checks that it survives a round trip.
#[cfg(test)]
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
/// A packed reply needs no check, because a reader that cannot take it as it is unpacks it.
///
/// `protocol` is the version of the entry. Snapshots hold the replies to commands with keys, so
/// an old entry gets the bytes or the error that it got when it was first applied.
pub(super) fn encode_reply<T: Serialize + DeserializeOwned, C: Codec>(
    reply: &T,
    protocol: u32,
) -> (Result<Vec<u8>, String>, u64) {
    let naming = Naming::of(protocol);
    // A common reply, whose bytes are known. The compiler decides this condition.
    if type_name::<T>() == type_name::<()>() && is_default::<C>() {
        return (Ok(vec![NIL]), reply_digest(reply, naming));
    }

    let subject = if protocol >= PACKED_REPLIES { Subject::Packable } else { Subject::Message };
    let walk = || Shape::with(naming, reply, subject.max_depth()).ok();
    let shape = if is_default::<C>() { walk() } else { None };
    let digest = shape.map_or_else(|| reply_digest(reply, naming), |shape| shape.digest);
    let mut encoded = match Unchecked::of_reply::<T, C>(subject, reply, shape) {
        Ok(encoded) => encoded,
        Err(reason) => return (Err(reason), digest),
    };

    if encoded.has_nil_in_some && protocol < NIL_IN_SOME {
        let what = "a value such as Some(None)".to_owned();
        let error = NeedsProtocol { what, needed: NIL_IN_SOME, used: protocol };
        return (Err(error.to_string()), digest);
    }
    if encoded.has_nil_in_some {
        encoded.with_nil_units.take_if(|_| protocol < NIL_UNITS);
        return (encoded.check::<T, C>().map(|checked| checked.bytes), digest);
    }

    if encoded.readable.is_none() {
        return (Ok(encoded.compact), digest);
    }

    // If neither of two formats passes the check, the reply keeps the compact one.
    let call = encoded.call;
    let shape = encoded.shape;
    let chosen = encoded.check::<T, C>().map(|checked| checked.bytes);
    (chosen.or_else(|_| Ok(call.encode::<T, C>(reply, shape)?.bytes)), digest)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
