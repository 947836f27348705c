//! Writes what `generator_5.rs` does, and the states of `states_6.rs`.
//! `make` beside this file runs it as an example of a release from 0.6.0 on.
#![expect(clippy::print_stdout, reason = "a program talks to the one that started it")]
#![expect(unreachable_pub, reason = "the modules of the jobs example are also part of a library")]

mod archives;
mod books;
#[path = "../../examples/jobs/first.rs"]
mod first;
#[expect(dead_code, reason = "its main function is for release 0.1.0")]
mod generator;
mod notes;
mod pins;
mod pins_4;
mod posts;
#[path = "../../examples/jobs/queue.rs"]
mod queue;
mod seats;
#[expect(dead_code, reason = "only the tests list groups")]
mod shelves;
mod states_2;
mod states_3;
mod states_4;
mod states_5;
mod states_6;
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
            ]
            .concat();
            generator::run(&states, states_6::reach).await
        }
    }
}
