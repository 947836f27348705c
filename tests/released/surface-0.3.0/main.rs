//! Written by `tests/released/surface`. Do not edit.
//! Has the checks that no earlier surface has. It is compiled, never run.
#![allow(warnings)]

mod groups_1;
mod groups_2;
mod groups_cluster_1;
mod log_1;
mod offline_1;
mod paths_1;
mod pb_raft_server_1;
mod redb_1;
mod redb_2;
mod root_1;
mod root_2;
mod root_3;
mod root_4;
mod sqlite_1;
mod testing_1;
mod testing_sim_1;
mod testing_store_suite_1;
mod testing_transport_suite_1;
mod testing_vfs_1;
mod transport_1;
mod transport_wire_1;
mod typed_1;
mod typed_2;
mod vfs_1;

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
