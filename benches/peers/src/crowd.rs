//! The p99 of a lone `Client`: by itself, and beside stalled watchers and a client that floods.

use std::time::Duration;

use bytes::Bytes;
use peers::Result;
use peers::machine::Machine;
use peers::results::{Measured, Op};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tonic::codegen::http;

use crate::cluster::{Caller, Cluster, Layout};
use crate::load::Load;
use crate::variants::Variant;

/// A gRPC message: a `WatchRequest` for all changes after index 0.
const WATCH_ALL: &[u8] = &[0, 0, 0, 0, 2, 8, 0];

/// The memory of a connection, as in docs/clients.md.
const CONNECTION_BYTES: usize = 64 << 10;

/// The options of `crowd`.
#[derive(Clone, Debug, clap::Args)]
pub struct CrowdArgs {
    /// Watchers that never read, each on its own connection. Needs twice as many open files.
    #[arg(long, default_value_t = 1000)]
    watchers: usize,
    /// Concurrent calls of the flooding client.
    #[arg(long, default_value_t = 2000)]
    flood: usize,
    /// Measured seconds of each row.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
}

/// Starts a watcher that reads nothing. Its task ends when the node closes the connection.
async fn stall(addr: &str) -> Result<JoinHandle<()>> {
    let socket = TcpStream::connect(addr).await?;
    socket.set_nodelay(true)?;
    let (mut sender, connection) = h2::client::handshake(socket).await?;
    let connection = tokio::spawn(connection);
    let request = http::Request::post("http://node/raftline.client.v1.Cluster/Watch").body(())?;
    let (response, mut body) = sender.send_request(request, false)?;
    body.send_data(Bytes::from_static(WATCH_ALL), true)?;
    let response = response.await?;
    if let Some(refusal) = response.headers().get("grpc-message") {
        return Err(format!("a watcher was refused: {refusal:?}").into());
    }
    Ok(tokio::spawn(async move { drop((connection.await, response)) }))
}

/// All callers begin at the leader.
pub fn run(args: &CrowdArgs) -> Result<()> {
    println!("{}\n", Machine::look());
    let (runtime, window) = (tokio::runtime::Runtime::new()?, Duration::from_secs(args.seconds));
    // The watchers fill their buffers during the warm-up.
    let lone = Load { warmup: Duration::from_secs(2), window, ..Load::default() };
    let layout = Layout { flags: &["--many-watchers"], ..Layout::default() };
    let row = |m: &Measured| {
        let Measured { p50_us, p99_us, errors, peak_mib, .. } = m;
        format!("p50 {p50_us} us, p99 {p99_us} us, {errors} errors, peak MiB {peak_mib:.0?}")
    };
    for op in [Op::Put, Op::Get] {
        let mut cluster = Cluster::start(Variant::RaftlineClient, layout)?;
        let (alone, _) = cluster.load(Caller::ClientOfLeader, &lone)?;
        println!("lone writes: {}", row(&alone));
        let addr = cluster.leader_api_addr()?;
        let watchers = (0..args.watchers).map(|_| runtime.block_on(stall(&addr)));
        let watchers = watchers.collect::<Result<Vec<_>>>()?;
        let (crowded, flood) =
            cluster.load_beside(&lone, &Load { op, clients: args.flood, ..lone.clone() })?;
        println!(
            "beside {:.0} {op}s a second: {}\n  p99 x {:.1}; {} watchers are still connected",
            flood.ops_s,
            row(&crowded),
            crowded.p99_us as f64 / alone.p99_us as f64,
            watchers.iter().filter(|watcher| !watcher.is_finished()).count(),
        );
        // The second node has the same state, and no watchers.
        let added = crowded.peak_mib[0] - crowded.peak_mib[1];
        let options = raftline::ServeOptions::default();
        let stated = options.max_request_bytes + options.max_response_bytes;
        let stated = (stated + args.watchers * CONNECTION_BYTES) >> 20;
        println!("  {added:.0} MiB above the second node; the manual allows {stated}");
        if added > stated as f64 {
            return Err("the node has exceeded its stated memory".into());
        }
    }
    Ok(())
}
