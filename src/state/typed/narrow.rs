//! Writes a 128-bit number as an ordinary integer if it fits into 64 bits.
//!
//! rmp-serde writes 16 bytes otherwise, which an untagged enum may take for a string. It reads both
//! forms. The same wrapper applies the [`Style`] of a format, and takes the notes of a `layout`.
//!
//! `MessagePack::encode` serializes every value through `Narrow`. A *nil* is MessagePack's value
//! for `None` and `()`, and `bin` is its type for bytes.

use std::any::type_name;

use serde::ser::{self, Serialize, SerializeSeq as _, Serializer};

use super::fields::layout::{Notes, Role};
use super::nils::{self, MAX_SOMES, TOO_MANY_SOMES};
use super::scalar::packed_length;
use super::shape::{copy_bytes, somes_around_nil};

/// Wraps a value, a serializer or a compound serializer, so that 128-bit integers at any depth are
/// written as 64-bit ones where they fit.
pub(super) struct Narrow<T> {
    pub(super) wrapped: T,
    pub(super) style: Style,
}

/// Flags for how a value is written. They are values and not types: rmp-serde has other types of
/// serializers for such options, but a program would compile each `Serialize` again for each.
#[derive(Clone, Copy)]
pub(super) struct Style(u8);

impl Style {
    pub(super) const COMPACT: Self = Self(0);
    /// A type with two forms writes the readable one.
    pub(super) const READABLE: Self = Self(1);
    /// A long list of bytes becomes a `bin`.
    pub(super) const PACKED: Self = Self(2);
    /// Each nil is reported to [`nils::note`].
    pub(super) const NOTING_NILS: Self = Self(4);
    /// A unit struct becomes a nil, and not an empty array.
    pub(super) const NIL_UNITS: Self = Self(8);
    /// Each entry is reported to [`Notes`].
    pub(super) const NOTING_FIELDS: Self = Self(16);
    /// The innermost map has no known length, as which serde writes a struct with `flatten`.
    const FLAT: Self = Self(32);

    pub(super) fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    #[inline]
    pub(super) fn has(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    #[inline]
    fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Runs `note` if this style takes notes.
    #[inline(always)]
    pub(super) fn note(self, note: impl FnOnce(Notes)) {
        if self.has(Self::NOTING_FIELDS) {
            note(Notes { is_readable: self.has(Self::READABLE) });
        }
    }
}

impl<T: Serialize + ?Sized> Serialize for Narrow<&T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.style.note(|notes| notes.enter(type_name::<T>()));
        // `collect_seq` gives the same bytes, but can take them only one by one.
        if let Ok(bytes) = castaway::cast!(self.wrapped, &Vec<u8>)
            && self.style.has(Style::PACKED)
            && packed_length(type_name::<&u8>(), bytes.iter().size_hint()).is_some()
        {
            return serializer.serialize_bytes(bytes);
        }
        self.wrapped.serialize(Narrow { wrapped: serializer, style: self.style })
    }
}

type Name = &'static str;

/// Forwards the serializer methods for scalars.
macro_rules! plain {
    ($($name:ident($($arg:ident: $type:ty),*))*) => {$(
        fn $name(self, $($arg: $type),*) -> Result<S::Ok, S::Error> { self.wrapped.$name($($arg),*) }
    )*};
}

/// Forwards the serializer methods for newtypes. The closure takes their notes.
macro_rules! around {
    ($($name:ident($($arg:ident: $type:ty),*) $(=> $note:expr)?;)*) => {$(
        fn $name<T: Serialize + ?Sized>(self, $($arg: $type,)* value: &T) -> Result<S::Ok, S::Error> {
            $(self.style.note($note);)?
            self.wrapped.$name($($arg,)* &Narrow { wrapped: value, style: self.style })
        }
    )*};
}

/// Forwards the serializer methods that begin a compound value. The closure takes their notes.
macro_rules! begin {
    ($($kind:ident $name:ident($($arg:ident: $type:ty),*) $(=> $note:expr)?;)*) => {$(
        type $kind = Narrow<S::$kind>;
        fn $name(self, $($arg: $type),*) -> Result<Self::$kind, S::Error> {
            $(self.style.note($note);)?
            Ok(Narrow { wrapped: self.wrapped.$name($($arg),*)?, style: self.style })
        }
    )*};
}

/// Implements the compound serializers whose elements have positions.
macro_rules! parts {
    ($($kind:ident $name:ident)*) => {$(
        impl<S: ser::$kind> ser::$kind for Narrow<S> {
            type Ok = S::Ok;
            type Error = S::Error;
            fn $name<T: Serialize + ?Sized>(&mut self, part: &T) -> Result<(), S::Error> {
                self.wrapped.$name(&Narrow { wrapped: part, style: self.style })
            }
            fn end(self) -> Result<S::Ok, S::Error> { self.wrapped.end() }
        }
    )*};
}

/// Implements the compound serializers whose fields have names.
macro_rules! structs {
    ($($kind:ident)*) => {$(
        impl<S: ser::$kind> ser::$kind for Narrow<S> {
            type Ok = S::Ok;
            type Error = S::Error;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, part: &T) -> Result<(), S::Error> {
                self.style.note(|notes| notes.field(type_name::<T>(), role_of::<T>()));
                self.wrapped.serialize_field(name, &Narrow { wrapped: part, style: self.style })
            }
            fn skip_field(&mut self, name: Name) -> Result<(), S::Error> {
                self.style.note(|notes| notes.skip(name));
                Ok(())
            }
            fn end(self) -> Result<S::Ok, S::Error> {
                self.style.note(Notes::close);
                self.wrapped.end()
            }
        }
    )*};
}

