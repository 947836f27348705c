//! Brings a node into its cluster: it resumes, bootstraps or joins. `start` chooses among these.
//!
//! Invariants:
//! - a directory with data always stays in its cluster, whatever addresses it is given;
//! - an empty one bootstraps alone only on request, and never if a known address belongs to a
//!   cluster;
//! - one that has agreed to a bootstrap does nothing else until the result of that is known.

use std::sync::Arc;
use std::time::Duration;

use slog::warn;
use tokio::time::{sleep, timeout};

use crate::cluster::bootstrap::decide::record;
use crate::cluster::bootstrap::{self, End};
use crate::cluster::join::{Probe, RECONNECT_INTERVAL};
use crate::cluster::{join, restored};
use crate::driver::data_dir::{Opened, blocking};
use crate::driver::group::Group;
use crate::error::{Error, Result};
use crate::host::caller::Caller;
use crate::host::peer_reports::Foreign;
use crate::host::{Host, Phase};
use crate::pb::InfoAnswer;
use crate::retry::Retry;
use crate::tasks;
use crate::types::{self, ClusterId, Membership};

/// The interval of the check for another cluster at a given address.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How a node starts when its directory is empty.
pub(crate) enum StartMode {
    /// Bootstrap a cluster of one.
    Lead,
    /// Join through one of these addresses.
    Join { known: Vec<String> },
    /// Join a cluster at these addresses, or bootstrap one with them.
    Start { given: Vec<String> },
}

impl StartMode {
    /// Applies `change` to each address of this mode.
    pub(crate) fn map(self, change: impl Fn(String) -> String) -> Self {
        let all = |addrs: Vec<String>| addrs.into_iter().map(&change).collect();
        match self {
            Self::Lead => Self::Lead,
            Self::Join { known } => Self::Join { known: all(known) },
            Self::Start { given } => Self::Start { given: all(given) },
        }
    }

    /// The addresses that were passed to `start` or `join`.
    pub(crate) fn given(&self) -> &[String] {
        match self {
            Self::Lead => &[],
            Self::Join { known: given } | Self::Start { given } => given,
        }
    }
}

/// Makes sure that the directory belongs to a cluster; `known` are further addresses.
pub(crate) async fn enter(
    group: &Arc<Group>,
    caller: &Caller,
    opened: Opened,
    addr: &str,
    mode: StartMode,
    known: Vec<String>,
) -> Result<Opened> {
    let all = unique(mode.given().iter().cloned().chain(known), addr);
    if all.is_empty() && caller.has_common_names() {
        tasks::spawn(watch_own_name(group.clone(), caller.clone()));
    }
    if let Some((cluster, _)) = opened.identity.cluster {
        return resume(group, caller, opened, &mode, all, cluster).await;
    }
    for given in mode.given() {
        check_seed(caller, given).map_err(|reason| Error::Config { field: "peers", reason })?;
    }
    check_addr(caller, addr).map_err(|reason| Error::Config { field: "advertise_addr", reason })?;
    let interrupted = opened.interrupted_bootstrap()?;
    let opened = match (mode, interrupted) {
        // All initial members have agreed to the record, so it takes effect regardless of this
        // node.
        (_, Some(record)) if record.members.len() > 1 => commit_record(opened, record).await?,
        (StartMode::Lead, interrupted) => {
            lead(&group.host, caller, opened, addr, all, interrupted).await?
        }
        (StartMode::Start { .. }, Some(record)) => {
            lead(&group.host, caller, opened, addr, all, Some(record)).await?
        }
        (StartMode::Start { given }, None) => {
            return start(group, caller, opened, addr, &given, all).await;
        }
        (StartMode::Join { .. }, Some(_)) => {
            return Err(refuse(
                opened,
                "it holds an interrupted bootstrap of its own cluster, and no data; empty it, then \
                 join",
            ));
        }
        (StartMode::Join { .. }, None) => {
            check_no_agreement(&opened)?;
            return join(group, caller, opened, addr, &all).await;
        }
    };
    group.host.set_identity(opened.identity, opened.membership()?);
    Ok(opened)
}

fn check_addr(caller: &Caller, addr: &str) -> std::result::Result<(), String> {
    types::check_addr(addr).and_then(|()| caller.check_addr(addr).map(drop))
}

/// Checks an entry of a list. Unlike the address of a member, it may name SRV records.
fn check_seed(caller: &Caller, seed: &str) -> std::result::Result<(), String> {
    match types::srv_name(seed) {
        Some(_) => types::check_addr(seed),
        None => check_addr(caller, seed),
    }
}

/// Refuses to bootstrap alone under a name that also resolves to other machines: each of them would
/// do the same.
async fn check_alone(caller: &Caller, addr: &str, given: &[String]) -> Result<()> {
    let is_alone = given.iter().all(|given| given == addr);
    let places = if is_alone { caller.places([addr.to_owned()]).await } else { Vec::new() };
    if places.iter().all(|place| place == addr) {
        return Ok(());
    }
    let reason = format!(
        "{addr} also leads to other machines ({}), and each of them would bootstrap a cluster of \
         its own. Advertise an address of this node alone. Then list the nodes by theirs, or keep \
         the common name in the list and set Config::bootstrap_expect",
        places.join(", ")
    );
    Err(Error::Config { field: "advertise_addr", reason })
}

