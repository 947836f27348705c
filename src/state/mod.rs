//! The Stores that the library supplies: a typed state in memory, in SQLite or in redb.

#[cfg(feature = "redb")]
pub mod redb;
#[cfg(feature = "sqlite")]
pub mod sqlite;
pub mod typed;
