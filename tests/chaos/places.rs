//! Assigns addresses and data directories to the nodes, and builds the node binary.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::Failure;
use crate::cluster::{Cluster, Place, SETTINGS};
use crate::machine::Database;
use crate::namespaces::Namespaces;
use crate::network::Kind;
use crate::proxy::{Pids, Proxies};

/// Below the ephemeral port range, so that no outgoing connection takes the port of a node while it
/// is down.
const PORTS: std::ops::Range<u16> = 10_000..30_000;

/// What the nodes run.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    /// None for the kv example, whose state is in memory.
    pub(crate) database: Option<Database>,
    /// The nodes are this program itself, with many groups.
    pub(crate) has_groups: bool,
}

impl Program {
    pub(crate) fn kv(path: &Path) -> Self {
        Self { path: path.to_owned(), database: None, has_groups: false }
    }
}

/// Nodes on loopback, a proxy in front of each.
///
/// # Errors
/// When there are not enough ports.
pub(crate) async fn on_loopback(
    nodes: u64,
    program: &Program,
    dir: &Path,
    seed: u64,
) -> Result<Cluster, Failure> {
    behind_proxies(nodes, program, dir, seed, SETTINGS).await
}

/// The same as [`on_loopback`], with these settings.
pub(crate) async fn behind_proxies(
    nodes: u64,
    program: &Program,
    dir: &Path,
    seed: u64,
    settings: &str,
) -> Result<Cluster, Failure> {
    let (places, pids) = (on_free_ports(nodes, dir, true)?, Pids::default());
    let kind = Kind::Proxies(Proxies::start(&places, &pids, seed).await?);
    Ok(Cluster::new(places, program, dir, kind, pids, settings)?.with_mixed_runtimes())
}

/// Nodes in one network namespace each.
///
/// # Errors
/// If the namespaces cannot be created.
pub(crate) fn in_namespaces(nodes: u64, program: &Program, dir: &Path) -> Result<Cluster, Failure> {
    let spaces = Namespaces::new((1..=nodes).collect())?;
    let place = |id| {
        let (raft, http) =
            (format!("{}:5000", spaces.addr(id)), format!("{}:8000", spaces.addr(id)));
        Place { prefix: spaces.prefix(id), ..place(id, dir, raft, http) }
    };
    let (places, kind) = ((1..=nodes).map(place).collect(), Kind::Namespaces(spaces));
    Ok(Cluster::new(places, program, dir, kind, Pids::default(), SETTINGS)?.with_mixed_runtimes())
}

/// Nodes on loopback without proxies. `elsewhere` moves the data directory of one node.
///
/// # Errors
/// When there are not enough ports.
pub(crate) fn plain(
    nodes: u64,
    program: &Program,
    dir: &Path,
    elsewhere: (u64, &Path),
) -> Result<Cluster, Failure> {
    let mut places = on_free_ports(nodes, dir, false)?;
    for place in places.iter_mut().filter(|place| place.id == elsewhere.0) {
        place.data = elsewhere.1.join(format!("node-{}", place.id));
    }
    let cluster = Cluster::new(places, program, dir, Kind::Plain, Pids::default(), SETTINGS)?;
    Ok(cluster.with_mixed_runtimes())
}

/// Nodes on loopback without proxies, with these settings.
///
/// # Errors
/// When there are not enough ports.
pub(crate) fn with_settings(
    nodes: u64,
    program: &Program,
    dir: &Path,
    settings: &str,
) -> Result<Cluster, Failure> {
    let places = on_free_ports(nodes, dir, false)?;
    Cluster::new(places, program, dir, Kind::Plain, Pids::default(), settings)
}

/// A node that advertises its listen address.
fn place(id: u64, dir: &Path, listen: String, http: String) -> Place {
    let data = dir.join(format!("node-{id}"));
    Place { id, advertise: listen.clone(), listen, http, data, ..Place::default() }
}

/// Nodes on loopback. If they are `proxied`, each advertises a third port.
fn on_free_ports(nodes: u64, dir: &Path, proxied: bool) -> Result<Vec<Place>, Failure> {
    let mut ports = free_ports();
    let mut addr = || ports.next().map(|p| format!("127.0.0.1:{p}")).ok_or("no free ports");
    let place = |id| -> Result<Place, Failure> {
        let place = place(id, dir, addr()?, addr()?);
        Ok(if proxied { Place { advertise: addr()?, ..place } } else { place })
    };
    (1..=nodes).map(place).collect()
}

fn free_ports() -> impl Iterator<Item = u16> {
    let span = u32::from(PORTS.end - PORTS.start);
    let first = std::process::id().wrapping_mul(31) % span;
    (0..span)
        .filter_map(move |n| u16::try_from((first + n) % span).ok())
        .map(|n| PORTS.start + n)
        .filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok())
}

/// The path of the kv example: `given`, or else a fresh build.
///
/// # Errors
/// When it cannot be built.
pub(crate) fn program(given: Option<&Path>) -> Result<PathBuf, Failure> {
    if let Some(given) = given {
        return Ok(given.canonicalize().map_err(|e| format!("{}: {e}", given.display()))?);
    }
    let own = std::env::current_exe()?;
    // target/PROFILE/deps/chaos-HASH: the example is target/PROFILE/examples/kv.
    let profile = own.ancestors().nth(2).ok_or("not in a target directory; give --kv")?;
    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.args(["build", "--quiet", "--example", "kv", "--manifest-path"]);
    build.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"));
    // Cargo set these variables for this program, and ring's build script depends on them. Passing
    // them on would rebuild ring and its dependents now, and again in the next ordinary build.
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|set| name.starts_with(set)) {
            build.env_remove(name);
        }
    }
    if profile.ends_with("release") {
        build.arg("--release");
    }
    if let Some(target) = profile.parent() {
        build.arg("--target-dir").arg(target);
    }
    let built = build.status().map_err(|e| format!("cannot run cargo: {e}; give --kv"))?;
    if !built.success() {
        return Err("the kv example could not be built".into());
    }
    Ok(profile.join("examples/kv"))
}
