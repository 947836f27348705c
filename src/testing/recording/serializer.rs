//! Converts a value of the user's type to a [`Value`].

use serde::de::value::Error;
use serde::ser::{self, Error as _, Serialize, Serializer};

use super::value::Value;

/// A value with more levels is refused, because storing, comparing and printing it all recurse.
const MAX_DEPTH: usize = 128;
/// The collections with an order, besides slices. Any other may be hashed, and counts as a set.
const ORDERED: [&str; 3] = ["Vec", "VecDeque", "LinkedList"];

/// # Errors
/// If the value fails to serialize, or is nested too deeply.
pub(super) fn to_value<T: Serialize>(value: &T) -> Result<Value, String> {
    value.serialize(Level(0)).map_err(|e| e.to_string())
}

/// Whether a collection has an order. serde passes a `Vec` and a `HashSet` to the same method,
/// so only the name of the type tells them apart.
fn is_ordered(type_name: &str) -> bool {
    let name = type_name.trim_start_matches('&');
    let path = name.split('<').next().unwrap_or(name);
    name.starts_with('[') || path.rsplit("::").next().is_some_and(|last| ORDERED.contains(&last))
}

/// The serializer for a value at this depth.
#[derive(Clone, Copy)]
struct Level(usize);

impl Level {
    fn part<T: Serialize + ?Sized>(self, part: &T) -> Result<Value, Error> {
        if self.0 == MAX_DEPTH {
            let reason = format!("a recording holds values of at most {MAX_DEPTH} levels");
            return Err(Error::custom(reason));
        }
        part.serialize(Self(self.0 + 1))
    }

    fn begin(self, variant: Option<Name>) -> Parts {
        Parts { level: self, variant, items: Vec::new(), fields: Vec::new(), is_flattened: false }
    }
}

/// A compound value that is being converted.
struct Parts {
    level: Level,
    variant: Option<Name>,
    /// The items of a sequence, or the keys and values of a map in turn.
    items: Vec<Value>,
    fields: Vec<(String, Value)>,
    /// Whether this map has no length, which is how serde writes a struct with `flatten`.
    is_flattened: bool,
}

impl Parts {
    fn push<T: Serialize + ?Sized>(&mut self, part: &T) -> Result<(), Error> {
        self.items.push(self.level.part(part)?);
        Ok(())
    }
}

fn wrap(variant: Option<Name>, value: Value) -> Value {
    match variant {
        Some(name) => Value::Variant(name.to_owned(), Box::new(value)),
        None => value,
    }
}

fn set(mut items: Vec<Value>) -> Value {
    items.sort();
    Value::Set(items)
}

type Name = &'static str;
type Converted = Result<Value, Error>;

macro_rules! scalars {
    ($($name:ident($type:ty))*) => {$(
        fn $name(self, value: $type) -> Converted { Ok(Value::Scalar(value.to_string())) }
    )*};
}

impl Serializer for Level {
    type Ok = Value;
    type Error = Error;
    type SerializeSeq = Parts;
    type SerializeTuple = Parts;
    type SerializeTupleStruct = Parts;
    type SerializeTupleVariant = Parts;
    type SerializeMap = Parts;
    type SerializeStruct = Parts;
    type SerializeStructVariant = Parts;

    scalars! {
        serialize_bool(bool) serialize_f64(f64)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
    }

    fn serialize_f32(self, value: f32) -> Converted {
        self.serialize_f64(value.into())
    }

    fn serialize_char(self, value: char) -> Converted {
        Ok(Value::Text(value.into()))
    }

    fn serialize_str(self, value: &str) -> Converted {
        Ok(Value::Text(value.into()))
    }

    fn serialize_bytes(self, value: &[u8]) -> Converted {
        Ok(Value::Tuple(value.iter().map(|byte| Value::Scalar(byte.to_string())).collect()))
    }

    fn serialize_none(self) -> Converted {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Converted {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Converted {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: Name) -> Converted {
        Ok(Value::Null)
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Converted {
        Ok(wrap(Some(variant), Value::Null))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Converted {
        self.part(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Converted {
        Ok(wrap(Some(variant), self.part(value)?))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, items: I) -> Converted {
        let items = items.into_iter().map(|item| self.part(&item)).collect::<Result<_, _>>()?;
        Ok(if is_ordered(std::any::type_name::<I>()) { Value::List(items) } else { set(items) })
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Parts, Error> {
        Ok(self.begin(None))
    }

    fn serialize_tuple(self, _: usize) -> Result<Parts, Error> {
        Ok(self.begin(None))
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Result<Parts, Error> {
        Ok(self.begin(None))
    }

    fn serialize_tuple_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts, Error> {
        Ok(self.begin(Some(variant)))
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Parts, Error> {
        Ok(Parts { is_flattened: len.is_none(), ..self.begin(None) })
    }

    fn serialize_struct(self, _: Name, _: usize) -> Result<Parts, Error> {
        Ok(self.begin(None))
    }

    fn serialize_struct_variant(
        self,
        _: Name,
        _: u32,
        variant: Name,
        _: usize,
    ) -> Result<Parts, Error> {
        Ok(self.begin(Some(variant)))
    }
}

/// Implements the compound serializers for items without names.
macro_rules! items {
    ($($kind:ident $name:ident $make:path;)*) => {$(
        impl ser::$kind for Parts {
            type Ok = Value;
            type Error = Error;
            fn $name<T: Serialize + ?Sized>(&mut self, part: &T) -> Result<(), Error> { self.push(part) }
            fn end(self) -> Converted { Ok(wrap(self.variant, $make(self.items))) }
        }
    )*};
}

items! {
    SerializeSeq serialize_element set;
    SerializeTuple serialize_element Value::Tuple;
    SerializeTupleStruct serialize_field Value::Tuple;
    SerializeTupleVariant serialize_field Value::Tuple;
}

/// Implements the compound serializers for fields with names.
macro_rules! fields {
    ($($kind:ident)*) => {$(
        impl ser::$kind for Parts {
            type Ok = Value;
            type Error = Error;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, part: &T) -> Result<(), Error> {
                self.fields.push((name.to_owned(), self.level.part(part)?));
                Ok(())
            }
            fn skip_field(&mut self, name: Name) -> Result<(), Error> {
                self.fields.push((name.to_owned(), Value::Skipped));
                Ok(())
            }
            fn end(self) -> Converted { Ok(wrap(self.variant, Value::Struct(self.fields))) }
        }
    )*};
}

fields! { SerializeStruct SerializeStructVariant }

impl ser::SerializeMap for Parts {
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        self.push(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.push(value)
    }

    fn end(self) -> Converted {
        let mut items = self.items.into_iter();
        let mut pairs: Vec<_> = std::iter::from_fn(|| items.next().zip(items.next())).collect();
        pairs.sort();
        if !self.is_flattened {
            return Ok(Value::Map(pairs));
        }
        let field = |(key, value): (Value, Value)| match key {
            Value::Text(name) => (name, value),
            other => (other.to_string(), value),
        };
        Ok(Value::Struct(pairs.into_iter().map(field).collect()))
    }
}
