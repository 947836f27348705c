//! One node: Raft, the HTTP server, and graceful shutdown.
//!
//! Every node gets the same list of peers at every start. A node with data resumes. An empty node
//! joins the cluster of a peer; if there is none, all peers bootstrap one together, and wait for
//! any that is missing. `{id}` in a flag stands for the node's id, so that the whole command line
//! can be the same on every node, except for `--id`. With `--id-from-host-name` it is identical, as
//! a Kubernetes StatefulSet requires; `examples/kv/kubernetes/kv.yaml` has one.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::BoxFuture;
use raftline::{Checks, Config, Error, Mailbox, NodeId, Raft, Store};
use slog::{Drain, Logger, info, o};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use super::failure::Misconfigured;
use super::{Failure, metrics};

/// How long open HTTP connections may delay shutdown.
const HTTP_GRACE: Duration = Duration::from_secs(1);

/// A larger file is refused as `--config`, in bytes.
const MAX_CONFIG: u64 = 1 << 20;

/// The flags of a node.
#[derive(Debug, Args)]
pub(crate) struct Flags {
    /// This node's id, unique in the cluster and not 0.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..), required_unless_present = "id_from_host_name")]
    id: Option<u64>,
    /// Takes the id from the number at the end of the host name, which counts from 0 as in a
    /// Kubernetes StatefulSet: kv-0 is node 1.
    #[arg(long, conflicts_with = "id")]
    id_from_host_name: bool,
    /// Where this node listens for the others, host:port; {id} stands for its id, here and below,
    /// and {ordinal} for one less.
    #[arg(long)]
    raft_addr: String,
    /// Where the other nodes reach this one, if that is not where it listens: behind a proxy,
    /// or in a container.
    #[arg(long)]
    advertise_addr: Option<String>,
    /// Where HTTP clients reach this node, host:port.
    #[arg(long)]
    http_addr: String,
    /// The raft address of a node; repeat it for each node, the same on every node, this one
    /// included. Without any, this node is alone, unless members of an existing cluster contact it.
    #[arg(long)]
    peer: Vec<String>,
    /// How many nodes create the cluster. With it, one --peer is enough if that name resolves to
    /// all nodes, or if it is srv:NAME and the SRV records of NAME list them: the nodes from 1 to
    /// this number create it then.
    #[arg(long)]
    bootstrap_expect: Option<usize>,
    /// If this node was removed from the cluster, it joins again as a new member.
    #[arg(long)]
    rejoin: bool,
    /// Runs the node in the runtime of this program, without a thread of its own.
    #[arg(long)]
    shared_runtime: bool,
    /// Lets raftctl change the cluster and fetch backups without TLS.
    #[arg(long)]
    admin_without_tls: bool,
    /// Where this node keeps its data; default: raftline-<id> in the working directory.
    #[arg(long)]
    data_dir: Option<String>,
    /// A JSON file with settings of the library, such as {"heartbeat": "50ms"}; the fields are
    /// those of `raftline::Config`.
    #[arg(long)]
    config: Option<PathBuf>,
    /// The highest protocol version that this node lets the cluster use. While it is limited, every
    /// node can be downgraded to a release that reads this version: 1 for release 0.1.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    max_protocol: Option<u32>,
    /// The time between two comparisons of the whole state, such as 10m, or `never`; default: 1h.
    #[arg(long, value_name = "PERIOD", value_parser = checks_with_period)]
    compare_every: Option<Checks>,
    /// Refuses reads and gives up leadership while this node's state differs from the quorum's.
    #[arg(long)]
    isolate_minority: bool,
    /// TLS between the nodes: a PEM file with this node's certificate. `certificates.sh` beside
    /// this file creates test certificates.
    #[arg(long, requires_all = ["tls_key", "tls_ca"], allow_hyphen_values = true)]
    tls_cert: Option<String>,
    /// The file with the private key of that certificate.
    // Without `allow_hyphen_values`, clap would print a key that is given in place of its path.
    #[arg(long, requires = "tls_cert", allow_hyphen_values = true)]
    tls_key: Option<String>,
    /// The certificate of the CA that signed those of all nodes.
    #[arg(long, requires = "tls_cert", allow_hyphen_values = true)]
    tls_ca: Option<String>,
    /// Keep a week of history in this archive: file:///path, or s3://bucket/prefix with the
    /// variables AWS_*. Build with --features archive, or s3.
    #[arg(long, value_name = "URL")]
    archive: Option<String>,
}

