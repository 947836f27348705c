//! Writes all states, or the pins. `make` beside this file runs it as an example of a release.
#![expect(clippy::print_stdout, reason = "a program talks to the one that started it")]
#![expect(unreachable_pub, reason = "the modules of the jobs example are also part of a library")]

mod archives;
mod books;
#[path = "../../examples/jobs/first.rs"]
mod first;
mod generator;
#[expect(dead_code, reason = "only the tests go on from the states of 0.8.0")]
mod held;
mod notes;
mod pins;
mod pins_4;
mod posts;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
#[expect(dead_code, reason = "only the tests read the seats")]
mod seats;
#[expect(dead_code, reason = "only the tests list groups")]
mod shelves;
mod states_2;
mod states_3;
mod states_4;
mod states_5;
mod states_6;
mod states_held;
#[path = "../../examples/jobs/store.rs"]
mod store;
mod stores;
mod write_pins;

mod wire {
    include!("../../proto/raftline.client.v1.rs");
}

use std::path::Path;

use generator::Failure;
use write_pins::{write_file, write_pins};

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match &args[..] {
        [root, part] if part == "pins" => {
            write_pins(Path::new(root)).await?;
            let pins = pins_4::pins(tempfile::tempdir()?.path()).await;
            Ok(write_file(Path::new(root), "version-4", pins)?)
        }
        _ => {
            let states = [
                &generator::STATES[..],
                &states_2::STATES,
                &states_3::STATES,
                &archives::STATES,
                &[notes::STATE, seats::STATE, posts::STATE],
                &states_6::SHORT_KEYS,
                &states_held::STATES,
            ]
            .concat();
            generator::run(&states, states_held::reach).await
        }
    }
}
