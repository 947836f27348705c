//! A hash of a type and of all types in it, found through `Deserialize`. It shows whether two
//! programs have the same types, so that their digests can be compared.
//!
//! Each run of `T::deserialize` follows one path of fields and variants, describes the type at its
//! end, and fails there. So it needs no value, and the program's validation and conversion code
//! never sees an invented one. serde-reflection does invent values, and needs each enum listed.
//!
//! To *trace* a type is to describe it in this way. A *part* is a type or a variant, and its
//! *children* are its fields, variants or elements. For `struct A { x: u8, y: Option<u8> }` there
//! are four runs: the path `[]` finds the struct, `[0]` finds `x`, `[1]` the option, and `[1, 0]`
//! the `u8` in it.
//!
//! Invariants:
//! - Types that differ have different hashes. If a part cannot be traced, the hash includes the
//!   identity of the executable instead.
//! - Otherwise, the hash depends neither on the machine nor on the paths of modules.

mod sample;

use std::any::type_name;
use std::cell::Cell;
use std::collections::HashSet;
use std::marker::PhantomData;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::de::value::{Error, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, Visitor};

use super::depth::with_stack;
use super::stored::is_text;
use crate::store::digest::executable;
use crate::types::digest::{mix, mix_bytes};
use sample::{is_generated, refusal, sample};

/// A type with more fields and variants than this, at all levels together, counts as untraceable.
const MAX_PARTS: usize = 20_000;
/// So does a type with more levels of distinct types than this.
const MAX_LEVELS: usize = 256;
/// So does a longer tuple or array.
const MAX_TUPLE: usize = 64;

type Name = &'static str;
type Names = &'static [Name];

/// Returns the hash of `T`.
pub(super) fn of<T: DeserializeOwned>() -> u64 {
    traced::<T>().unwrap_or_else(|| {
        // The executable does not identify a program that is loaded as a library. So the hash also
        // has the distance between a function and a text of this build, which does not depend on
        // the address at which the code is loaded.
        let name = type_name::<T>();
        let code = traced::<T> as fn() -> Option<u64>;
        let layout = (code as usize).wrapping_sub(name.as_ptr().addr());
        mix(mix_bytes(executable::identity(), name.as_bytes()), layout as u64)
    })
}

/// Returns the hash of `T`, or `None` if a part of it cannot be traced.
fn traced<T: DeserializeOwned>() -> Option<u64> {
    // The tracer answers with errors, at which a hand-written `Deserialize` may panic.
    if cfg!(panic = "abort") {
        return None;
    }

    let mut hash = 0;
    let mut seen = HashSet::new();
    // The parts that are yet to be traced, depth first. A path has the index of a child for each
    // level, so the empty path is `T` itself.
    let mut paths = vec![Vec::new()];
    for _ in 0..MAX_PARTS {
        let Some(path) = paths.pop() else { return Some(hash) };
        let found = Cell::new(None);
        let tracer = Tracer { path: &path, declared: "", found: &found };
        let run = || drop(tracer.trace(PhantomData::<T>));
        with_stack(path.len(), || catch_unwind(AssertUnwindSafe(run))).ok()?;

        // A run that has described no part, or a path that is too long, makes `T` untraceable.
        let part = found.get().filter(|_| path.len() <= MAX_LEVELS)?;
        hash = mix(mix(hash, path.len() as u64), part.hash);
        // Each type is entered once, which also ends a recursion.
        let is_new = match part.visitor {
            Some(visitor) => seen.insert((visitor, part.hash)),
            None => true,
        };
        if is_new {
            paths.extend((0..part.children).map(|child| [&path[..], &[child]].concat()));
        }
    }
    None
}

/// The description of a type or a variant, without its children.
#[derive(Clone, Copy)]
struct Part {
    hash: u64,
    children: usize,
    /// The type name of its visitor. The visitors of variants have no distinct names.
    visitor: Option<Name>,
}

/// Mixes a type name into a hash, without the paths in it.
fn mix_type(hash: u64, name: &str) -> u64 {
    let paths = name.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    let names = paths.filter_map(|path| path.rsplit(':').next()).filter(|name| !name.is_empty());
    names.map(str::as_bytes).fold(hash, mix_bytes)
}

/// Follows a path into a type. Every method fails, after it has set `found` if it can.
#[derive(Clone, Copy)]
struct Tracer<'a> {
    /// Which child to enter at each further level.
    path: &'a [usize],
    /// The name of the current type. A visitor sees only what is inside a `Box` or a conversion.
    declared: Name,
    found: &'a Cell<Option<Part>>,
}

