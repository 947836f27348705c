//! One `Client` appends numbers and watches them, while the processes of three nodes are killed,
//! paused and replaced. No call may fail, and each number must be there exactly once.
//!
//! ```sh
//! cargo run --release --example appends -- --seconds 600
//! cargo run --release --example appends -- --seconds 600 --balancer
//! cargo run --release --example appends -- --seconds 20 --idle 10000   # needs `ulimit -n` above that
//! ```
#![expect(clippy::print_stdout, reason = "a command-line program")]

#[path = "common/deadline.rs"]
#[expect(unreachable_pub, reason = "the tests of the repository import it, too")]
mod deadline;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Parser;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use h2::client::SendRequest;
use raftline::{
    BoxError, Client, Config, Consistency, Context, Queries, Raft, ServeOptions, StateMachine,
};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::codegen::http;

use deadline::{Deadline, MAX_STRETCH};

type Result<T> = std::result::Result<T, BoxError>;

const WRITERS: usize = 16;
/// The time between two faults, and the duration of a pause.
const PAUSE: Duration = Duration::from_secs(3);
/// The time between two rounds of bad requests.
const BAD_PAUSE: Duration = Duration::from_millis(100);
/// How long a node may take to start, and the cluster to become whole again.
const LIMIT: Duration = Duration::from_secs(60);
/// How long an append may take: the default timeout of a `Client`.
const CALL: Duration = Duration::from_secs(30);

/// The addresses behind the balancer. A node takes the place of the one that it replaces.
static BACKENDS: Mutex<[Option<SocketAddr>; 3]> = Mutex::new([None; 3]);

#[derive(Debug, Parser)]
struct Cli {
    /// How long to run.
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Instead of causing faults, hold this many idle connections to the nodes, and send them
    /// oversized and malformed requests. Fail if there is an election.
    #[arg(long)]
    idle: Option<usize>,
    /// The client reaches the nodes only through one address, which balances its connections.
    #[arg(long)]
    balancer: bool,
    /// Run one node: its id, directory, and the addresses of other members.
    #[arg(long, hide = true, num_args = 2..)]
    node: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct List(Vec<u64>);

impl StateMachine for List {
    type Command = u64;
    /// The term, which shows elections.
    type Reply = u64;

    fn apply(&mut self, number: u64, context: &Context) -> u64 {
        self.0.push(number);
        context.term
    }
}

impl Queries for List {
    type Query = ();
    type Answer = Vec<u64>;

    fn query(&self, (): ()) -> Vec<u64> {
        self.0.clone()
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let cli = Cli::parse();
    match &cli.node[..] {
        [id, dir, peers @ ..] => run_node(id.parse()?, dir.into(), peers, &cli).await,
        _ => run(&cli).await,
    }
}

/// Prints its two addresses once it is one of at most three members, and all of them vote. A node
/// that replaces another one removes that first. Ends when its standard input is closed.
async fn run_node(id: u64, dir: PathBuf, peers: &[String], cli: &Cli) -> Result<()> {
    let config = Config { data_dir: Some(dir), ..Config::default() };
    let logger = raftline::tracing_logger();
    let (raft, list) = Raft::typed("127.0.0.1:0", List::default(), logger, config)?;
    // The clients watch the changes.
    let mut options = ServeOptions::default().authorize(|_| async { Ok(()) });
    // Nothing listens there.
    options.advertise_addr = cli.balancer.then(|| "127.0.0.1:1".to_owned());
    if let Some(count) = cli.idle {
        // With the defaults, the node would close most of the idle connections.
        options.max_connections += count;
        options.idle_timeout = Duration::from_secs(24 * 3600);
    }
    let clients = list.serve_clients("127.0.0.1:0", options)?;
    let addrs = format!("{} {clients}", raft.listen_addr().ok_or("the node has no address")?);
    let mailbox = raft.mailbox().with_timeout(LIMIT * MAX_STRETCH);
    let program = async {
        mailbox.wait_for(|s| s.members.iter().any(|m| m.id == id && m.voter)).await?;
        while mailbox.members().await?.iter().any(|member| member.node_id + 3 == id) {
            if mailbox.remove(id - 3).await.is_err() {
                sleep(Duration::from_millis(100)).await;
            }
        }
        println!("{addrs}");
        Ok(tokio::io::stdin().read(&mut [0]).await.map(drop)?)
    };
    Ok(raft.start_with(id, peers, program).await?)
}

struct Node {
    id: u64,
    process: Child,
    for_members: String,
    for_clients: SocketAddr,
}

impl Node {
    async fn start(id: u64, root: &Path, peers: &[Node]) -> Result<Self> {
        let mut process = Command::new(std::env::current_exe()?)
            .args(std::env::args_os().skip(1))
            .args(["--node", &id.to_string()])
            .arg(root.join(id.to_string()))
            .args(peers.iter().map(|peer| &peer.for_members))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut lines = BufReader::new(process.stdout.take().ok_or("no output")?).lines();
        let line = Deadline::new(LIMIT).wait(lines.next_line()).await??;
        let line = line.ok_or("the node has ended")?;
        let (for_members, for_clients) = line.split_once(' ').ok_or("no addresses")?;
        let for_clients = for_clients.parse()?;
        BACKENDS.lock().map_err(|_| "poisoned")?[id as usize % 3] = Some(for_clients);
        Ok(Self { id, process, for_members: for_members.into(), for_clients })
    }

