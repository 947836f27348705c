//! Walks a value before it is encoded: refuses what MessagePack cannot represent, and computes its
//! depth and digest.
//!
//! MessagePack writes `None` and `()` as nil, and `Some(x)` as `x`. So `Some(None)` and `Some(())`
//! would come back as `None`, and a replica that restores a snapshot would differ from the others.

use std::cell::Cell;

use rmp_serde::encode::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};

use super::depth::{SHALLOW, too_deep};

/// How many nested serializer calls are allowed for each level of the depth limit. Options and
/// newtypes nest a call without adding a level.
const CALLS_PER_LEVEL: usize = 8;
/// With less stack left than this, the walk continues on a new stack of `NEW_STACK` bytes.
const RED_ZONE: usize = 128 << 10;
const NEW_STACK: usize = 2 << 20;

/// The depth and digest of a value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Shape {
    /// Levels of arrays and maps.
    pub(super) depth: usize,
    /// Whether it holds a type with a compact and a readable form, such as `IpAddr`.
    pub(super) has_two_forms: bool,
    /// A hash of types, names and values. It ignores the order in maps and sequences, which hashed
    /// collections do not keep. It is never stored.
    pub(super) digest: u64,
}

impl Shape {
    /// # Errors
    /// The value has more levels than `limit`, holds a `Some` that would be read as `None`, or
    /// fails to serialize.
    pub(super) fn of<T: Serialize + ?Sized>(value: &T, limit: usize) -> Result<Self, String> {
        let found = Found { limit, ..Found::default() };
        let walk = Walk { found: &found, depth: 0, calls: 0, in_some: false };
        let digest = value.serialize(walk).map_err(|e| e.to_string())?;
        Ok(Self { depth: found.depth.get(), has_two_forms: found.has_two_forms.get(), digest })
    }
}

#[derive(Default)]
struct Found {
    limit: usize,
    depth: Cell<usize>,
    has_two_forms: Cell<bool>,
}

#[derive(Clone, Copy)]
struct Walk<'a> {
    found: &'a Found,
    depth: usize,
    calls: usize,
    /// Whether the value is directly inside a `Some`.
    in_some: bool,
}

impl<'a> Walk<'a> {
    /// Enters a compound value that adds `levels` to the depth.
    fn begin(self, levels: usize, digest: u64) -> Result<Parts<'a>, Error> {
        let depth = self.depth + levels;
        if depth > self.found.limit {
            return Err(Error::custom(too_deep(self.found.limit)));
        }
        self.found.depth.set(self.found.depth.get().max(depth));
        Ok(Parts { walk: Self { depth, in_some: false, ..self }, digest, key: 0 })
    }

    fn part<T: Serialize + ?Sized>(self, part: &T) -> Result<u64, Error> {
        let walk = Self { calls: self.calls + 1, ..self };
        match walk.calls {
            ..=SHALLOW => part.serialize(walk),
            calls if calls > CALLS_PER_LEVEL * self.found.limit => {
                Err(Error::custom(too_deep(self.found.limit)))
            }
            _ => stacker::maybe_grow(RED_ZONE, NEW_STACK, || part.serialize(walk)),
        }
    }

    fn nil(self, digest: u64) -> Result<u64, Error> {
        let reason = "MessagePack would turn Some(None) or Some(()) into None: use an enum or a bool \
                      in its place, or another typed::Codec";
        if self.in_some { Err(Error::custom(reason)) } else { Ok(digest) }
    }
}

/// A compound value that is being walked.
struct Parts<'a> {
    walk: Walk<'a>,
    digest: u64,
    /// In a map, the digest of the last key.
    key: u64,
}

const fn mix(digest: u64, value: u64) -> u64 {
    let mixed =
        (digest.rotate_left(23) ^ value).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn mix_bytes(digest: u64, bytes: &[u8]) -> u64 {
    let word = |chunk: &[u8]| chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
    bytes.chunks(8).map(word).fold(mix(digest, bytes.len() as u64), mix)
}

fn named(kind: u64, names: &[Name]) -> u64 {
    names.iter().fold(kind, |digest, name| mix_bytes(digest, name.as_bytes()))
}

// The constant in each method below tags the kind of value in the digest.

macro_rules! numbers {
    ($($kind:literal $name:ident($type:ty))*) => {$(
        fn $name(self, value: $type) -> Result<u64, Error> { Ok(mix_bytes($kind, &value.to_le_bytes())) }
    )*};
}

/// Implements the compound serializers whose elements have a fixed order.
macro_rules! ordered {
    ($($kind:ident $name:ident($($field:ident)?))*) => {$(
        impl ser::$kind for Parts<'_> {
            type Ok = u64;
            type Error = Error;
            fn $name<T: Serialize + ?Sized>(&mut self, $($field: Name,)? part: &T) -> Result<(), Error> {
                self.digest = mix(named(self.digest, &[$($field)?]), self.walk.part(part)?);
                Ok(())
            }
            fn end(self) -> Result<u64, Error> { Ok(self.digest) }
        }
    )*};
}

