//! Brings a node into its cluster: it resumes, bootstraps or joins. `start` chooses among these.
//!
//! Invariants:
//! - a directory with data always stays in its cluster, whatever addresses it is given;
//! - an empty one bootstraps alone only on request, and never if a known address belongs to a
//!   cluster;
//! - one that has agreed to a bootstrap does nothing else until the result of that is known.

use std::time::Duration;

use slog::warn;
use tokio::time::{sleep, timeout};

use super::bootstrap::decide::record;
use super::bootstrap::{self, End};
use super::context::Context;
use super::join::{self, Probe, RECONNECT_INTERVAL};
use super::restored;
use crate::driver::data_dir::{Opened, blocking, random_failed};
use crate::error::{Error, Result};
use crate::host::caller::Caller;
use crate::host::peer_reports::Foreign;
use crate::host::{Host, Phase};
use crate::pb::InfoAnswer;
use crate::retry::Retry;
use crate::tasks;
use crate::types::{self, ClusterId, Membership};

/// How often a node checks again whether a configured address belongs to another cluster.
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

/// Resumes, joins or bootstraps a cluster, so that the data directory belongs to one afterwards.
/// `known` are peer addresses in addition to those in `mode`.
pub(crate) async fn enter(
    cx: &Context,
    opened: Opened,
    mode: StartMode,
    known: Vec<String>,
) -> Result<Opened> {
    let all = cx.others(mode.given().iter().chain(&known));
    if all.is_empty() && cx.caller.has_common_names() {
        tasks::spawn(watch_own_name(cx.clone()));
    }
    if let Some((cluster, _)) = opened.identity.cluster {
        if !mode.given().is_empty() {
            tasks::spawn(warn_of_other_cluster(cx.clone(), cx.others(mode.given()), cluster));
        }
        return resume(cx, opened, cluster, all).await;
    }
    let invalid = |field| move |reason| Error::Config { field, reason };
    let mut seeds = mode.given().iter();
    seeds.try_for_each(|seed| check_seed(&cx.caller, seed)).map_err(invalid("peers"))?;
    check_addr(&cx.caller, &cx.addr()).map_err(invalid("advertise_addr"))?;
    let interrupted = opened.interrupted_bootstrap()?;
    let opened = match (mode, interrupted) {
        // All initial members have agreed to the record, so it takes effect regardless of this
        // node.
        (_, Some(record)) if record.members.len() > 1 => commit_record(opened, record).await?,
        (StartMode::Start { given }, None) => return start(cx, opened, &given, all).await,
        (StartMode::Lead | StartMode::Start { .. }, interrupted) => {
            lead(cx, opened, all, interrupted).await?
        }
        (StartMode::Join { .. }, Some(_)) => {
            let reason = "the directory holds an interrupted bootstrap of its own cluster, and no \
                data; empty it, then join";
            return Err(Error::DataDir { dir: opened.storage.dir, reason: reason.to_owned() });
        }
        (StartMode::Join { .. }, None) => {
            check_no_agreement(&opened)?;
            return join(cx, opened, &all).await;
        }
    };
    cx.host().set_identity(opened.identity, opened.membership()?);
    Ok(opened)
}

fn check_addr(caller: &Caller, addr: &str) -> std::result::Result<(), String> {
    types::check_addr(addr).and_then(|()| caller.check_addr(addr).map(drop))
}

/// Validates a configured peer address. Unlike the address of a member, it may name SRV records.
fn check_seed(caller: &Caller, seed: &str) -> std::result::Result<(), String> {
    match types::srv_name(seed) {
        Some(_) => types::check_addr(seed),
        None => check_addr(caller, seed),
    }
}

/// Refuses to bootstrap alone under a name that also resolves to other machines: each of them would
/// do the same.
async fn check_alone(cx: &Context) -> Result<()> {
    let addr = cx.addr();
    let places = cx.caller.places(vec![addr.clone()]).await;
    if cx.others(&places).is_empty() {
        return Ok(());
    }
    let reason = format!(
        "{addr} also leads to other machines ({}), and each of them would bootstrap a cluster of \
         its own. Advertise an address of this node alone. Then list each node's own address as a \
         peer, or keep the shared name in the list and set Config::bootstrap_expect",
        places.join(", ")
    );
    Err(Error::Config { field: "advertise_addr", reason })
}

/// Waits briefly for a connection from a cluster in which this node is a member that has lost its
/// directory. A cluster that only knew another node at this address does not count.
async fn wait_for_old_cluster(cx: &Context) -> Option<Foreign> {
    let (host, caller) = (cx.host(), &cx.caller);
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
    cx: &Context,
    opened: Opened,
    own: ClusterId,
    known: Vec<String>,
) -> Result<Opened> {
    for reason in known.iter().filter_map(|addr| check_seed(&cx.caller, addr).err()) {
        warn!(cx.host().logger, "a configured peer address can never be reached; correct it, \
            because this node needs it to join again if it loses its disk"; "reason" => reason);
    }
    if opened.membership()?.is_none() {
        cx.announce_peers(opened.identity, join::find_membership(cx, &known, own).await);
    }
    restored::guard(cx, known, opened.recovered.hard_state.term).await;
    Ok(opened)
}