/// Waits briefly for a connection from a cluster in which this node is a member that has lost its
/// directory. A cluster that only knew another node at this address does not count.
async fn wait_for_old_cluster(host: &Host, caller: &Caller) -> Option<Foreign> {
    let mut retry = Retry::every(RECONNECT_INTERVAL / 30).within(RECONNECT_INTERVAL);
    let identity = host.view().identity?;
    let is_member = |info: &InfoAnswer| {
        let members = info.membership.iter().flat_map(|m| &m.members);
        members.into_iter().any(|m| m.node_id == identity.node_id)
    };
    while host.view().is_known && retry.wait().await {
        let foreign = host.reports().callers(&host.view()).cloned();
        if let Some(foreign) = foreign {
            let answers =
                caller.infos(std::slice::from_ref(&foreign.addr), RECONNECT_INTERVAL).await;
            if answers.iter().any(|(_, info)| is_member(info)) {
                return Some(foreign);
            }
        }
    }
    None
}

/// Resumes a directory that belongs to a cluster.
async fn resume(
    group: &Arc<Group>,
    caller: &Caller,
    opened: Opened,
    mode: &StartMode,
    known: Vec<String>,
    cluster: ClusterId,
) -> Result<Opened> {
    for addr in &known {
        if let Err(reason) = check_seed(caller, addr) {
            warn!(group.host.logger, "an address that was given can never be reached, and would be \
                missed if this node lost its disk"; "reason" => reason);
        }
    }
    if !mode.given().is_empty() {
        let asked = unique(mode.given().iter().cloned(), &group.host.view().addr);
        tasks::spawn(warn_of_other_cluster(group.clone(), caller.clone(), asked, cluster));
    }
    if opened.membership()?.is_none() {
        let membership = join::find_membership(group, caller, &known, cluster).await;
        announce_peers(&group.host, caller, &opened, membership);
    }
    restored::guard(group, caller, known, opened.recovered.hard_state.term).await;
    Ok(opened)
}

/// Bootstraps a cluster of one, unless a cluster is found.
async fn lead(
    host: &Host,
    caller: &Caller,
    opened: Opened,
    addr: &str,
    known: Vec<String>,
    interrupted: Option<Membership>,
) -> Result<Opened> {
    check_no_agreement(&opened)?;
    if let Some(Foreign { addr, cluster, .. }) = wait_for_old_cluster(host, caller).await {
        return Err(Error::ClusterExists { addr, cluster });
    }
    let probe = join::find_cluster(caller, &known, host.config.request_timeout).await;
    if let Some((addr, cluster)) = probe.cluster {
        return Err(Error::ClusterExists { addr, cluster });
    }
    if host.config.min_members > 1 {
        return Err(bootstrap::too_few(1, host.config.min_members));
    }
    warn_of_unseen(host, &probe);
    let initial = match interrupted {
        Some(record) => record,
        None => {
            let cluster = ClusterId::random()
                .map_err(|e| Error::Internal { part: "random generator", reason: e.to_string() })?;
            let own = (opened.identity.node_id, opened.identity.incarnation, addr);
            record(cluster, host.config.newest_protocol(), [own].into_iter())
        }
    };
    commit_record(opened, initial).await
}

/// Warns about addresses that may end up in a second cluster.
fn warn_of_unseen(host: &Host, probe: &Probe) {
    let Probe { cluster: _, empty, silent } = probe;
    if !silent.is_empty() {
        warn!(host.logger, "bootstrapping a cluster of one although not every address answered: \
            if one of them belongs to a cluster, also one of another library, there are two now. \
            Raft::start waits for them instead";
            "silent" => silent.join(" "));
    }
    if !empty.is_empty() {
        warn!(host.logger, "bootstrapping a cluster of one although other nodes are starting: \
            each that does the same creates another cluster. Raft::start bootstraps one with all \
            of them";
            "others" => empty.join(" "));
    }
}

async fn commit_record(mut opened: Opened, record: Membership) -> Result<Opened> {
    blocking(move || opened.bootstrap(&record).map(|()| opened)).await
}

/// Joins an existing cluster.
async fn join(
    group: &Arc<Group>,
    caller: &Caller,
    mut opened: Opened,
    addr: &str,
    known: &[String],
) -> Result<Opened> {
    if known.is_empty() {
        let reason = format!(
            "{addr} is the address of this node; give the address of another member, or bootstrap \
             a cluster with start or lead"
        );
        return Err(Error::Config { field: "leader_addr", reason });
    }
    let joined = join::join(group, caller, &opened.identity, addr, known).await?;
    let (cluster, raft_id) = (joined.cluster_id, joined.raft_id);
    let opened = blocking(move || opened.belong(cluster, raft_id).map(|()| opened)).await?;
    // Register the peers now, so that the transport can answer them before the first snapshot
    // arrives.
    announce_peers(&group.host, caller, &opened, joined.membership);
    Ok(opened)
}

