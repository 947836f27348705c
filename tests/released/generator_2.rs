//! Writes the states of `generator.rs` and `states_2.rs`. `make` beside this file runs it as an example of release
//! 0.2.0, with the Store of that release's jobs example.
#![expect(clippy::print_stdout, reason = "a program talks to the one that started it")]

#[expect(dead_code, reason = "its main function is for release 0.1.0")]
mod generator;
#[path = "../../examples/jobs/once.rs"]
mod once;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
#[path = "../../examples/jobs/shrinking.rs"]
mod shrinking;
#[path = "../../examples/jobs/smooth.rs"]
mod smooth;
mod states_2;
#[path = "../../examples/jobs/store.rs"]
mod store;
mod stores;

#[tokio::main]
async fn main() -> Result<(), generator::Failure> {
    generator::run(&[generator::STATES, states_2::STATES].concat(), states_2::reach).await
}
