//! Decides which values a state stores, and which a `Serialize` impl builds while it runs.
//!
//! The order of a stored `Vec` is a part of the state. The order of a `Vec` that was just collected
//! from a `HashMap` differs between equal replicas. serde passes both in the same way, so the walk
//! looks at type names and addresses. The state itself is stored, and so are:
//! - a field of a stored value, unless it lies in the stack frames of the walk, as a temporary does;
//! - the items of a stored collection that iterates over itself and yields references;
//! - everything in a stored value of serde_json, which builds nothing while it serializes.
//!
//! serde writes a struct with a flattened field as a map of unknown length whose keys are `str`s.
//! Such an entry is judged as a field.
//!
//! A cached list, or one behind a temporary `Box`, that a hand-written `Serialize` passes as a field
//! cannot be told from a stored one, so its order counts. `docs/internals/encoding.md` has the remedy.
//!
//! The *walk* is the serializer in `shape` that computes the digest of a state. It also *paces*
//! itself: it reports the bytes that it has visited to a callback, which may sleep to limit the
//! rate.
//!
//! Invariants:
//! - Any other value in doubt is not stored. The digest then ignores its order, which can hide a
//!   difference but never invent one, and reports that it is partial.
//! - The decision depends only on the program's types and code. It never depends on capacities or
//!   on where a value was allocated, which differ after a restore.

use std::any::type_name;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, LinkedList, VecDeque};
use std::hint::black_box;
use std::io;
use std::path::PathBuf;
use std::ptr;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;

use crate::store::cursor::Cursor;
use crate::store::token::Token;
use crate::types::digest::StateFormat;

/// Each value counts as this many bytes against the rate limit, besides its text.
const VALUE_BYTES: usize = 4;
/// The walk checks the rate limit after this many bytes.
const PIECE: usize = 64 << 10;

// Type names may change with the compiler, so they are taken from it.
static POINTERS: LazyLock<[&str; 3]> =
    LazyLock::new(|| [prefix::<Box<()>>(), prefix::<Arc<()>>(), prefix::<Rc<()>>()]);
static LISTS: LazyLock<[&str; 4]> = LazyLock::new(|| {
    [prefix::<Vec<()>>(), prefix::<VecDeque<()>>(), prefix::<LinkedList<()>>(), "["]
});
static UNORDERED: LazyLock<[&str; 5]> = LazyLock::new(|| {
    [
        prefix::<HashMap<(), ()>>(),
        prefix::<BTreeMap<(), ()>>(),
        prefix::<HashSet<()>>(),
        prefix::<BTreeSet<()>>(),
        prefix::<BinaryHeap<()>>(),
    ]
});
/// How the names of `Value` and `Map` begin. No general rule can replace this: their calls are the
/// same as those of a type that builds its text or its lists from a `HashSet`.
const JSON: &str = "serde_json::";

/// What the walk knows about where a value comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It may have been built during serialization.
    Unknown,
    /// It is a part of the state.
    Stored,
    /// It is the key of an entry that is judged as a field.
    FieldName,
}

impl Origin {
    pub(super) fn stored_if(is_stored: bool) -> Self {
        if is_stored { Self::Stored } else { Self::Unknown }
    }
}

/// The name of a generic type, up to and including its `<`.
fn prefix<T>() -> &'static str {
    type_name::<T>().split_inclusive('<').next().unwrap_or(type_name::<T>())
}

/// The name of the type behind any references and smart pointers, without closing brackets.
fn pointee(name: &str) -> &str {
    let name = name.trim_start_matches('&');
    match POINTERS.iter().find_map(|pointer| name.strip_prefix(pointer)) {
        Some(rest) => pointee(rest),
        None => name.trim_end_matches('>'),
    }
}

/// Whether the type with this name is, or points to, a sequence whose order the program chooses.
pub(super) fn is_list(name: &str) -> bool {
    let name = pointee(name);
    LISTS.iter().any(|list| name.starts_with(list))
}

/// Whether the type with this name is, or points to, a collection whose order has no meaning.
pub(super) fn is_unordered(name: &str) -> bool {
    let name = pointee(name);
    UNORDERED.iter().any(|collection| name.starts_with(collection))
}

