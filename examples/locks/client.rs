//! The client program of the lock service. See README.md in this directory.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

mod machine;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use futures::StreamExt;
use raftline::sqlite::Sqlite;
use raftline::typed::NoReply;
use raftline::{ChangesError, Client, Consistency, Error, Result, Tls};

use machine::{Command, Locks, Reply};

#[derive(Debug, Parser)]
#[command(about = "A client of the lock service")]
struct Cli {
    /// The client address of a node. One is enough to find the others.
    #[arg(long = "node", required = true, value_delimiter = ',')]
    nodes: Vec<String>,
    /// This client's certificate and key, and the CA of the nodes.
    #[arg(long, num_args = 3, value_names = ["CERT", "KEY", "CA"])]
    tls: Vec<PathBuf>,
    /// This client's secret, from `raftctl secret --client`, if the nodes use one.
    #[arg(long, conflicts_with = "tls")]
    secret_file: Option<PathBuf>,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(flatten)]
    Write(Command),
    /// Print the locks and values whose path begins with this prefix.
    List {
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Print all locks and values, and then every change.
    Watch,
}

#[tokio::main]
async fn main() -> ExitCode {
    match run(Cli::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(if matches!(error, Error::Rejected(_)) { 1 } else { 3 })
        }
    }
}

async fn run(Cli { nodes, tls, secret_file, action }: Cli) -> Result<()> {
    let tls = <[PathBuf; 3]>::try_from(tls).ok().map(|[cert, key, ca]| Tls::new(cert, key, ca));
    let client =
        Client::<Sqlite<Locks>>::new(nodes, tls.or(secret_file.map(Tls::from_secret_file)))?;
    match action {
        Action::Write(command) => {
            if let Reply::Acquired(token) = client.propose(command).await? {
                println!("{token}");
            }
        }
        Action::List { prefix } => {
            client.query(prefix).await?.iter().for_each(|(path, value)| println!("{path} {value}"));
        }
        Action::Watch => loop {
            watch(&client).await?;
            println!("missed changes; starting again");
        },
    }
    Ok(())
}

/// Prints a consistent state and the changes after it. Returns if it has missed some.
async fn watch(client: &Client<Sqlite<Locks>>) -> Result<()> {
    let (state, index) = client.query_with(String::new(), Consistency::Linearizable).await?;
    state.iter().for_each(|(path, value)| println!("{path} {value}"));
    let mut changes = client.changes(index);
    while let Some(change) = changes.next().await {
        match change.map(|change| (change.command, change.reply)) {
            Ok((Some(command), Ok(reply))) => println!("{command:?}: {reply:?}"),
            Ok((None, Ok(expired))) => println!("{expired:?}"),
            // A refused command has changed nothing.
            Ok((_, Err(NoReply::Rejected(_)))) => {}
            // Only the reply says what has changed, so the state must be read again.
            Ok((_, Err(NoReply::Lost(_)))) => break,
            Err(ChangesError::Failed(error)) => return Err(error),
            Err(_) => break,
        }
    }
    Ok(())
}
