//! Written by `tests/released/surface`. Do not edit.
//! Uses each public item of a release. It is compiled, never run.
#![allow(warnings)]

mod archive_1;
mod archive_2;
mod engine_1;
mod groups_1;
mod groups_2;
mod groups_cluster_1;
mod log_1;
mod log_memory_1;
mod log_wal_1;
mod offline_1;
mod offline_2;
mod paths_1;
mod pb_1;
mod pb_2;
mod pb_3;
mod pb_change_1;
mod pb_chunk_1;
mod pb_kept_1;
mod pb_outcome_1;
mod pb_raft_client_1;
mod pb_raft_server_1;
mod pb_refusal_1;
mod pb_refused_1;
mod pb_request_1;
mod pb_response_1;
mod pb_restore_1;
mod redb_1;
mod redb_2;
mod root_1;
mod root_10;
mod root_11;
mod root_12;
mod root_13;
mod root_14;
mod root_2;
mod root_3;
mod root_4;
mod root_5;
mod root_6;
mod root_7;
mod root_8;
mod root_9;
mod service_1;
mod sqlite_1;
mod testing_1;
mod testing_cluster_1;
mod testing_linearizability_1;
mod testing_linearizability_2;
mod testing_linearizability_3;
mod testing_linearizability_models_1;
mod testing_log_suite_1;
mod testing_rng_1;
mod testing_sim_1;
mod testing_sim_2;
mod testing_store_suite_1;
mod testing_transport_suite_1;
mod testing_vfs_1;
mod transport_1;
mod transport_2;
mod transport_grpc_1;
mod transport_memory_1;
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
