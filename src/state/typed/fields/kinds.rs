//! Learns the default of each kind of field, once for each thread.
//!
//! A *kind* is the type, the name and the tags of an owner (`layout`), with the name and the type of
//! one of its fields. So the program's types bound their number, and the table is never cleared. A
//! default is learned by decoding the value without the fields of that kind. That may leave
//! a *doubt*, as when the program rejects the result, and a later value is then asked again.

use std::cell::Cell;
use std::collections::HashMap;

use super::entries::Value;
use super::layout::{Field, Layout, Notes, Role};
use crate::state::typed::prehashed::AsItIs;
use crate::types::digest::{mix, mix_bytes};

// A `Serialize` by hand may take tags and names from its data, and a map hides its skipped fields.
// Further tags or sets of names of one type count as one, and further fields have no default.
const MAX_TAGS: usize = 256;
const MAX_SETS: usize = 16;
const MAX_FIELDS: usize = 256;
/// One value teaches this many kinds. Its further ones have no default until a later value.
pub(crate) const MAX_LEARNED: usize = 1024;
/// A kind has no default once this many values have left a doubt about it.
const MAX_DOUBTS: usize = 64;
/// How serde says that a field is required. Other words only cost further decodings.
const REQUIRED: [&str; 3] = ["missing field", "did not match any variant", "in flattened data"];

/// Decodes bytes, and encodes the result in the same format while it takes [`Notes`].
pub(super) type Repeat<'a> = &'a dyn Fn(&[u8]) -> Result<Vec<u8>, String>;

thread_local! {
    static KINDS: Cell<Option<Box<Kinds>>> = const { Cell::new(None) };
}

#[derive(Default)]
struct Kinds {
    /// The tags of a type, the sets of names under a tag, and the fields of a set.
    details: HashMap<u64, Vec<u64>, AsItIs>,
    /// By kind. A required field has none, and neither has one whose default is not written.
    defaults: HashMap<u64, Option<Learned>, AsItIs>,
    /// By kind, how many values have left a doubt.
    doubts: HashMap<u64, usize, AsItIs>,
}

/// One value has not shown whether a field has a default.
struct Doubt;

struct Learned {
    bytes: Box<[u8]>,
    hash: u64,
}

/// Marks the fields that have their default.
pub(super) fn mark_defaults(value: Value<'_>, layout: &mut Layout, repeat: Repeat<'_>) {
    let mut kinds = KINDS.try_with(Cell::take).ok().flatten().unwrap_or_default();
    let format = u64::from(value.is_readable());
    let mut asked = Vec::new();
    let mut last_owner = (usize::MAX, 0);

    for position in 0..layout.fields.len() {
        let field = &layout.fields[position];
        if last_owner.0 != field.owner {
            let owner = &layout.owners[field.owner];
            last_owner = (field.owner, mix(mix(owner.id() ^ format, owner.tags), owner.names));
        }
        let default = match kinds.defaults.get(&mix(last_owner.1, field.id())) {
            Some(default) => default.as_ref(),
            None => kinds.find(value, layout, field, repeat, &mut asked),
        };
        // No value in MessagePack is the beginning of another.
        let has = |default: &&Learned| value.after_key(&field.entry).starts_with(&default.bytes);
        layout.fields[position].default = default.filter(has).map(|default| default.hash);
    }

    // It fails only on a thread that is ending.
    _ = KINDS.try_with(|cell| cell.set(Some(kinds)));
}

impl Kinds {
    /// The default of a field whose kind is new, or is beyond a bound. `asked` has the kinds that
    /// this value was decoded for.
    #[cold]
    fn find(
        &mut self,
        value: Value<'_>,
        layout: &Layout,
        field: &Field,
        repeat: Repeat<'_>,
        asked: &mut Vec<u64>,
    ) -> Option<&Learned> {
        if field.role == Role::Flattened {
            return None;
        }

        // A default has other bytes in the readable format.
        let owner = &layout.owners[field.owner];
        let id = owner.id() ^ u64::from(value.is_readable());
        let id = self.refine(id, owner.tags, MAX_TAGS).unwrap_or(!id);
        let id = self.refine(id, owner.names, MAX_SETS).unwrap_or(!id);
        let kind = self.refine(id, field.id(), MAX_FIELDS)?;

        let is_new = !self.defaults.contains_key(&kind) && !asked.contains(&kind);
        if is_new && asked.len() < MAX_LEARNED {
            asked.push(kind);
            let lesson = learn(value, layout, field, repeat);
            let doubts = self.doubts.entry(kind).or_default();
            *doubts += usize::from(lesson.is_err());
            if lesson.is_ok() || *doubts == MAX_DOUBTS {
                self.defaults.insert(kind, lesson.ok().flatten());
            }
        }
        self.defaults.get(&kind)?.as_ref()
    }

    /// Joins the two hashes, unless `id` has `most` other details already.
    fn refine(&mut self, id: u64, detail: u64, most: usize) -> Option<u64> {
        let details = self.details.entry(id).or_default();
        if !details.contains(&detail) {
            (details.len() < most).then(|| details.push(detail))?;
        }
        Some(mix(id, detail))
    }
}

fn learn(
    value: Value<'_>,
    layout: &Layout,
    field: &Field,
    repeat: Repeat<'_>,
) -> Result<Option<Learned>, Doubt> {
    let alike = layout.fields.iter().filter(|other| layout.is_alike(field, layout, other));
    let again = match repeat(&value.without(alike.map(|other| &other.entry))) {
        Ok(again) => again,
        Err(reason) if REQUIRED.iter().any(|words| reason.contains(words)) => return Ok(None),
        Err(_) => return Err(Doubt),
    };

    let again = Value::new(&again);
    let filled = Notes { is_readable: again.is_readable() }.take(again);
    match filled.fields.iter().find(|other| layout.is_alike(field, &filled, other)) {
        Some(default) => {
            let bytes = again.value(&default.entry);
            Ok(Some(Learned { bytes: bytes.into(), hash: mix_bytes(0, bytes) }))
        }
        None if filled.has_owner_of(layout, field) => Ok(None),
        // The whole struct has got its default, at which it is omitted.
        None => Err(Doubt),
    }
}