/// On an empty directory: joins a cluster, or bootstraps one with the other nodes.
async fn start(
    group: &Arc<Group>,
    caller: &Caller,
    opened: Opened,
    addr: &str,
    given: &[String],
    known: Vec<String>,
) -> Result<Opened> {
    check_alone(caller, addr, given).await?;
    if given.iter().all(|given| given == addr)
        && let Some(foreign) = wait_for_old_cluster(&group.host, caller).await
    {
        warn!(group.host.logger, "this node is a member of an existing cluster and has lost its data \
            directory: joining instead of bootstrapping"; "called_by" => &foreign.addr, "cluster" => %foreign.cluster);
        return join(group, caller, opened, addr, &[foreign.addr]).await;
    }
    // DNS may have more records by now.
    check_alone(caller, addr, given).await?;
    let mut requests = group.host.bootstrap.open();
    match bootstrap::run(group, caller, opened, addr, given, &mut requests).await? {
        // NB: while `requests` lives, the bootstrap task answers the other initial members;
        // afterwards the node does. So the node must know its cluster before `requests` is dropped.
        End::Bootstrapped(opened) => {
            group.host.set_identity(opened.identity, opened.membership()?);
            Ok(opened)
        }
        End::Join(opened, through) => {
            drop(requests);
            let known = unique(through.into_iter().chain(known), addr);
            join(group, caller, opened, addr, &known).await
        }
    }
}

/// A directory that has agreed to a bootstrap may be a member of that cluster already.
fn check_no_agreement(opened: &Opened) -> Result<()> {
    let Some(agreed) = opened.agreed()? else { return Ok(()) };
    let others = agreed.members.iter().filter(|m| m.incarnation != opened.identity.incarnation);
    let others: Vec<&str> = others.map(|m| m.addr.as_str()).collect();
    let reason = format!(
        "it has agreed to bootstrap a cluster with {}, which may exist by now; continue with \
         Raft::start, or empty it first",
        others.join(", ")
    );
    Err(Error::DataDir { dir: opened.storage.dir.clone(), reason })
}

fn refuse(opened: Opened, reason: &str) -> Error {
    Error::DataDir { dir: opened.storage.dir, reason: reason.to_owned() }
}

/// Passes the members to the host and the transport, so that the transport can answer them before
/// the first snapshot.
pub(crate) fn announce_peers(
    host: &Arc<Host>,
    caller: &Caller,
    opened: &Opened,
    membership: Membership,
) {
    host.set_identity(opened.identity, Some(membership));
    host.set_peers(caller);
}

/// While this node is the only member, checks whether its own address also resolves to another
/// cluster. If DNS was late at the first start, several nodes may have bootstrapped under one name.
async fn watch_own_name(group: Arc<Group>, caller: Caller) {
    while timeout(RECHECK_INTERVAL, group.host.reached(Phase::Stopping)).await.is_err() {
        let view = group.host.view();
        let Some(membership) = &view.membership else { continue };
        if membership.members.len() > 1 {
            return;
        }
        let others = unique(caller.places([view.addr.clone()]).await.into_iter(), &view.addr);
        warn_of_other_cluster(group.clone(), caller.clone(), others, membership.cluster_id).await;
    }
}

/// Warns if a given address belongs to another cluster than the data directory. The node resumes
/// its own, which may have been bootstrapped by mistake.
async fn warn_of_other_cluster(
    group: Arc<Group>,
    caller: Caller,
    addrs: Vec<String>,
    own: ClusterId,
) {
    let mut known = None;
    loop {
        let found = tokio::select! {
            biased;
            () = group.host.reached(Phase::Stopping) => return,
            found = join::find_cluster(&caller, &addrs, group.host.config.request_timeout) => found,
        };
        let Some((addr, theirs)) = found.cluster.filter(|(_, theirs)| *theirs != own) else {
            group.host.set_foreign_cluster(String::new());
            return group.refresh_status();
        };
        if known.replace(theirs) != Some(theirs) {
            warn!(group.host.logger, "the data directory belongs to another cluster than an address \
                that was given; it resumes its own. To join the other, start with an empty data \
                directory";
                "addr" => &addr, "own" => %own, "other" => %theirs);
            group.host.set_foreign_cluster(format!(
                "the data directory belongs to cluster {own}, and {addr}, which was given, to \
                 cluster {theirs}"
            ));
            group.refresh_status();
        }
        // Repeat until the configuration is fixed.
        sleep(RECHECK_INTERVAL).await;
    }
}

pub(crate) fn unique(addrs: impl Iterator<Item = String>, own: &str) -> Vec<String> {
    let mut out: Vec<String> = Vec::new();
    for addr in addrs {
        if addr != own && !out.contains(&addr) {
            out.push(addr);
        }
    }
    out
}
