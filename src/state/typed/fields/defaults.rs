//! Tells an older program which fields of a command or a query have their default.
//!
//! A reader cannot know the default of a field that it does not know. It takes a *blank* value for
//! the default: nil, zero, false or empty. Where that is wrong, as for `Some(0)` or a default that
//! is a variant, the writer lists the true default in a suffix. Most values need none. Releases
//! before 0.9 ignore the suffix.
//!
//! The suffix is [`MARK`], the pairs of a name and a default in MessagePack, and `MARK` again.
//!
//! A thread learns the default of each field once, by decoding the value without that field. It
//! identifies a field by a *place*: a hash of the type, and of the fields around and before it.

use std::cell::Cell;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use super::Repeat;
use super::entries::{Child, Entry, Value, is_blank};
use crate::state::typed::depth::{self, MAX_STORED_DEPTH};
use crate::state::typed::marks::PACKED_SUFFIX;
use crate::types::digest::{mix, mix_bytes};

const MARK: [u8; 2] = [0xc1, 5];
/// A thread forgets what it has learned beyond this many places.
const MAX_PLACES: usize = 4096;
/// One value teaches at most this many places.
const MAX_LEARNED: usize = 256;

/// What is at a place.
enum Kind {
    /// This key and the later ones of its map are data, and no names of fields.
    Data,
    /// A field without a default, or the name of a variant.
    Required,
    Default(Box<[u8]>),
}

type Places = HashMap<u64, Kind, BuildHasherDefault<AsItIs>>;

/// A place is a hash already.
#[derive(Default)]
struct AsItIs(u64);

impl Hasher for AsItIs {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = mix_bytes(self.0, bytes);
    }

    fn write_u64(&mut self, place: u64) {
        self.0 = place;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

thread_local! {
    static PLACES: Cell<Places> = const { Cell::new(Places::with_hasher(BuildHasherDefault::new())) };
}

/// An entry that may be a field.
struct Field {
    entry: Entry,
    place: u64,
    /// The place under which [`Kind::Data`] is kept. It does not depend on the key.
    slot: u64,
}

/// Appends the suffix, if these bytes need one. `id` identifies their type.
pub(in crate::state::typed) fn append(bytes: &mut Vec<u8>, id: u64, repeat: Repeat<'_>) {
    let mut places = PLACES.take();
    if places.len() > MAX_PLACES {
        places.clear();
    }

    let value = Value::new(bytes);
    let mut suffix = Vec::new();
    for _ in 0..MAX_LEARNED {
        match pairs(value, id, &places) {
            Ok(found) => {
                suffix = found;
                break;
            }
            Err(field) => match learn(value, id, &places, &field, repeat) {
                Kind::Data => places.insert(field.slot, Kind::Data),
                kind => places.insert(field.place, kind),
            },
        };
    }
    PLACES.set(places);

    if !suffix.is_empty() {
        bytes.extend([&MARK, &suffix[..], &MARK].concat());
    }
}

/// The value without its suffix.
pub(in crate::state::typed) fn strip(bytes: &[u8]) -> &[u8] {
    let listed = bytes.ends_with(&MARK).then(|| Listed::of(Value::new(bytes)).0);
    match listed.filter(|pairs| !pairs.is_empty()) {
        Some(pairs) => &bytes[..bytes.len() - pairs.len() - 2 * MARK.len()],
        None => bytes,
    }
}

/// The pairs of a suffix.
pub(super) struct Listed<'a>(&'a [u8]);

impl<'a> Listed<'a> {
    pub(super) fn of(value: Value<'a>) -> Self {
        let rest = value.rest();
        let rest = rest.strip_prefix(&PACKED_SUFFIX).unwrap_or(rest);
        Self(rest.strip_prefix(&MARK).and_then(|rest| rest.strip_suffix(&MARK)).unwrap_or_default())
    }

    /// Whether this value is the default of the field with this name.
    pub(super) fn has(&self, name: &[u8], value: &[u8]) -> bool {
        let mut rest = self.0;
        let mut next = || {
            let (_, after) = depth::of_bytes(rest, MAX_STORED_DEPTH).ok()?;
            rest.split_off(..rest.len() - after.len()).filter(|item| !item.is_empty())
        };
        let mut is_listed = false;
        while let Some((key, default)) = next().zip(next()) {
            let is_field =
                key.ends_with(name) && key.len() - name.len() == 1 + name.len().min(32) / 32;
            if is_field && default == value {
                return true;
            }
            is_listed |= is_field;
        }
        !is_listed && is_blank(value)
    }
}

/// The pairs that a value needs, or else its first field that must be learned.
fn pairs(value: Value<'_>, id: u64, places: &Places) -> Result<Vec<u8>, Field> {
    let mut misleading = Vec::new();
    let mut unlearned = None;
    each_field(value, id, places, |field| match places.get(&field.place) {
        Some(Kind::Default(default)) => {
            let key = value.key(&field.entry);
            let found = value.value(&field.entry);
            if (found == &**default) != is_blank(found) && !misleading.contains(&key) {
                misleading.push(key);
            }
        }
        Some(Kind::Data | Kind::Required) => {}
        None => _ = unlearned.get_or_insert(field),
    });
    if let Some(field) = unlearned {
        return Err(field);
    }

    if misleading.is_empty() {
        return Ok(Vec::new());
    }

    // A reader goes by the name alone, so it needs the default of each field with such a name.
    let mut pairs = Vec::new();
    each_field(value, id, places, |field| {
        let key = value.key(&field.entry);
        if let Some(Kind::Default(default)) = places.get(&field.place)
            && misleading.contains(&key)
            && !pairs.contains(&[key, default])
        {
            pairs.push([key, default]);
        }
    });
    Ok(pairs.as_flattened().concat())
}

fn learn(value: Value<'_>, id: u64, places: &Places, field: &Field, repeat: Repeat<'_>) -> Kind {
    let at_place = |value| {
        let mut found = Vec::new();
        each_field(value, id, places, |other| {
            found.extend((other.place == field.place).then_some(other.entry));
        });
        found
    };
    let without = repeat(&value.garbled(&at_place(value)));

    if repeat(&value.doubled(&field.entry)).is_some() {
        // It is the key of a map, or a field that is written but not read.
        let shapes = without.zip(repeat(value.bytes));
        let is_unread = shapes.is_some_and(|(a, b)| a.shape.matches(b.shape));
        return if is_unread { Kind::Required } else { Kind::Data };
    }

    let Some(without) = without else { return Kind::Required };
    let again = Value::new(&without.bytes);
    // A default that is never written differs from each value that is, and so does nil.
    let default = at_place(again).first().map_or(&[0xc0][..], |entry| again.value(entry));
    Kind::Default(default.into())
}

fn each_field(value: Value<'_>, id: u64, places: &Places, mut visit: impl FnMut(Field)) {
    value.walk(id, |before, child| {
        let slot = !*before;
        let entry = match child {
            Child::Entry(entry) if value.name(&entry).is_some() && !places.contains_key(&slot) => {
                entry
            }
            Child::Entry(_) | Child::Item(_) => return Some(mix(*before, 1)),
        };
        *before = mix_bytes(*before, value.key(&entry));
        visit(Field { entry, place: *before, slot });
        Some(mix(*before, 2))
    });
}
