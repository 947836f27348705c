//! Written by `tests/released/surface`. Do not edit.
//! Has the checks that no earlier surface has. It is compiled, never run.
#![allow(warnings)]

mod log_1;
mod log_wal_1;
mod offline_1;
mod paths_1;
mod pb_1;
mod pb_2;
mod pb_kept_1;
mod pb_refused_1;
mod pb_restore_1;
mod root_1;
mod root_2;
mod root_3;
mod testing_linearizability_1;
mod testing_linearizability_models_1;
mod testing_log_suite_1;
mod testing_rng_1;
mod testing_sim_1;
mod testing_store_suite_1;
mod testing_vfs_1;
mod transport_1;
mod transport_grpc_1;
mod transport_memory_1;
mod typed_1;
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
