//! The Store of `examples/jobs`, and a command for it.

#[path = "../../examples/jobs/first.rs"]
mod first;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
#[path = "../../examples/jobs/store.rs"]
mod store;

pub(crate) use store::Jobs;

/// A command that enqueues a job with a text of `size` bytes.
pub(crate) fn enqueue(_key: u64, size: usize) -> Vec<u8> {
    serde_json::to_vec(&queue::Command::Enqueue { text: "x".repeat(size) }).unwrap()
}
