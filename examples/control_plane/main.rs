//! A node of the control plane of `docs/control-plane.md`.

mod rebalancer;
#[expect(dead_code, reason = "the data nodes use the rest")]
mod state;

use raftline::service::{self, Flags, Service};
use raftline::typed::Change;
use raftline::{BoxError, ClientCall, ServeOptions};

use state::{Command, Plane};

/// Each process is a data node of its own, so that a restarted one inherits no lease and no token.
fn caller(call: &ClientCall) -> Result<String, String> {
    let name = call.name().ok_or("a data node needs a client secret")?;
    let boot = call.metadata.get("boot").and_then(|boot| boot.to_str().ok());
    Ok(format!("{name}/{}", boot.ok_or("a data node must send the header `boot`")?))
}

/// A data node may renew its own lease, and sees only its own shards.
fn permissions() -> ServeOptions {
    ServeOptions::default()
        .authorize(|call| async move { caller(&call).map(drop) })
        .authorize_commands(|call, command: &mut Command| match command {
            Command::Heartbeat { node } => caller(call).map(|name| *node = name),
            Command::Assign { .. } => Err("only the rebalancer assigns shards".to_owned()),
        })
        .authorize_queries(|call, node: &mut String| caller(call).map(|name| *node = name))
        .map_changes(|call, change: &Change<Plane>| {
            let moves = change.reply.as_ref().ok().filter(|moves| !moves.is_empty())?;
            let node = caller(call).ok()?;
            let own = moves.iter().filter(|moved| moved.node == node);
            let event: Vec<_> = own.map(|moved| (moved.shard, moved.token)).collect();
            (!event.is_empty()).then_some(event)
        })
}

async fn run() -> Result<(), BoxError> {
    let mut settings = Flags::from_args().settings()?;
    settings.config.program_version = 1;
    let service = Service::new(settings)?;
    let (node, plane) = service.typed(Plane::default)?;
    plane.serve_clients(service.client_addr()?, permissions())?;
    rebalancer::spawn(plane);
    let routes = service::routes(node.mailbox());
    service.run(node, routes).await
}

#[tokio::main]
async fn main() -> std::process::ExitCode {
    service::exit_code(run().await)
}
