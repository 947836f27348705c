//! Finds values that MessagePack would give back changed.
//!
//! It writes `None` and `()` as nil, and `Some(x)` as `x`. So `Some(None)` and `Some(())` would come back as `None`,
//! and a replica that restores a snapshot would differ from the others.

use rmp_serde::encode::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};

/// Walks through a value.
///
/// # Errors
/// It holds a `Some` that would be read as `None`.
pub(super) fn check<T: Serialize + ?Sized>(value: &T) -> Result<(), Error> {
    value.serialize(Walk { in_some: false })
}

struct Walk {
    /// Whether the value is directly inside a `Some`.
    in_some: bool,
}

/// Methods for values that are never nil.
macro_rules! plain {
    ($($name:ident($($arg:ty),*))*) => {
        $(fn $name(self, $(_: $arg),*) -> Result<(), Error> { Ok(()) })*
    };
}

/// Methods that begin a value with parts.
macro_rules! begin {
    ($($kind:ident $name:ident($($arg:ty),*))*) => {$(
        type $kind = Self;
        fn $name(self, $(_: $arg),*) -> Result<Self, Error> { Ok(self) }
    )*};
}

/// Checks each part of such a value.
macro_rules! parts {
    ($($kind:ident { $($name:ident($($arg:ty)?))* })*) => {$(
        impl ser::$kind for Walk {
            type Ok = ();
            type Error = Error;
            $(fn $name<T: Serialize + ?Sized>(&mut self, $(_: $arg,)? part: &T) -> Result<(), Error> {
                check(part)
            })*
            fn end(self) -> Result<(), Error> { Ok(()) }
        }
    )*};
}

type Name = &'static str;

impl Serializer for Walk {
    type Ok = ();
    type Error = Error;

    plain! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_f32(f32) serialize_f64(f64) serialize_char(char) serialize_str(&str)
        serialize_bytes(&[u8]) serialize_unit_struct(Name) serialize_unit_variant(Name, u32, Name)
    }

    begin! {
        SerializeSeq serialize_seq(Option<usize>)
        SerializeTuple serialize_tuple(usize)
        SerializeTupleStruct serialize_tuple_struct(Name, usize)
        SerializeTupleVariant serialize_tuple_variant(Name, u32, Name, usize)
        SerializeMap serialize_map(Option<usize>)
        SerializeStruct serialize_struct(Name, usize)
        SerializeStructVariant serialize_struct_variant(Name, u32, Name, usize)
    }

    fn serialize_none(self) -> Result<(), Error> {
        let reason = "MessagePack would turn Some(None) or Some(()) into None: use an enum or a bool \
                      in its place, or another typed::Codec";
        if self.in_some { Err(Error::custom(reason)) } else { Ok(()) }
    }

    fn serialize_unit(self) -> Result<(), Error> {
        self.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        value.serialize(Self { in_some: true })
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: Name,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        _: Name,
        value: &T,
    ) -> Result<(), Error> {
        check(value)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

parts! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeStruct { serialize_field(Name) }
    SerializeStructVariant { serialize_field(Name) }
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
        assert_eq!(super::check(&value).is_ok(), back == value, "{value:?}");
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
