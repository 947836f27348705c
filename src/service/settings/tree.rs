//! Settings before they have a type. Files are read into a tree, and types are read from it.
//!
//! Variables and flags are always text, and only the type knows what `1` or `a,b` means. So text
//! becomes a number, a boolean or a list where the type asks for one, and is never guessed at.
//!
//! So `Tree` has both roles of serde. It implements `Deserialize`, with which `file.rs` reads TOML
//! or JSON into it. And it is a `Deserializer`, from which `Sources::parse` reads a type such as
//! `Config`.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::value::{
    MapAccessDeserializer, MapDeserializer, SeqDeserializer, StringDeserializer,
};
use serde::de::{Error, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

pub(super) type Table = BTreeMap<String, Tree>;

pub(super) enum Tree {
    Table(Table),
    List(Vec<Tree>),
    Text(String),
    /// A number, a boolean or null.
    Scalar(Value),
}

/// Why a tree does not fit a type.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mismatch {
    #[error("unknown setting")]
    Unknown { known: &'static [&'static str] },
    #[error("{0}")]
    Invalid(String),
}

impl Error for Mismatch {
    fn custom<T: fmt::Display>(reason: T) -> Self {
        Self::Invalid(reason.to_string())
    }

    fn unknown_field(_: &str, known: &'static [&'static str]) -> Self {
        Self::Unknown { known }
    }
}

impl<'de> Deserialize<'de> for Tree {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(TreeVisitor)
    }
}

struct TreeVisitor;

impl<'de> Visitor<'de> for TreeVisitor {
    type Value = Tree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a setting")
    }

    fn visit_unit<E: Error>(self) -> Result<Tree, E> {
        Ok(Tree::NULL)
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Tree, E> {
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Tree, E> {
        // A `Value` would turn these into null.
        if !value.is_finite() {
            return Err(E::custom("expected a finite number"));
        }
        Ok(Tree::Scalar(value.into()))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Tree, E> {
        Ok(Tree::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Tree, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Tree::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Tree, A::Error> {
        let mut table = Table::new();
        while let Some((key, value)) = entries.next_entry::<String, Tree>()? {
            if table.insert(key.clone(), value).is_some() {
                return Err(A::Error::custom(format!("{key} is set twice")));
            }
        }
        Ok(Tree::Table(table))
    }
}

impl Tree {
    pub(super) const NULL: Self = Self::Scalar(Value::Null);

    /// Turns a text that spells a boolean or a number into that value. All else stays as it is.
    fn into_scalar(self) -> Self {
        let Self::Text(text) = &self else { return self };
        match text.parse::<Value>() {
            Ok(value @ (Value::Bool(_) | Value::Number(_))) => Self::Scalar(value),
            _ => self,
        }
    }
}

/// The entries of a table for a visitor. The keys are trees too, so that a key such as `"1"` can be
/// read as a number.
fn entries<'de>(table: Table) -> impl MapAccess<'de, Error = Mismatch> {
    let entries = table.into_iter().map(|(key, value)| (Tree::Text(key), value));
    MapDeserializer::<_, Mismatch>::new(entries)
}

impl IntoDeserializer<'_, Mismatch> for Tree {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

// Defines the methods by which a type asks for a number or a boolean. Each converts text first.
macro_rules! scalars {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
            self.into_scalar().deserialize_any(visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Tree {
    type Error = Mismatch;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self {
            Self::Table(table) => visitor.visit_map(entries(table)),
            Self::List(list) => {
                SeqDeserializer::<_, Mismatch>::new(list.into_iter()).deserialize_any(visitor)
            }
            Self::Text(text) => visitor.visit_string(text),
            Self::Scalar(Value::Number(number)) => {
                number.deserialize_any(visitor).map_err(Mismatch::custom)
            }
            Self::Scalar(Value::Bool(value)) => visitor.visit_bool(value),
            Self::Scalar(_) => visitor.visit_unit(),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self {
            Self::Scalar(Value::Null) => visitor.visit_none(),
            value => visitor.visit_some(value),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        let Self::Text(text) = &self else { return self.deserialize_any(visitor) };
        let items = text.split(',').map(|item| Self::Text(item.trim().to_owned()));
        Self::List(items.collect()).deserialize_any(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Mismatch> {
        match self {
            Self::Text(name) => visitor.visit_enum(StringDeserializer::<Mismatch>::new(name)),
            Self::Table(table) if table.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(entries(table)))
            }
            other => other.deserialize_any(visitor),
        }
    }

    scalars! {
        deserialize_bool deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    serde::forward_to_deserialize_any! {
        char str string bytes byte_buf unit unit_struct tuple tuple_struct map struct identifier
        ignored_any
    }
}