impl<'a> Tracer<'a> {
    /// Continues in the type that `seed` deserializes.
    fn trace<'de, S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(Self { declared: type_name::<S::Value>(), ..self })
    }

    /// Enters the next child on the path. At the end of the path, it describes the current part in
    /// `found`, and returns the error that ends the run.
    fn step(
        self,
        names: &[&[Name]],
        children: usize,
        visitor: Option<Name>,
    ) -> Result<Child<'a>, Error> {
        if let Some((&index, path)) = self.path.split_first() {
            return Ok(Child {
                tracer: Self { path, ..self },
                index,
                name: None,
                is_traced: false,
            });
        }

        let names = names.iter().copied().flatten().map(|name| name.as_bytes());
        let hash = names.fold(mix_type(children as u64, self.declared), mix_bytes);
        self.found.set(Some(Part { hash, children, visitor }));
        Err(refusal())
    }

    /// [`Tracer::step`] for a type whose visitor is `V`.
    fn enter<V>(self, names: &[Name], children: usize) -> Result<Child<'a>, Error> {
        self.step(&[names], children, Some(type_name::<V>()))
    }

    /// Describes a part without children.
    fn leaf<T>(self, kind: Name) -> Result<T, Error> {
        self.step(&[&[kind]], 0, None).and(Err(refusal()))
    }

    /// Describes a text or bytes as a leaf, but only for a known type such as `String`. Any other
    /// type may parse a struct out of the text, so it is untraceable.
    fn text<T>(self, kind: Name) -> Result<T, Error> {
        if is_text(self.declared) { self.leaf(kind) } else { Err(refusal()) }
    }

    /// [`Tracer::step`] for a struct or an enum, whose fields or variants are `all`.
    fn named(self, names: &[Name], all: Names, visitor: Option<Name>) -> Result<Child<'a>, Error> {
        let child = self.step(&[names, all], all.len(), visitor)?;
        Ok(Child { name: all.get(child.index).copied(), ..child })
    }

    /// Enters an element of a tuple. The elements before it must be invented, so the visitor of a
    /// tuple with several elements must not be the program's own.
    fn tuple<'de, V: Visitor<'de>>(
        self,
        names: &[Name],
        len: usize,
        id: Option<Name>,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if len > MAX_TUPLE || (len > 1 && !is_generated::<V>()) {
            return Err(refusal());
        }
        visitor.visit_seq(self.step(&[names], len, id)?)
    }
}

macro_rules! leaves {
    ($($how:ident { $($name:ident)* })*) => {$($(
        fn $name<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> { self.$how(stringify!($name)) }
    )*)*};
}

impl<'de> Deserializer<'de> for Tracer<'_> {
    type Error = Error;

    leaves! {
        leaf {
            deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
            deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
            deserialize_f32 deserialize_f64 deserialize_bool deserialize_char deserialize_unit
            deserialize_ignored_any
        }
        text {
            deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
            deserialize_identifier
        }
    }

    /// The type depends on the data, as with `untagged` and `tag`.
    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(refusal())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let tracer = self.enter::<V>(&["option"], 1)?.tracer;
        // The declared type inside is the `T` in the name `Option<T>`.
        let argument = type_name::<V::Value>().split_once('<');
        let declared = argument.and_then(|(_, rest)| rest.strip_suffix('>')).unwrap_or("");
        visitor.visit_some(Self { declared, ..tracer })
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: Name, _: V) -> Result<V::Value, Error> {
        self.leaf(name)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: Name,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.tuple(&["newtype", name], 1, Some(type_name::<V>()), visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // Only in a generic collection does the first element stand for all.
        if !type_name::<V::Value>().ends_with('>') {
            return Err(refusal());
        }
        visitor.visit_seq(self.enter::<V>(&["seq"], 1)?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.tuple(&["tuple"], len, Some(type_name::<V>()), visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: Name,
        len: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.tuple(&["tuple", name], len, Some(type_name::<V>()), visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.enter::<V>(&["map"], 2)?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: Name,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.named(&["struct", name], fields, Some(type_name::<V>()))?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: Name,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(self.named(&["enum", name], variants, Some(type_name::<V>()))?)
    }

    /// As in the digests.
    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> de::VariantAccess<'de> for Tracer<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.leaf("unit variant")
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        self.step(&[&["newtype variant"]], 1, None)?.tracer.trace(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.tuple(&["tuple variant"], len, None, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.named(&["struct variant"], fields, None)?)
    }
}

/// Offers a visitor the child that is on the path.
struct Child<'a> {
    tracer: Tracer<'a>,
    index: usize,
    /// The name of the field or variant, until it has been read.
    name: Option<Name>,
    /// Whether the visitor has already asked for the child.
    is_traced: bool,
}

impl Child<'_> {
    /// Continues the run in this child, but only once. If the child's type replaces errors with a
    /// default, its parent goes on and asks for another child, which must not overwrite `found`.
    fn trace<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        if mem::replace(&mut self.is_traced, true) {
            Err(refusal())
        } else {
            self.tracer.trace(seed)
        }
    }

    /// Gives the visitor the name of the field or variant. A map that is not a struct has no names,
    /// so this fails, which makes `flatten` untraceable.
    fn identify<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(StrDeserializer::new(self.name.take().ok_or_else(refusal)?))
    }
}

impl<'de> de::SeqAccess<'de> for Child<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some(index) = self.index.checked_sub(1) else {
            // A visitor that skips bad elements must reach an end.
            return if self.is_traced { Ok(None) } else { self.trace(seed).map(Some) };
        };

        // This element comes before the one on the path.
        self.index = index;
        sample(seed).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Child<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        if self.name.is_none() && mem::replace(&mut self.is_traced, true) {
            return Ok(None);
        }
        self.identify(seed).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.trace(seed)
    }

    fn next_entry_seed<K: DeserializeSeed<'de>, V: DeserializeSeed<'de>>(
        &mut self,
        key: K,
        value: V,
    ) -> Result<Option<(K::Value, V::Value)>, Error> {
        // The children of a map are its key type and its value type.
        match self.index {
            _ if self.is_traced => Ok(None),
            0 => self.trace(key).and(Err(refusal())),
            _ => self.trace(value).and(Err(refusal())),
        }
    }
}

impl<'de, 'a> de::EnumAccess<'de> for Child<'a> {
    type Error = Error;
    type Variant = Tracer<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        mut self,
        seed: S,
    ) -> Result<(S::Value, Tracer<'a>), Error> {
        Ok((self.identify(seed)?, self.tracer))
    }
}

#[cfg(test)]
mod tests;