/// The compiler decides this condition.
#[inline]
fn is_str<T: ?Sized>() -> bool {
    type_name::<T>() == type_name::<str>()
}

#[inline]
fn role_of<T: ?Sized>() -> Role {
    if is_str::<T>() { Role::Tag } else { Role::Plain }
}

impl<S: Serializer> Serializer for Narrow<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    plain! {
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64)
        serialize_bool(v: bool) serialize_f32(v: f32) serialize_f64(v: f64) serialize_char(v: char)
        serialize_str(v: &str) serialize_bytes(v: &[u8])
        serialize_unit_variant(name: Name, at: u32, variant: Name)
    }

    around! {
        serialize_newtype_struct(name: Name);
        serialize_newtype_variant(name: Name, at: u32, variant: Name) => Notes::key;
    }

    begin! {
        SerializeSeq serialize_seq(len: Option<usize>);
        SerializeTuple serialize_tuple(len: usize);
        SerializeTupleStruct serialize_tuple_struct(name: Name, len: usize);
        SerializeTupleVariant serialize_tuple_variant(name: Name, at: u32, variant: Name, len: usize)
            => Notes::key;
        SerializeStruct serialize_struct(name: Name, len: usize) => |notes| notes.open(name);
        SerializeStructVariant serialize_struct_variant(name: Name, at: u32, variant: Name, len: usize)
            => |notes| { notes.key(); notes.open(variant) };
    }

    type SerializeMap = Narrow<S::SerializeMap>;

    fn serialize_map(self, len: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        self.style.note(|notes| notes.open(""));
        let style = match len {
            Some(_) => self.style.without(Style::FLAT),
            None => self.style.with(Style::FLAT),
        };
        Ok(Narrow { wrapped: self.wrapped.serialize_map(len)?, style })
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.serialize_unit()
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        if self.style.has(Style::NOTING_NILS) {
            nils::note(0);
        }
        self.wrapped.serialize_unit()
    }

    fn serialize_unit_struct(self, name: Name) -> Result<S::Ok, S::Error> {
        if self.style.has(Style::NIL_UNITS) {
            return self.serialize_unit();
        }
        self.wrapped.serialize_unit_struct(name)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        // In format 4, a nil inside `Some`s is written as a plain nil, and the number of `Some`s
        // goes into the header. 0 means that the value is no nil, or that the format is another.
        let somes = if self.style.has(Style::NOTING_NILS) {
            somes_around_nil(value, self.style.has(Style::NIL_UNITS))
        } else {
            0
        };
        match somes {
            0 => self.wrapped.serialize_some(&Narrow { wrapped: value, style: self.style }),
            1..=MAX_SOMES => {
                nils::note(somes);
                self.wrapped.serialize_unit()
            }
            _ => Err(ser::Error::custom(TOO_MANY_SOMES)),
        }
    }

    fn serialize_i128(self, value: i128) -> Result<S::Ok, S::Error> {
        match i64::try_from(value) {
            Ok(value) => self.wrapped.serialize_i64(value),
            Err(_) => self.wrapped.serialize_i128(value),
        }
    }

    fn serialize_u128(self, value: u128) -> Result<S::Ok, S::Error> {
        match u64::try_from(value) {
            Ok(value) => self.wrapped.serialize_u64(value),
            Err(_) => self.wrapped.serialize_u128(value),
        }
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Result<S::Ok, S::Error> {
        let mut items = items.into_iter();
        let hint @ (least, most) = items.size_hint();
        if let Some(length) = packed_length(type_name::<I::Item>(), hint)
            && self.style.has(Style::PACKED)
        {
            let mut bytes = vec![0; length];
            copy_bytes(&mut items, &mut bytes);
            return self.wrapped.serialize_bytes(&bytes);
        }

        let mut list = self.serialize_seq(if most == Some(least) { most } else { None })?;
        for item in items {
            list.serialize_element(&item)?;
        }
        list.end()
    }

    fn is_human_readable(&self) -> bool {
        self.style.has(Style::READABLE) || self.wrapped.is_human_readable()
    }
}

parts! {
    SerializeSeq serialize_element
    SerializeTuple serialize_element
    SerializeTupleStruct serialize_field
    SerializeTupleVariant serialize_field
}

structs! { SerializeStruct SerializeStructVariant }

impl<S: ser::SerializeMap> ser::SerializeMap for Narrow<S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        let is_flat = self.style.has(Style::FLAT);
        self.style
            .note(|notes| if is_flat { notes.field("", Role::Flattened) } else { notes.key() });
        let style = self.style.without(Style::NOTING_FIELDS);
        self.wrapped.serialize_key(&Narrow { wrapped: key, style })
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        self.wrapped.serialize_value(&Narrow { wrapped: value, style: self.style })
    }

    fn serialize_entry<K, V>(&mut self, key: &K, value: &V) -> Result<(), S::Error>
    where
        K: Serialize + ?Sized,
        V: Serialize + ?Sized,
    {
        // serde writes the fields beside `flatten` with such a key, and no collection has one.
        if is_str::<K>() {
            self.style.note(|notes| {
                let of = type_name::<V>();
                let is_option = of.starts_with("core::option::");
                notes.field(of, if is_option { Role::Optional } else { role_of::<V>() });
            });
            self.wrapped.serialize_key(&Narrow { wrapped: key, style: self.style })?;
        } else {
            self.serialize_key(key)?;
        }
        self.serialize_value(value)
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.style.note(Notes::close);
        self.wrapped.end()
    }
}