    /// Stops the process for a while. Its connections stay open. Does nothing on Windows.
    async fn pause(&self) -> Result<()> {
        #[cfg(unix)]
        {
            use rustix::process::{Pid, Signal, kill_process};
            let id = self.process.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
            let id = id.ok_or("the node has ended")?;
            kill_process(id, Signal::STOP)?;
            sleep(PAUSE).await;
            kill_process(id, Signal::CONT)?;
        }
        Ok(())
    }
}

/// Pauses the oldest node, kills and restarts the next one, and replaces the oldest one.
async fn cause_faults(nodes: &mut Vec<Node>, root: &Path, end: Instant) -> Result<()> {
    while Instant::now() < end {
        sleep(PAUSE).await;
        nodes[0].pause().await?;
        sleep(PAUSE).await;
        let mut killed = nodes.remove(1);
        killed.process.kill().await?;
        nodes.insert(1, Node::start(killed.id, root, nodes).await?);
        sleep(PAUSE).await;
        let mut killed = nodes.remove(0);
        killed.process.kill().await?;
        nodes.push(Node::start(killed.id + 3, root, nodes).await?);
        println!("node {} has replaced node {}", killed.id + 3, killed.id);
    }
    Ok(())
}

/// Passes each connection to the next node, whether that runs or not.
async fn balance(listener: TcpListener) -> Result<()> {
    for turn in (0..3).cycle() {
        let (mut client, _) = listener.accept().await?;
        let addr = BACKENDS.lock().map_err(|_| "poisoned")?[turn].ok_or("too few nodes")?;
        tokio::spawn(async move {
            let mut node = TcpStream::connect(addr).await?;
            client.set_nodelay(true).and(node.set_nodelay(true))?;
            tokio::io::copy_bidirectional(&mut client, &mut node).await
        });
    }
    Ok(())
}

/// A gRPC connection without a `Client`, which would refuse to send the bad requests.
struct Connection {
    sender: SendRequest<Bytes>,
    task: JoinHandle<std::result::Result<(), h2::Error>>,
}

impl Connection {
    /// Makes one call, as every client does at first.
    async fn open(addr: SocketAddr) -> Result<Self> {
        let socket = TcpStream::connect(addr).await?;
        socket.set_nodelay(true)?;
        let (sender, connection) = h2::client::handshake(socket).await?;
        let connection = Self { sender, task: tokio::spawn(connection) };
        if connection.is_refused("Describe", &[]).await? {
            return Err("a node has refused an idle client".into());
        }
        Ok(connection)
    }