type Name = &'static str;

impl<'a> Serializer for Walk<'a> {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = Parts<'a>;
    type SerializeTuple = Parts<'a>;
    type SerializeTupleStruct = Parts<'a>;
    type SerializeTupleVariant = Parts<'a>;
    type SerializeMap = Parts<'a>;
    type SerializeStruct = Parts<'a>;
    type SerializeStructVariant = Parts<'a>;

    numbers! {
        1 serialize_i8(i8) 2 serialize_i16(i16) 3 serialize_i32(i32) 4 serialize_i64(i64) 5 serialize_i128(i128)
        6 serialize_u8(u8) 7 serialize_u16(u16) 8 serialize_u32(u32) 9 serialize_u64(u64) 10 serialize_u128(u128)
        11 serialize_f32(f32) 12 serialize_f64(f64)
    }

    fn serialize_bool(self, value: bool) -> Result<u64, Error> {
        Ok(mix(13, value.into()))
    }

    fn serialize_char(self, value: char) -> Result<u64, Error> {
        Ok(mix(14, value.into()))
    }

    fn serialize_str(self, value: &str) -> Result<u64, Error> {
        Ok(mix_bytes(15, value.as_bytes()))
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<u64, Error> {
        Ok(mix_bytes(16, value))
    }

    fn serialize_none(self) -> Result<u64, Error> {
        self.nil(17)
    }

    fn serialize_unit(self) -> Result<u64, Error> {
        self.nil(18)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64, Error> {
        Ok(mix(19, Self { in_some: true, ..self }.part(value)?))
    }

    fn serialize_unit_struct(self, name: Name) -> Result<u64, Error> {
        Ok(self.begin(1, named(20, &[name]))?.digest)
    }

    fn serialize_unit_variant(self, name: Name, _: u32, variant: Name) -> Result<u64, Error> {
        Ok(named(21, &[name, variant]))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: Name,
        value: &T,
    ) -> Result<u64, Error> {
        Ok(mix(named(22, &[name]), self.part(value)?))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Result<u64, Error> {
        let parts = self.begin(1, named(23, &[name, variant]))?;
        Ok(mix(parts.digest, parts.walk.part(value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.begin(1, 24)
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(1, 25)
    }

    fn serialize_tuple_struct(self, name: Name, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(1, named(26, &[name]))
    }

    fn serialize_tuple_variant(
        self,
        name: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.begin(2, named(27, &[name, variant]))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<Parts<'a>, Error> {
        self.begin(1, 28)
    }

    fn serialize_struct(self, name: Name, _: usize) -> Result<Parts<'a>, Error> {
        self.begin(1, named(29, &[name]))
    }

    fn serialize_struct_variant(
        self,
        name: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts<'a>, Error> {
        self.begin(2, named(30, &[name, variant]))
    }

    fn is_human_readable(&self) -> bool {
        self.found.has_two_forms.set(true);
        false
    }
}

ordered! {
    SerializeTuple serialize_element()
    SerializeTupleStruct serialize_field()
    SerializeTupleVariant serialize_field()
    SerializeStruct serialize_field(field)
    SerializeStructVariant serialize_field(field)
}

impl ser::SerializeSeq for Parts<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, part: &T) -> Result<(), Error> {
        self.digest = self.digest.wrapping_add(mix(0, self.walk.part(part)?));
        Ok(())
    }

    fn end(self) -> Result<u64, Error> {
        Ok(self.digest)
    }
}

impl ser::SerializeMap for Parts<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.key = self.walk.part(key)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.digest = self.digest.wrapping_add(mix(self.key, self.walk.part(value)?));
        Ok(())
    }

    fn end(self) -> Result<u64, Error> {
        Ok(self.digest)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Debug;

    use serde::de::DeserializeOwned;
    use serde::{Deserialize, Serialize};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Unit;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Wrapped(Option<u8>);

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Patch {
        Set { name: Option<Option<u8>> },
    }

    fn judge<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
        let back: T = rmp_serde::from_slice(&rmp_serde::to_vec_named(&value).unwrap()).unwrap();
        assert_eq!(super::Shape::of(&value, 9).is_ok(), back == value, "{value:?}");
    }

    #[test]
    fn exactly_the_values_that_would_change_are_refused() {
        judge(Some(()));
        judge(Some(Unit));
        judge(Some(Ok::<(), ()>(())));
        for name in [None, Some(None), Some(Some(1))] {
            judge(name);
            judge(name.map(Wrapped));
            judge(Some(vec![(1_u128, name)]));
            judge(BTreeMap::from([(1, Patch::Set { name })]));
        }
    }
}