/// Bootstraps a cluster of one, unless a cluster is found.
async fn lead(
    cx: &Context,
    opened: Opened,
    known: Vec<String>,
    interrupted: Option<Membership>,
) -> Result<Opened> {
    let config = &cx.host().config;
    check_no_agreement(&opened)?;
    if let Some(Foreign { addr, cluster, .. }) = wait_for_old_cluster(cx).await {
        return Err(Error::ClusterExists { addr, cluster });
    }
    let probe = join::find_cluster(cx, &known).await;
    if let Some((addr, cluster)) = probe.cluster {
        return Err(Error::ClusterExists { addr, cluster });
    }
    if config.min_members > 1 {
        return Err(bootstrap::too_few(1, config.min_members));
    }
    warn_of_unseen(cx.host(), &probe);
    let (cluster, addr) = (ClusterId::random().map_err(random_failed)?, cx.addr());
    let own = [(opened.identity.node_id, opened.identity.incarnation, addr.as_str())];
    let fresh = record(cluster, config.newest_protocol(), own.into_iter());
    commit_record(opened, interrupted.unwrap_or(fresh)).await
}

/// Before this node bootstraps alone, warns about peers that did not answer or are still starting,
/// because they may end up in a second cluster.
fn warn_of_unseen(host: &Host, probe: &Probe) {
    let Probe { cluster: _, empty, silent } = probe;
    if !silent.is_empty() {
        warn!(host.logger, "bootstrapping a cluster of one although not every address answered: if \
            one of them belongs to a cluster, even of another library, there are now two clusters. \
            Raft::start waits for those addresses instead";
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
async fn join(cx: &Context, mut opened: Opened, known: &[String]) -> Result<Opened> {
    if known.is_empty() {
        let reason = format!(
            "{} is the address of this node; give the address of another member, or bootstrap a \
             cluster with start or lead",
            cx.addr()
        );
        return Err(Error::Config { field: "leader_addr", reason });
    }
    let (raft_id, membership) = join::join(cx, &opened.identity, known).await?;
    let cluster = membership.cluster_id;
    let opened = blocking(move || opened.belong(cluster, raft_id).map(|()| opened)).await?;
    cx.announce_peers(opened.identity, membership);
    Ok(opened)
}

/// On an empty directory: joins a cluster, or bootstraps one with the other nodes.
async fn start(
    cx: &Context,
    opened: Opened,
    given: &[String],
    known: Vec<String>,
) -> Result<Opened> {
    if cx.others(given).is_empty() {
        check_alone(cx).await?;
        if let Some(Foreign { addr, cluster, .. }) = wait_for_old_cluster(cx).await {
            warn!(cx.host().logger, "this node is a member of an existing cluster and has lost its \
                data directory: joining instead of bootstrapping";
                "called_by" => &addr, "cluster" => %cluster);
            return join(cx, opened, &[addr]).await;
        }
        // Check again, because this node's name may resolve to more machines by now.
        check_alone(cx).await?;
    }
    let mut requests = cx.host().bootstrap.open();
    match bootstrap::run(cx, opened, given, &mut requests).await? {
        // NB: while `requests` lives, the bootstrap task answers the other initial members;
        // afterwards the node does. So the node must know its cluster before `requests` is dropped.
        End::Bootstrapped(opened) => {
            cx.host().set_identity(opened.identity, opened.membership()?);
            Ok(opened)
        }
        End::Join(opened, through) => {
            drop(requests);
            join(cx, opened, &cx.others(through.iter().chain(&known))).await
        }
    }
}

/// Fails if the data directory has agreed to bootstrap a cluster with other nodes, because it may
/// be a member of that cluster already.
fn check_no_agreement(opened: &Opened) -> Result<()> {
    let Some(agreed) = opened.agreed()? else { return Ok(()) };
    let others = agreed.members.iter().filter(|m| m.incarnation != opened.identity.incarnation);
    let others: Vec<&str> = others.map(|m| m.addr.as_str()).collect();
    let reason = format!(
        "this node has agreed to bootstrap a cluster with {}, which may exist by now; continue \
         with Raft::start, or empty the data directory first",
        others.join(", ")
    );
    Err(Error::DataDir { dir: opened.storage.dir.clone(), reason })
}

/// While this node is the only member, checks whether its own address also resolves to another
/// cluster. If DNS was late at the first start, several nodes may have bootstrapped under one name.
async fn watch_own_name(cx: Context) {
    while timeout(RECHECK_INTERVAL, cx.host().reached(Phase::Stopping)).await.is_err() {
        let Some(membership) = &cx.host().view().membership else { continue };
        if membership.members.len() > 1 {
            return;
        }
        let others = cx.others(&cx.caller.places(vec![cx.addr()]).await);
        warn_of_other_cluster(cx.clone(), others, membership.cluster_id).await;
    }
}

/// Warns if a given address belongs to another cluster than the data directory. The node resumes
/// its own, which may have been bootstrapped by mistake.
async fn warn_of_other_cluster(cx: Context, addrs: Vec<String>, own: ClusterId) {
    let (group, mut known) = (&cx.group, None);
    loop {
        let found = tokio::select! {
            biased;
            () = group.host.reached(Phase::Stopping) => return,
            found = join::find_cluster(&cx, &addrs) => found,
        };
        let Some((addr, theirs)) = found.cluster.filter(|(_, theirs)| *theirs != own) else {
            group.host.set_foreign_cluster(String::new());
            return group.refresh_status();
        };
        if known.replace(theirs) != Some(theirs) {
            warn!(group.host.logger, "a configured peer belongs to another cluster than the data \
                directory; this node resumes its own. To join the other, start with an empty data \
                directory";
                "addr" => &addr, "own" => %own, "other" => %theirs);
            group.host.set_foreign_cluster(format!(
                "the data directory belongs to cluster {own}, and {addr}, from the list of \
                 peers, to cluster {theirs}"
            ));
            group.refresh_status();
        }
        // Repeat until the configuration is fixed.
        sleep(RECHECK_INTERVAL).await;
    }
}
