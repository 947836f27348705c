//! A data node of `docs/control-plane.md`: `data_node SECRET_FILE ADDRESS..`.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "a command-line program")]

#[expect(dead_code, reason = "the control plane uses the rest")]
mod state;

use std::time::UNIX_EPOCH;

use futures::StreamExt;
use raftline::{BoxError, ChangesError, Client, Consistency, Error, Tls, Token};

use state::{Command, HEARTBEAT, Plane};

/// Returns if another cluster answers: a recovered one, one from a backup, or an empty one.
async fn send_heartbeats(plane: &Client<Plane>) {
    // A late heartbeat is useless, so it must not hold up the next one.
    let plane = plane.with_timeout(HEARTBEAT);
    let mut beats = tokio::time::interval(HEARTBEAT);
    beats.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        beats.tick().await;
        // The control plane fills in the name.
        if let Err(error) = plane.propose(Command::Heartbeat { node: String::new() }).await {
            eprintln!("a heartbeat has failed: {error}");
            if matches!(error, Error::WrongCluster(_)) {
                return;
            }
        }
    }
}

/// Reads the own shards, and follows their changes until the stream ends.
async fn follow(plane: &Client<Plane>) -> Result<(), BoxError> {
    let (mut shards, index) = plane.query_with(String::new(), Consistency::Linearizable).await?;
    let mut events = plane.events::<Vec<(u32, Option<Token>)>>(plane.cursor(index));
    loop {
        // Serve these shards, and send the token with every request to the storage.
        println!("this node owns {} shards: {shards:?}", shards.len());
        let moves = match events.next().await {
            None | Some(Err(ChangesError::Missed(_))) => return Ok(()),
            Some(event) => event?.0,
        };
        for (shard, token) in moves {
            match token {
                Some(token) => shards.insert(shard, token),
                None => shards.remove(&shard),
            };
        }
    }
}

async fn keep_following(plane: &Client<Plane>) {
    loop {
        if let Err(error) = follow(plane).await {
            eprintln!("the watch has failed, and starts again: {error}");
        }
        tokio::time::sleep(HEARTBEAT / 10).await;
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let secret = arguments.next().ok_or("usage: data_node SECRET_FILE ADDRESS..")?;
    let addrs = Vec::from_iter(arguments);
    let boot = format!("{:020}-{}", UNIX_EPOCH.elapsed()?.as_nanos(), std::process::id());
    // A client stays with the first cluster that it has reached, so another one needs a new client.
    loop {
        let plane = Client::<Plane>::new(&addrs, Some(Tls::from_secret_file(&secret)))?;
        plane.set_metadata("boot", &boot)?;
        tokio::select! {
            () = send_heartbeats(&plane) => {}
            () = keep_following(&plane) => {}
        }
    }
}
