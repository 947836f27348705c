//! Finds the first difference between a value of an older and of a newer program.
//!
//! A field that only the newer value has is no difference. It is returned, and the caller decides.

use super::value::Value;

/// The position of a part in a value.
#[derive(Clone, Debug)]
pub(super) struct Path {
    /// With keys and positions: `state.locks["db"].owner`.
    pub(super) exact: String,
    /// With names only: `state.locks.owner`.
    pub(super) field: String,
}

impl Path {
    fn name(&self, name: &str) -> Self {
        Self { exact: format!("{}.{name}", self.exact), field: format!("{}.{name}", self.field) }
    }

    fn key(&self, key: impl std::fmt::Display) -> Self {
        Self { exact: format!("{}[{key}]", self.exact), field: self.field.clone() }
    }

    /// Whether this is `other`, or a part of it.
    pub(super) fn is_within(&self, other: &Self) -> bool {
        self.field.strip_prefix(&other.field).is_some_and(|r| r.is_empty() || r.starts_with('.'))
    }
}

/// A part that differs, with both of its values as text.
#[derive(Debug)]
pub(super) struct Difference {
    pub(super) path: Path,
    pub(super) old: String,
    pub(super) new: String,
}

/// The fields that only the newer value has.
pub(super) type Added<'a> = Vec<(Path, &'a Value)>;

const ABSENT: &str = "nothing";

/// Compares two values whose path begins with `root`. The order in a list is ignored, because the
/// list may have been built from a `HashMap`.
pub(super) fn compare<'a>(
    root: &str,
    old: &Value,
    new: &'a Value,
    ignored: &[String],
) -> Result<Added<'a>, Difference> {
    Walk { ignored, order_counts: false, added: Vec::new() }.run(root, old, new)
}

/// Compares two states of one program. The order in a list counts, and a field that only one state
/// has, such as a key of a flattened map, is a difference.
pub(super) fn compare_exactly(
    root: &str,
    old: &Value,
    new: &Value,
    ignored: &[String],
) -> Result<(), Difference> {
    let added = Walk { ignored, order_counts: true, added: Vec::new() }.run(root, old, new)?;
    match added.into_iter().next() {
        Some((path, value)) => Err(differs(path, None, Some(value))),
        None => Ok(()),
    }
}

fn differs(path: Path, old: Option<&Value>, new: Option<&Value>) -> Difference {
    let shown = |value: Option<&Value>| value.map_or_else(|| ABSENT.to_owned(), Value::shown);
    Difference { path, old: shown(old), new: shown(new) }
}

struct Walk<'a, 'i> {
    ignored: &'i [String],
    /// Whether two lists with the same items in another order differ.
    order_counts: bool,
    added: Added<'a>,
}

type Compared = Result<(), Difference>;

impl<'a> Walk<'a, '_> {
    fn run(mut self, root: &str, old: &Value, new: &'a Value) -> Result<Added<'a>, Difference> {
        self.value(&Path { exact: root.to_owned(), field: root.to_owned() }, old, new)?;
        Ok(self.added)
    }

    fn ignores(&self, path: &Path) -> bool {
        self.ignored.contains(&path.field)
    }

    fn value(&mut self, path: &Path, old: &Value, new: &'a Value) -> Compared {
        use Value::{List, Map, Set, Struct, Tuple, Variant};
        if old == new || self.ignores(path) {
            return Ok(());
        }
        match (old, new) {
            (Struct(old), Struct(new)) => self.fields(path, old, new),
            (Variant(a, old), Variant(b, new)) if a == b => self.value(&path.name(a), old, new),
            (Variant(name, _), Variant(..)) => {
                let named = path.name(name);
                if self.ignores(&named) {
                    return Ok(());
                }
                let path = Path { exact: path.exact.clone(), field: named.field };
                Err(differs(path, Some(old), Some(new)))
            }
            (List(a), List(b)) if !self.order_counts && self.pair_up(path, a, b) => Ok(()),
            (List(a) | Tuple(a), List(b) | Tuple(b)) => {
                (0..a.len().max(b.len())).try_for_each(|at| match (a.get(at), b.get(at)) {
                    (Some(old), Some(new)) => self.value(&path.key(at), old, new),
                    (old, new) => Err(differs(path.key(at), old, new)),
                })
            }
            (List(a) | Set(a), List(b) | Set(b)) if self.pair_up(path, a, b) => Ok(()),
            (Map(old), Map(new)) => self.entries(path, old, new),
            _ => Err(differs(path.clone(), Some(old), Some(new))),
        }
    }

    /// Whether both have the same items, in any order.
    fn pair_up(&mut self, path: &Path, old: &[Value], new: &'a [Value]) -> bool {
        let mut rest: Vec<_> = new.iter().collect();
        old.len() == new.len()
            && old.iter().all(|item| self.take(path, item, &mut rest, |item| item).is_some())
    }

    fn fields(
        &mut self,
        path: &Path,
        old: &[(String, Value)],
        new: &'a [(String, Value)],
    ) -> Compared {
        let added = new.iter().filter(|(name, _)| old.iter().all(|(known, _)| known != name));
        for (name, value) in old {
            let path = path.name(name);
            match new.iter().find(|(other, _)| other == name) {
                Some((_, other)) => self.value(&path, value, other)?,
                None if self.ignores(&path) => {}
                None => {
                    // One of the added fields may be this one under a new name.
                    let added: Vec<_> = added.cloned().collect();
                    let new = match added.is_empty() {
                        true => "no such field".to_owned(),
                        false => format!("no such field, but {}", Value::Struct(added).shown()),
                    };
                    return Err(Difference { path, old: value.shown(), new });
                }
            }
        }
        for (name, value) in added {
            let path = path.name(name);
            if !self.ignores(&path) {
                self.added.push((path, value));
            }
        }
        Ok(())
    }

    fn entries(
        &mut self,
        path: &Path,
        old: &[(Value, Value)],
        new: &'a [(Value, Value)],
    ) -> Compared {
        let mut rest: Vec<_> = new.iter().collect();
        for (key, value) in old {
            let at = path.key(key.shown());
            match self.take(path, key, &mut rest, |(key, _)| key) {
                Some((_, other)) => self.value(&at, value, other)?,
                None => return Err(differs(at, Some(value), None)),
            }
        }
        match rest.first() {
            Some((key, value)) => Err(differs(path.key(key.shown()), None, Some(value))),
            None => Ok(()),
        }
    }

    /// Removes and returns the first of `items` whose key matches `wanted`. Keys may be structs
    /// with added fields, so equality is not enough.
    fn take<T>(
        &mut self,
        path: &Path,
        wanted: &Value,
        items: &mut Vec<&'a T>,
        key: fn(&'a T) -> &'a Value,
    ) -> Option<&'a T> {
        let before = self.added.len();
        let at = items.iter().position(|item| {
            self.added.truncate(before);
            self.value(path, wanted, key(item)).is_ok()
        })?;
        Some(items.remove(at))
    }
}
