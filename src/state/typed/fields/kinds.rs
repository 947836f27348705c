//! Learns the default of each kind of field, once for each thread.
//!
//! A *kind* is the type, the name and the tags of an owner (`layout`), with the name and the type of
//! one of its fields. So the program's types bound their number, and the table is never cleared. A
//! default is learned by decoding the value without the fields of that kind.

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

/// Decodes bytes, and encodes the result in the same format while it takes [`Notes`].
pub(super) type Repeat<'a> = &'a dyn Fn(&[u8]) -> Option<Vec<u8>>;

thread_local! {
    static KINDS: Cell<Option<Box<Kinds>>> = const { Cell::new(None) };
}

#[derive(Default)]
struct Kinds {
    /// The tags of a type, the sets of names under a tag, and the fields of a set.
    details: HashMap<u64, Vec<u64>, AsItIs>,
    /// By kind. A required field has none, and neither has one whose default is not written.
    defaults: HashMap<u64, Option<Learned>, AsItIs>,
}

struct Learned {
    bytes: Box<[u8]>,
    hash: u64,
}

/// Marks the fields that have their default.
pub(super) fn mark_defaults(value: Value<'_>, layout: &mut Layout, repeat: Repeat<'_>) {
    let mut kinds = KINDS.try_with(Cell::take).ok().flatten().unwrap_or_default();
    let format = u64::from(value.is_readable());
    let mut lessons = MAX_LEARNED;
    let mut last_owner = (usize::MAX, 0);

    for position in 0..layout.fields.len() {
        let field = &layout.fields[position];
        if last_owner.0 != field.owner {
            let owner = &layout.owners[field.owner];
            last_owner = (field.owner, mix(mix(owner.id() ^ format, owner.tags), owner.names));
        }
        let default = match kinds.defaults.get(&mix(last_owner.1, field.id())) {
            Some(default) => default.as_ref(),
            None => kinds.find(value, layout, field, repeat, &mut lessons),
        };
        // No value in MessagePack is the beginning of another.
        let has = |default: &&Learned| value.after_key(&field.entry).starts_with(&default.bytes);
        layout.fields[position].default = default.filter(has).map(|default| default.hash);
    }

    // It fails only on a thread that is ending.
    _ = KINDS.try_with(|cell| cell.set(Some(kinds)));
}

impl Kinds {
    /// The default of a field whose kind is new, or is beyond a bound.
    #[cold]
    fn find(
        &mut self,
        value: Value<'_>,
        layout: &Layout,
        field: &Field,
        repeat: Repeat<'_>,
        lessons: &mut usize,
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

        if !self.defaults.contains_key(&kind) {
            *lessons = lessons.checked_sub(1)?;
            self.defaults.insert(kind, learn(value, layout, field, repeat));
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

fn learn(value: Value<'_>, layout: &Layout, field: &Field, repeat: Repeat<'_>) -> Option<Learned> {
    let alike = layout.fields.iter().filter(|other| layout.is_alike(field, layout, other));
    let again = repeat(&value.without(alike.map(|other| &other.entry)))?;

    let again = Value::new(&again);
    let filled = Notes { is_readable: again.is_readable() }.take(again);
    let default = filled.fields.iter().find(|other| layout.is_alike(field, &filled, other))?;
    let bytes = again.value(&default.entry);
    Some(Learned { bytes: bytes.into(), hash: mix_bytes(0, bytes) })
}