impl Flags {
    /// This node's id.
    fn id(&self) -> Result<NodeId, Misconfigured> {
        match self.id {
            Some(id) => Ok(id),
            None => {
                let name = hostname::get().map_err(|e| {
                    Misconfigured(format!("cannot read the host name: {e}; give --id instead"))
                })?;
                id_from(&name.to_string_lossy())
            }
        }
    }

    /// The library's settings: those of the file, overridden by flags.
    fn config(&self, id: NodeId) -> Result<Config, Misconfigured> {
        let config = match &self.config {
            Some(file) => {
                read_config(file).map_err(|e| Misconfigured(format!("{}: {e}", file.display())))?
            }
            None => Config::default(),
        };
        let advertise_addr = self.advertise_addr.as_deref().map(|addr| own(id, addr));
        let advertise_addr = advertise_addr.or(config.advertise_addr);
        let data_dir = self.data_dir.as_deref().map(|dir| own(id, dir).into());
        let data_dir = data_dir.or(config.data_dir);
        let tls = match [&self.tls_cert, &self.tls_key, &self.tls_ca] {
            [Some(cert), Some(key), Some(ca)] => {
                let mut tls = config.tls.unwrap_or_default();
                (tls.cert, tls.key) = (own(id, cert).into(), own(id, key).into());
                tls.ca = own(id, ca).into();
                Some(tls)
            }
            _ => config.tls,
        };
        let max_protocol = self.max_protocol.or(config.max_protocol);
        let bootstrap_expect = self.bootstrap_expect.or(config.bootstrap_expect);
        let rejoin = self.rejoin || config.rejoin;
        Ok(Config {
            data_dir,
            advertise_addr,
            tls,
            max_protocol,
            bootstrap_expect,
            rejoin,
            own_thread: config.own_thread && !self.shared_runtime,
            admin_without_tls: self.admin_without_tls || config.admin_without_tls,
            ..config
        })
    }
}

/// Parses a period as a configuration file would.
fn checks_with_period(period: &str) -> serde_json::Result<Checks> {
    let period = (period != "never").then_some(period);
    serde_json::from_value(serde_json::json!({ "compare_every": period }))
}

fn read_config(file: &Path) -> Result<Config, String> {
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(file).and_then(|f| f.take(MAX_CONFIG + 1).read_to_end(&mut bytes));
    if read.map_err(|e| e.to_string())? as u64 > MAX_CONFIG {
        return Err(format!("the file is larger than {} MiB; check --config", MAX_CONFIG >> 20));
    }
    parse_config(&bytes)
}

/// Takes UTF-8 and UTF-16, with or without a byte order mark.
fn parse_config(bytes: &[u8]) -> Result<Config, String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (units, rest) = bytes.as_chunks();
        let units: Vec<u16> = units.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    let text = match bytes {
        [0xff, 0xfe, ..] | [_, 0, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes.to_vec()).ok(),
    };
    let text = text.filter(|text| !text.contains('\0'));
    let text = text.ok_or("the file is neither UTF-8 nor UTF-16; save it as JSON in UTF-8")?;
    let text = text.trim_start_matches('\u{feff}');
    let expected = r#"--config takes a JSON object such as {"heartbeat": "50ms"}"#;
    match text.trim_start().chars().next() {
        None => Err(format!("the file is empty; {expected}")),
        Some('{') => serde_json::from_str(text).map_err(|e| match e.is_data() {
            true => e.to_string(),
            false => format!("not valid JSON, which has no comments or trailing commas: {e}"),
        }),
        Some(_) => Err(format!("{expected}, without comments, and neither TOML nor YAML")),
    }
}

/// Expands `{id}` and `{ordinal}` in the value of a flag.
fn own(id: NodeId, value: &str) -> String {
    value.replace("{id}", &id.to_string()).replace("{ordinal}", &(id - 1).to_string())
}

