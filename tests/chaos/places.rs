//! Assigns addresses and data directories to the nodes.

use std::path::{Path, PathBuf};

use support::ports::free_addr;

use crate::Failure;
use crate::cluster::{Cluster, Place, SETTINGS};
use crate::machine::Database;
use crate::namespaces::Namespaces;
use crate::network::Kind;
use crate::proxy::{Pids, Proxies};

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
    pub(crate) fn example(path: &Path) -> Self {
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
    let cluster = Cluster::new(places, program, dir, kind, Pids::default(), SETTINGS)?;
    // The addresses are not on loopback, but only the nodes and this program can reach them.
    Ok(cluster.with_flag("--insecure").with_mixed_runtimes())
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
    let place = |id| -> Result<Place, Failure> {
        let place = place(id, dir, free_addr()?, free_addr()?);
        Ok(if proxied { Place { advertise: free_addr()?, ..place } } else { place })
    };
    (1..=nodes).map(place).collect()
}
