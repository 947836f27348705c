//! Folds the fields, items and entries of a compound value into its digest.
//!
//! These are serde's traits for compound values, implemented for `Parts`. The fields of a tuple are
//! chained with `mix`, so their order counts. `Parts::add` ignores the order, and
//! `Parts::add_in_doubt` also marks the digest of a state as partial once two items differ. A
//! *blank* field is `None`, zero, false or empty, and has a digest below `KINDS`.

use std::any::type_name;

use rmp_serde::encode::Error;
use serde::ser::{self, Serialize};

use super::{Entries, Name, Parts};
use crate::state::typed::scalar::{KINDS, named};
use crate::state::typed::stored::Origin;
use crate::state::typed::unwritten::Written;
use crate::types::digest::mix;

/// Implements the compound serializers whose fields have positions.
macro_rules! tuples {
    ($($kind:ident $name:ident)*) => {$(
        impl ser::$kind for Parts<'_> {
            type Ok = u64;
            type Error = Error;
            fn $name<T: Serialize + ?Sized>(&mut self, field: &T) -> Result<(), Error> {
                self.digest = mix(self.digest, self.walk.field(field)?);
                Ok(())
            }
            fn end(self) -> Result<u64, Error> { Ok(self.digest) }
        }
    )*};
}

/// Implements the compound serializers whose fields have names.
macro_rules! structs {
    ($($kind:ident)*) => {$(
        impl ser::$kind for Parts<'_> {
            type Ok = u64;
            type Error = Error;
            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, field: &T) -> Result<(), Error> {
                self.walk.found.note(|written| written.field(name));
                let name = named(0, &[name]);
                let blanks = &self.walk.found.blanks;
                // A blank field stays out of the digest: see `Shape::digest`.
                match self.walk.field(field)? {
                    blank @ ..KINDS => blanks.set(blanks.get().wrapping_add(mix(name, blank))),
                    digest => self.add(name, digest),
                }
                Ok(())
            }
            fn skip_field(&mut self, name: Name) -> Result<(), Error> {
                self.walk.found.note(|written| written.field(name));
                Ok(())
            }
            fn end(self) -> Result<u64, Error> {
                self.walk.found.note(Written::end);
                Ok(self.digest)
            }
        }
    )*};
}

tuples! {
    SerializeTuple serialize_element
    SerializeTupleStruct serialize_field
    SerializeTupleVariant serialize_field
}

structs! { SerializeStruct SerializeStructVariant }

impl ser::SerializeSeq for Parts<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, part: &T) -> Result<(), Error> {
        self.add_in_doubt(0, self.walk.part(part, Origin::Unknown)?);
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
        self.key = self.walk.part(key, Origin::Unknown)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.add_in_doubt(self.key, self.walk.part(value, Origin::Unknown)?);
        Ok(())
    }

    fn serialize_entry<K, V>(&mut self, key: &K, value: &V) -> Result<(), Error>
    where
        K: Serialize + ?Sized,
        V: Serialize + ?Sized,
    {
        let (key, value) = match self.entries {
            Entries::Json => {
                (self.walk.part(key, Origin::Stored)?, self.walk.part(value, Origin::Stored)?)
            }
            Entries::Fields if type_name::<K>() == type_name::<str>() => {
                (self.walk.part(key, Origin::FieldName)?, self.walk.field(value)?)
            }
            Entries::Fields | Entries::Unknown => {
                return self.serialize_key(key).and_then(|()| self.serialize_value(value));
            }
        };
        self.add(key, value);
        Ok(())
    }

    fn end(self) -> Result<u64, Error> {
        Ok(self.digest)
    }
}
