//! Looks after any cluster of raftline: over the raft port of a running node, or in the directory of a stopped one.
//!
//! `running.rs` and `at_rest.rs` hold the two kinds of commands. It uses only the public interface of the crate.

mod at_rest;
mod connection;
mod running;
mod tables;

use std::io::{self, Write};
use std::process::ExitCode;

use clap::{CommandFactory, Parser, Subcommand};
use raftline::BoxError;
use serde_json::json;

/// The order may still take effect.
const UNKNOWN: u8 = 4;

const GUIDE: &str = "\
Begin with `raftctl --at HOST:PORT status`. It says what is wrong, and what to do.

  a disk is lost       start the node with an empty data directory; if it is gone for good, `remove` it
  a majority is lost   stop all nodes, `survey` the directories that have data, `recover` the best one,
                       start it, and start the others with empty directories
  an address is wrong  `set-address`; without a leader, stop the nodes and run `addresses` in each directory
  a disk is full       free space, but delete nothing in the data directory; then `snapshot` shortens the log
  a second cluster     `status` on each node shows its cluster; `backup` the wrong one, stop its nodes, and
                       start them with empty directories and the addresses of the right one. Nothing merges
                       the writes of the wrong one: `restore` its backup elsewhere to read them

Exit codes: 0 done, and all is well; 1 refused or failed, as for a damaged backup; 2 the command line is wrong;
3 not healthy, a damaged directory, or not confirmed; 4 the outcome is unknown, so look at `members`.";

#[derive(Debug, Parser)]
#[command(name = "raftctl", version, about = "Looks after a cluster of raftline", after_help = GUIDE)]
struct Cli {
    #[command(flatten)]
    target: connection::Target,
    /// Print JSON, one value on each line.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Running(running::Command),
    #[command(flatten)]
    AtRest(at_rest::Command),
    /// Print the completions for a shell.
    Completions { shell: clap_complete::Shell },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let cli = Cli::parse();
    let json = cli.json;
    ExitCode::from(run(cli, &mut io::stdout()).await.unwrap_or_else(|error| {
        // NB: if the output is gone, there is nobody to tell.
        let _ = match json {
            true => writeln!(io::stdout(), "{}", json!({ "error": error.to_string() })),
            false => writeln!(io::stderr(), "error: {}", tables::plain(&error.to_string())),
        };
        match () {
            () if error.is::<connection::Unknown>() => UNKNOWN,
            () if error.is::<connection::Usage>() => 2,
            () => 1,
        }
    }))
}

async fn run(Cli { target, json, command }: Cli, out: &mut impl Write) -> Result<u8, BoxError> {
    match command {
        Command::Running(command) => running::run(command, &target, json, out).await,
        Command::AtRest(command) => {
            let mut told =
                at_rest::run(command).map_err(|error| as_commands(&error.to_string()))?;
            told.text = as_commands(&told.text);
            told.facts["text"] = told.text.clone().into();
            writeln!(out, "{}", if json { told.facts.to_string() } else { told.text })?;
            Ok(told.code)
        }
        Command::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "raftctl", &mut script);
            out.write_all(&script)?;
            Ok(0)
        }
    }
}

/// Names the commands of this program where the library names its functions.
fn as_commands(text: &str) -> String {
    let text =
        text.replace("::set_addresses", "::addresses").replace("::recover_as", "::recover --node");
    text.replace("raftline::offline::", "raftctl ")
}
