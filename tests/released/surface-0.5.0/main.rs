//! Written by `tests/released/surface`. Do not edit.
//! Has the checks that no earlier surface has. It is compiled, never run.
#![allow(warnings)]

mod archive_1;
mod engine_1;
mod groups_1;
mod groups_cluster_1;
mod log_1;
mod log_wal_1;
mod offline_1;
mod paths_1;
mod redb_1;
mod root_1;
mod root_2;
mod service_1;
mod sqlite_1;
mod testing_store_suite_1;
mod transport_1;
mod transport_2;
mod transport_wire_1;
mod typed_1;

/// A value of exactly this type: no coercion hides a change.
struct Is<T>(T);

trait Exactly: Sized {
    fn exactly(self) -> Is<Self> {
        Is(self)
    }
}

impl<T> Exactly for T {}

fn any<T>() -> T {
    loop {}
}

fn send(_: impl Send) {}
