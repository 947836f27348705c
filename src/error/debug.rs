//! `Debug` for [`Error`]: the form that a derive would print, followed by the remedy.
//!
//! A `main` that returns an error prints `Debug`, and so does `unwrap`.

use std::fmt;

use super::{Error, StorageError};

/// Formats the listed variants as `#[derive(Debug)]` does. A missing variant or field does not
/// compile.
macro_rules! as_derived {
    (
        $error:ident, $f:ident,
        units: $($unit:ident),*;
        tuples: $($tuple:ident),*;
        structs: $($name:ident { $($field:ident),* }),*;
    ) => {
        match $error {
            $(Error::$unit => $f.write_str(stringify!($unit)),)*
            $(Error::$tuple(value) => $f.debug_tuple(stringify!($tuple)).field(value).finish(),)*
            $(Error::$name { $($field),* } => {
                $f.debug_struct(stringify!($name))$(.field(stringify!($field), $field))*.finish()
            })*
        }
    };
}

/// Prints the variant and its fields. The message follows if it has a cause or a remedy that the
/// fields lack, so `main` can return this error.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_variant(self, f)?;
        if message_adds_to_fields(self) {
            write!(f, ": {self}")?;
        }
        Ok(())
    }
}

fn write_variant(error: &Error, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    as_derived! {
        error, f,
        units: NoLeader, Dropped, ShuttingDown, Timeout, Reentrant;
        tuples: Rejected, Invalid, Fatal, Membership, WrongCluster, Storage, PermissionDenied;
        structs:
            NotLeader { leader },
            NotReady { reason, cause, needs_operator },
            Overloaded { what, bound },
            TooLarge { size, limit },
            DiskFull { node, free, reserve },
            Unknown { reason },
            ReplyLost { reason },
            NoSuchGroup { name },
            NotHere { name },
            Removed { node },
            ClusterExists { addr, cluster },
            Config { field, reason },
            Listen { addr, hint, source },
            DataDir { dir, reason },
            Unreachable { addr, reason },
            StoreFailed { index, reason, remedy },
            Internal { part, reason };
    }
}

/// False where the message would only repeat the fields, which can be several sentences long.
fn message_adds_to_fields(error: &Error) -> bool {
    use StorageError::{Contract, Corrupt, Foreign, Io, Locked, Poisoned, StoreLost};
    match error {
        Error::NoLeader
        | Error::Dropped
        | Error::ShuttingDown
        | Error::Overloaded { .. }
        | Error::TooLarge { .. }
        | Error::DiskFull { .. }
        | Error::Timeout
        | Error::Reentrant
        | Error::NoSuchGroup { .. }
        | Error::NotHere { .. }
        | Error::Removed { .. }
        | Error::ClusterExists { .. }
        | Error::Storage(Locked(_) | Poisoned | StoreLost { .. }) => true,
        Error::Rejected(_)
        | Error::Invalid(_)
        | Error::Fatal(_)
        | Error::NotLeader { .. }
        | Error::NotReady { .. }
        | Error::Unknown { .. }
        | Error::ReplyLost { .. }
        | Error::Membership(_)
        | Error::WrongCluster(_)
        | Error::Config { .. }
        | Error::Listen { .. }
        | Error::DataDir { .. }
        | Error::Unreachable { .. }
        | Error::StoreFailed { .. }
        | Error::Internal { .. }
        | Error::PermissionDenied(_)
        | Error::Storage(Io { .. } | Corrupt { .. } | Foreign { .. } | Contract(_)) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_follows_the_derived_form() {
        for (error, derived) in [
            (Error::Timeout, "Timeout"),
            (Error::Removed { node: 3 }, "Removed { node: 3 }"),
            (Error::TooLarge { size: 9, limit: 8 }, "TooLarge { size: 9, limit: 8 }"),
            (Error::Storage(StorageError::Locked("data".into())), r#"Storage(Locked("data"))"#),
        ] {
            assert_eq!(format!("{error:?}"), format!("{derived}: {error}"));
        }
    }

    #[test]
    fn a_remedy_in_a_field_is_printed_once() {
        let error = Error::Config { field: "peers", reason: "add a port".to_owned() };
        assert_eq!(format!("{error:?}"), r#"Config { field: "peers", reason: "add a port" }"#);
    }

    /// A Store may have put this text into its replicated state.
    #[test]
    fn a_rejection_has_only_the_derived_form() {
        let error = Error::rejected("sold out");
        assert_eq!(format!("{error:?}"), r#"Rejected("sold out")"#);
        assert_eq!(format!("{error:#?}"), "Rejected(\n    \"sold out\",\n)");
    }
}