    async fn is_refused(&self, method: &str, message: &[u8]) -> Result<bool> {
        let uri = format!("http://node/raftline.client.v1.Cluster/{method}");
        let request = http::Request::post(uri).header("content-type", "application/grpc");
        let mut sender = self.sender.clone().ready().await?;
        let (response, mut body) = sender.send_request(request.body(())?, false)?;
        let length = u32::try_from(message.len())?.to_be_bytes();
        body.send_data([&[0], &length[..], message].concat().into(), true)?;
        // Only a failed call has its status in the headers.
        Ok(Deadline::new(LIMIT).wait(response).await??.headers().contains_key("grpc-status"))
    }
}

/// Opens `count` idle connections. Then it keeps sending bad requests to each node for this time.
async fn crowd(nodes: &[Node], count: usize, time: Duration) -> Result<()> {
    let addrs = nodes.iter().map(|node| node.for_clients).cycle();
    let idle = stream::iter(addrs.clone().take(count)).map(Connection::open).buffer_unordered(64);
    let idle: Vec<_> = idle.try_collect().await?;
    let oversized = vec![0; 2 * ServeOptions::default().max_message_size];
    // The second is no protobuf. The third has a key, and a command that is no MessagePack.
    let requests = [&oversized[..], &[0xff; 4096], b"\x0a\x01\xc1\x12\x01k"];
    let (end, mut sent) = (Instant::now() + time, 0);
    for addr in addrs.take_while(|_| Instant::now() < end) {
        let connection = Connection::open(addr).await?;
        for request in requests {
            if !connection.is_refused("Propose", request).await? {
                return Err("a node has accepted a bad request".into());
            }
        }
        // These bytes are not even HTTP/2.
        TcpStream::connect(addr).await?.write_all(&[0xff; 4096]).await?;
        sent += requests.len() + 1;
        sleep(BAD_PAUSE).await;
    }
    let closed = idle.iter().filter(|connection| connection.task.is_finished()).count();
    if closed > 0 {
        return Err(format!("the nodes have closed {closed} idle connections").into());
    }
    println!("{count} idle connections stayed open during {sent} bad requests");
    Ok(())
}

async fn run(cli: &Cli) -> Result<()> {
    let (root, mut nodes) = (tempfile::tempdir()?, Vec::new());
    for id in 1..=3 {
        nodes.push(Node::start(id, root.path(), &nodes).await?);
    }
    let mut addr = nodes[0].for_clients;
    if cli.balancer {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        addr = listener.local_addr()?;
        tokio::spawn(balance(listener));
    }
    let client = Client::<List>::new([addr.to_string()], None)?;
    // The timeout of the client does not allow for a busy machine.
    let client = client.with_timeout(CALL * MAX_STRETCH);
    let (_, index) = client.query_with((), Consistency::Linearizable).await?;
    let (next, is_over) = (AtomicU64::new(1), AtomicBool::new(false));
    let first_term = client.propose(0).await?;
    let time = Duration::from_secs(cli.seconds);
    let faults = async {
        match cli.idle {
            Some(count) => crowd(&nodes, count, time).await?,
            None => cause_faults(&mut nodes, root.path(), Instant::now() + time).await?,
        }
        is_over.store(true, Relaxed);
        Result::Ok(())
    };
    let write = |_| async {
        let mut slowest = Duration::ZERO;
        while !is_over.load(Relaxed) {
            let began = Instant::now();
            Deadline::new(CALL).wait(client.propose(next.fetch_add(1, Relaxed))).await??;
            slowest = slowest.max(began.elapsed());
        }
        Result::Ok(slowest)
    };
    let writes = async {
        let slowest = try_join_all((0..WRITERS).map(write)).await?.into_iter().max();
        Result::Ok((slowest.unwrap_or_default(), client.propose(u64::MAX).await?))
    };
    let watch = async {
        let numbers = client.changes(index).map_ok(|change| change.command.unwrap_or_default());
        let numbers = numbers.try_take_while(|number| std::future::ready(Ok(*number != u64::MAX)));
        Result::Ok(numbers.try_collect::<Vec<_>>().await?)
    };
    let ((), (slowest, last_term), watched) = tokio::try_join!(faults, writes, watch)?;

    let (mut list, count) = (client.query(()).await?, next.load(Relaxed));
    if list.pop() != Some(u64::MAX) || list != watched {
        return Err("the watcher has seen other appends than the state has".into());
    }
    list.sort_unstable();
    if !list.into_iter().eq(0..count) {
        return Err("an append is missing, or was applied twice".into());
    }
    let terms = last_term - first_term;
    println!("{count} appends, each once; {terms} new terms; the slowest took {slowest:.1?}");
    if cli.idle.is_some() && terms > 0 {
        return Err("there was an election".into());
    }
    Ok(())
}
