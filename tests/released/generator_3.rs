//! Writes the states of `generator.rs`, `states_2.rs` and `states_3.rs`, and the pins. `make` beside
//! this file runs it as an example of release 0.3.0, with the Store of that release's jobs example.
#![expect(clippy::print_stdout, reason = "a program talks to the one that started it")]

mod books;
#[path = "../../examples/jobs/first.rs"]
mod first;
#[expect(dead_code, reason = "its main function is for release 0.1.0")]
mod generator;
mod pins;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
#[expect(dead_code, reason = "only the tests list groups")]
mod shelves;
mod states_2;
mod states_3;
#[path = "../../examples/jobs/store.rs"]
mod store;
mod stores;
mod write_pins;

use std::path::Path;

use generator::Failure;
use write_pins::write_pins;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match &args[..] {
        [root, part] if part == "pins" => write_pins(Path::new(root)).await,
        _ => {
            let states = [&generator::STATES[..], &states_2::STATES, &states_3::STATES].concat();
            generator::run(&states, states_3::reach).await
        }
    }
}
