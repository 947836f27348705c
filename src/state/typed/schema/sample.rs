//! Invents the first elements of a tuple, without which its visitor never asks for the next one.
//!
//! It refuses any type with a `Deserialize` impl or a conversion of the program's own. Such code may
//! panic at an invented value, and a panic may end the process.
//!
//! The parent module describes a type by running its `Deserialize` up to one field or element. To
//! reach the third element of a tuple, it needs values for the first two.

use std::any::type_name;
use std::iter;

use serde::de::value::{Error, MapDeserializer, StrDeserializer};
use serde::de::{self, DeserializeSeed, Deserializer, Error as _, IgnoredAny, Visitor};

use super::{Name, Names};

/// The error that ends a run. Its text is never shown.
pub(super) fn refusal() -> Error {
    Error::custom("")
}

/// Whether a visitor belongs to serde or to its derive macro.
pub(super) fn is_generated<V>() -> bool {
    let crate_of = |name: Name| name.split("::").next();
    let name = type_name::<V>();
    crate_of(name) == crate_of(type_name::<IgnoredAny>()) || name.contains("::__Visitor")
}

/// Builds a small value. Options and collections are empty, so it never recurses without end.
pub(super) fn sample<'de, S: DeserializeSeed<'de>>(seed: S) -> Result<S::Value, Error> {
    seed.deserialize(Sample { declared: type_name::<S::Value>() })
}

/// A deserializer that invents one value.
struct Sample {
    /// The name of the type that was asked for.
    declared: Name,
}

impl Sample {
    /// Returns the visitor, unless the program's own code would get the value.
    fn admit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V, Error> {
        let name = self.declared;
        let is_std =
            (name.starts_with("core::") || name.starts_with("std::")) && !name.contains('<');
        // If the visitor builds another type than the one that was asked for, a conversion follows.
        // That is accepted only for a type of the standard library without type parameters.
        let is_direct = is_std || name == type_name::<V::Value>();
        if is_direct && is_generated::<V>() { Ok(visitor) } else { Err(refusal()) }
    }
}

macro_rules! samples {
    ($($visit:ident $value:tt { $($name:ident $(($($type:ty),*))?)* })*) => {$($(
        fn $name<V: Visitor<'de>>(self, $($(_: $type,)*)? visitor: V) -> Result<V::Value, Error> {
            self.admit(visitor)?.$visit $value
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Sample {
    type Error = Error;

    samples! {
        visit_u8(1) {
            deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
            deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
            deserialize_f32 deserialize_f64
        }
        visit_bool(false) { deserialize_bool }
        visit_str("a") { deserialize_char deserialize_str deserialize_string }
        visit_none() { deserialize_option }
        visit_unit() { deserialize_unit deserialize_unit_struct(Name) }
        visit_seq(Elements { is_empty: true }) { deserialize_seq }
        visit_seq(Elements { is_empty: false }) {
            deserialize_newtype_struct(Name) deserialize_tuple(usize)
            deserialize_tuple_struct(Name, usize) deserialize_struct(Name, Names)
        }
        visit_map(MapDeserializer::new(iter::empty::<((), ())>())) { deserialize_map }
    }

    /// Fails unless the first variant has no data.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: Name,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.admit(visitor)?.visit_enum(StrDeserializer::new(variants.first().ok_or_else(refusal)?))
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(refusal())
    }

    serde::forward_to_deserialize_any! { bytes byte_buf identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// No elements, or as many as a visitor asks for.
struct Elements {
    is_empty: bool,
}

impl<'de> de::SeqAccess<'de> for Elements {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        (!self.is_empty).then(|| sample(seed)).transpose()
    }
}