/// The id of the node on a host of this name: ordinals count from 0, and no node has the id 0.
fn id_from(host: &str) -> Result<NodeId, Misconfigured> {
    let name = host.split('.').next().unwrap_or_default();
    let ordinal = name.rsplit_once('-').and_then(|(_, ordinal)| ordinal.parse::<NodeId>().ok());
    ordinal.and_then(|ordinal| ordinal.checked_add(1)).ok_or_else(|| {
        Misconfigured(format!(
            "--id-from-host-name: the host name {host:?} does not end in a number, such as kv-0; give \
             --id instead"
        ))
    })
}

type Running = JoinHandle<raftline::Result<()>>;

/// Resolves when something is to stop.
type Stop = BoxFuture<'static, ()>;

/// Runs a node with one group. `open` opens its Store in the data directory, and `serve` answers
/// HTTP requests.
///
/// # Errors
/// If the flags are invalid, or the node fails.
pub(crate) async fn run<S: Store, F: Future<Output: Send> + Send + 'static>(
    flags: Flags,
    open: fn(&Path) -> Result<S, Failure>,
    serve: impl FnOnce(TcpListener, Mailbox, Stop) -> F,
) -> Result<(), Failure> {
    let setup = Setup::new(flags)?;
    let dir = setup.config.data_dir.clone();
    let store = open(&dir.unwrap_or_else(|| format!("raftline-{}", setup.id).into()))?;
    let raft = setup.bind(|addr, logger, config| Raft::new(addr, store, logger, config))?;
    let (mailbox, raft) = (raft.mailbox(), raft.with_checks(setup.checks));
    #[cfg(feature = "archive")]
    let raft = match setup.archive.clone() {
        Some(archive) => raft.with_archive(archive, move |dir| open(dir).map_err(Error::fatal)),
        None => raft,
    };
    let node = raft.start(setup.id, setup.peers.clone());
    setup.run(node, mailbox, serve).await
}

/// What the flags say about a node, with one group or with many.
pub(crate) struct Setup {
    pub(crate) id: NodeId,
    pub(crate) peers: Vec<String>,
    pub(crate) checks: Checks,
    #[cfg(feature = "archive")]
    pub(crate) archive: Option<raftline::Archive>,
    config: Config,
    raft_addr: String,
    http_addr: String,
    logger: Logger,
    signal: Stop,
}

impl Setup {
    /// Reads the flags. From here on a signal shuts the node down gracefully, whatever it is doing.
    ///
    /// # Errors
    /// If the flags are invalid.
    pub(crate) fn new(flags: Flags) -> Result<Self, Failure> {
        let signal = Box::pin(stop_signal()?);
        let id = flags.id()?;
        let config = flags.config(id)?;
        if flags.archive.is_some() && !cfg!(feature = "archive") {
            return Err(Misconfigured(
                "--archive: build with --features archive, or s3".to_owned(),
            )
            .into());
        }
        metrics::install()?;
        let checks = flags.compare_every.unwrap_or_default();
        Ok(Self {
            id,
            peers: flags.peer,
            checks: checks.isolate_minority(flags.isolate_minority),
            #[cfg(feature = "archive")]
            archive: flags
                .archive
                .map(|url| raftline::Archive::new(url, Duration::from_secs(7 * 86_400)))
                .transpose()?,
            config,
            raft_addr: own(id, &flags.raft_addr),
            http_addr: own(id, &flags.http_addr),
            logger: logger().new(o!("node" => id)),
            signal,
        })
    }

    /// Builds the node with `new`, which gets the address to listen on.
    ///
    /// # Errors
    /// Those of `new`.
    pub(crate) fn bind<N>(
        &self,
        new: impl FnOnce(String, Logger, Config) -> raftline::Result<N>,
    ) -> Result<N, Failure> {
        new(self.raft_addr.clone(), self.logger.clone(), self.config.clone()).map_err(|e| match e {
            // The library only knows the resolved address, so add the flag as it was written.
            e @ Error::Listen { .. } => format!("--raft-addr {}: {e}", self.raft_addr).into(),
            other => other.into(),
        })
    }

