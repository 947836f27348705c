//! Writes the states of `generator.rs`, `states_2.rs` and `states_3.rs`, and the pins. `make` beside
//! this file runs it as an example of a release from 0.3.0 on, with the Store of that release's jobs
//! example. The variable `RAFTCTL` names the `raftctl` of that release.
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

use std::fs;
use std::path::{Path, PathBuf};

use generator::Failure;
use pins::{Pins, raftctl};

/// A line that is not the same in this many runs of `raftctl` is no pin.
const RUNS: usize = 3;

/// The lines that all runs have. Each gets an empty directory.
async fn common(run: impl AsyncFn(&Path) -> Pins) -> Result<Pins, Failure> {
    let mut common = run(tempfile::tempdir()?.path()).await;
    for _ in 1..RUNS {
        common.0 = &common.0 & &run(tempfile::tempdir()?.path()).await.0;
    }
    Ok(common)
}

async fn write_pins(root: &Path) -> Result<(), Failure> {
    let program = PathBuf::from(std::env::var_os("RAFTCTL").ok_or("set RAFTCTL")?);
    let (to, archive) = (root.join("pins"), root.join("archive"));
    fs::create_dir_all(&to)?;
    fs::create_dir_all(&archive)?;
    let many_groups = async |dir: &Path| {
        let pins = raftctl::many_groups(&program, dir).await;
        for file in dir.join("all").read_dir().expect("a backup").flatten() {
            fs::copy(file.path(), archive.join(file.file_name())).expect("a copy");
        }
        pins
    };
    let write = |name: &str, pins: Pins| {
        fs::write(to.join(name), pins.0.into_iter().map(|line| line + "\n").collect::<String>())
    };
    write("typed", pins::typed::pins().await)?;
    write("stores", pins::stores::pins(tempfile::tempdir()?.path(), |own| own, |_| ()).await)?;
    write("wire", pins::wire::pins())?;
    let one_group = async |dir: &Path| raftctl::one_group(&program, dir).await;
    let (one, many) = tokio::try_join!(common(one_group), common(many_groups))?;
    write("raftctl", one)?;
    Ok(write("raftctl-groups", many)?)
}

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