/// Whether the type with this name is, or points to, text or bytes that serialize as they are.
pub(super) fn is_text(name: &str) -> bool {
    [type_name::<String>(), type_name::<str>(), type_name::<Bytes>(), type_name::<PathBuf>()]
        .contains(&pointee(name))
}

pub(super) fn is_reference<T>() -> bool {
    type_name::<T>().starts_with('&')
}

/// Whether the type with this name is one of this library's that serialize as a fixed text.
fn is_own_text(name: &str) -> bool {
    [type_name::<Token>(), type_name::<Cursor>()].contains(&pointee(name))
}

/// Whether a key can be the name of a field. The answer does not depend on the order of the bytes.
fn is_name(key: &[u8]) -> bool {
    key.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'))
}

/// The position and the pace of a walk through a state.
pub(super) struct StateWalk<'a> {
    /// An address on the current stack, from before the frames that serialize the current value.
    mark: Cell<usize>,
    /// The type name of the value that was entered last.
    current: Cell<&'static str>,
    /// The bytes since the last call of `throttle`.
    unpaced: Cell<usize>,
    throttle: &'a dyn Fn(usize) -> io::Result<()>,
    /// Whether the walk has ignored an order that may be a part of the state.
    pub(super) is_partial: Cell<bool>,
    pub(super) format: StateFormat,
}

impl<'a> StateWalk<'a> {
    pub(super) fn new(format: StateFormat, throttle: &'a dyn Fn(usize) -> io::Result<()>) -> Self {
        Self {
            mark: Cell::new(0),
            current: Cell::new(""),
            unpaced: Cell::new(0),
            throttle,
            is_partial: Cell::new(false),
            format,
        }
    }

    /// Runs `walk` in frames of its own. Call it at the start, and on each new stack.
    #[inline(never)]
    pub(super) fn mark_stack<R>(&self, walk: impl FnOnce() -> R) -> R {
        #[inline(never)]
        fn in_new_frame<R>(walk: impl FnOnce() -> R) -> R {
            walk()
        }
        let local = 0_u8;
        let outer = self.mark.replace(address(black_box(&local)));
        let result = in_new_frame(walk);
        self.mark.set(outer);
        result
    }

    /// Notes that a value of the type with this name is serialized next.
    #[inline]
    pub(super) fn enter(&self, name: &'static str) -> io::Result<()> {
        self.current.set(name);
        self.account(VALUE_BYTES)
    }

    /// Counts bytes against the rate limit. It may block.
    #[inline]
    pub(super) fn account(&self, bytes: usize) -> io::Result<()> {
        self.unpaced.set(self.unpaced.get() + bytes);
        if self.unpaced.get() < PIECE { Ok(()) } else { (self.throttle)(self.unpaced.take()) }
    }

    /// Whether a field of a stored value is stored too.
    pub(super) fn stores<T: ?Sized>(&self, field: &T) -> bool {
        // A slice or a `str` lies on the heap even if its owner is a temporary, and the address of
        // an empty value means nothing. A reference to a slice or a `str` is wider than a `usize`.
        let is_sized = size_of::<&T>() == size_of::<usize>();
        is_sized && size_of_val(field) > 0 && !self.is_on_stack(address(field))
    }

    /// Whether this address lies between the mark and the current frame, in the frames of the walk.
    #[inline(never)]
    fn is_on_stack(&self, field: usize) -> bool {
        let local = 0_u8;
        let here = address(black_box(&local));
        let mark = self.mark.get();
        // `min` and `max` make this independent of the direction in which the stack grows.
        (here.min(mark)..here.max(mark)).contains(&field)
    }

    /// Whether the type with this name refers to the type of the current value.
    pub(super) fn is_current(&self, name: &str) -> bool {
        pointee(name) == pointee(self.current.get())
    }

    pub(super) fn is_at_json(&self) -> bool {
        pointee(self.current.get()).starts_with(JSON)
    }

    /// Whether the order counts in `text`, which the current value has written.
    pub(super) fn is_ordered_text(&self, origin: Origin, text: &[u8]) -> bool {
        let current = self.current.get();
        match origin {
            Origin::Unknown => false,
            Origin::Stored => is_text(current) || self.is_at_json() || is_own_text(current),
            Origin::FieldName => is_name(text),
        }
    }
}

fn address<T: ?Sized>(value: &T) -> usize {
    ptr::from_ref(value).addr()
}