    /// Runs the node and its HTTP server until the node leaves, is asked to stop, or fails.
    ///
    /// # Errors
    /// If the HTTP address cannot be used, or the node fails.
    pub(crate) async fn run<F: Future<Output: Send> + Send + 'static>(
        self,
        node: impl Future<Output = raftline::Result<()>> + Send + 'static,
        mailbox: Mailbox,
        serve: impl FnOnce(TcpListener, Mailbox, Stop) -> F,
    ) -> Result<(), Failure> {
        let Self { http_addr, logger, signal, .. } = self;
        let listener = TcpListener::bind(http_addr.as_str())
            .await
            .map_err(|e| format!("cannot listen for HTTP on {http_addr}: {e}"))?;
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let stopped = Box::pin(async move { drop(stopped.await) });
        let serving = tokio::spawn(serve(listener, mailbox.clone(), stopped));

        let ended = supervise(tokio::spawn(node), signal, &mailbox, &logger).await;
        // Let pending responses, such as that of `leave`, complete.
        drop(stop);
        let _ = tokio::time::timeout(HTTP_GRACE, serving).await;
        info!(logger, "stopped");
        ended
    }
}

/// Waits until the node stops, and shuts it down when `signal` resolves.
async fn supervise(
    mut running: Running,
    signal: impl Future<Output = ()>,
    mailbox: &Mailbox,
    logger: &Logger,
) -> Result<(), Failure> {
    tokio::select! {
        ended = &mut running => return Ok(ended??),
        () = signal => {}
    }
    info!(logger, "asked to stop");
    mailbox.shutdown().await?;
    Ok(running.await??)
}

/// Resolves at ctrl-c or SIGTERM.
#[cfg(unix)]
fn stop_signal() -> Result<impl Future<Output = ()> + Send + 'static, Failure> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

/// Resolves at ctrl-c or ctrl-break, and when the console closes or the system shuts down.
#[cfg(windows)]
fn stop_signal() -> Result<impl Future<Output = ()> + Send + 'static, Failure> {
    use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};
    let (mut interrupt, mut broken) = (ctrl_c()?, ctrl_break()?);
    let (mut closed, mut shutdown) = (ctrl_close()?, ctrl_shutdown()?);
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = broken.recv() => {}
            _ = closed.recv() => {}
            _ = shutdown.recv() => {}
        }
    })
}

fn logger() -> Logger {
    let decorator = slog_term::TermDecorator::new().stderr().build();
    let drain = slog_term::FullFormat::new(decorator).build();
    let drain = drain.filter_level(slog::Level::Info).fuse();
    // Synchronous, so that the last line, which explains an exit, is not lost.
    Logger::root(std::sync::Mutex::new(drain).fuse(), o!())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_read_in_each_encoding_or_refused_with_the_cause() {
        let json = r#"{"data_dir": "ä"}"#;
        for text in [json.to_owned(), format!("\u{feff}{json}\r\n")] {
            let utf16 = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
            for bytes in
                [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
            {
                assert_eq!(parse_config(&bytes).unwrap().data_dir, Some("ä".into()));
            }
        }
        for (bytes, words) in [
            (&b"heartbeat = \"50ms\""[..], "neither TOML nor YAML"),
            (b"[]", "a JSON object"),
            (b"{\"seed\": 1,}", "trailing commas"),
            (b"{\"data_dir\": \"\xe4\"}", "neither UTF-8"),
            (b"\n", "is empty"),
        ] {
            let reason = parse_config(bytes).unwrap_err();
            assert!(reason.contains(words), "{reason}");
        }
        let large = tempfile::NamedTempFile::new().unwrap();
        large.as_file().set_len(MAX_CONFIG + 1).unwrap();
        assert!(read_config(large.path()).unwrap_err().contains("larger than 1 MiB"));
    }

    #[test]
    fn ordinals_count_from_0_and_ids_from_1() {
        for (host, id) in [("kv-0", 1), ("kv-12", 13), ("a-2-b-1.a.default.svc", 2)] {
            assert_eq!(id_from(host).unwrap(), id);
        }
        for host in ["", "kv", "kv-", "kv0", "kv-one", "kv-18446744073709551615", "kv.a-1"] {
            let Misconfigured(reason) = id_from(host).unwrap_err();
            assert!(reason.contains("--id-from-host-name"), "{host}: {reason}");
        }
        assert_eq!(own(3, "kv-{ordinal}:500{id}"), "kv-2:5003");
    }
}
