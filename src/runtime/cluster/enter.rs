//! Brings a node into its cluster: it resumes, bootstraps or joins. `start` chooses among these.
//!
//! Invariants:
//! - a directory with data always stays in its cluster, whatever addresses it is given;
//! - an empty one bootstraps alone only on request, and never if a known address belongs to a
//!   cluster;
//! - one that has agreed to a bootstrap does nothing else until the result of that is known;
//! - an empty one checks its addresses in the same way, whichever call has started it.

use slog::warn;

use super::bootstrap::decide::record;
use super::bootstrap::{self, End, InitialState};
use super::context::Context;
use super::lead::{self, Purpose};
use super::{join, other_clusters, restored};
use crate::error::{Error, Result};
use crate::runtime::driver::data_dir::{Opened, blocking, random_failed};
use crate::runtime::host::caller::Caller;
use crate::types::{self, ClusterId};

/// How a node starts when its directory is empty.
pub(crate) enum StartMode {
    /// Bootstrap a cluster of one. `has_searched`: `find_leader_info` has found none.
    Lead { has_searched: bool },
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
            Self::Lead { has_searched } => Self::Lead { has_searched },
            Self::Join { known } => Self::Join { known: all(known) },
            Self::Start { given } => Self::Start { given: all(given) },
        }
    }

    /// The addresses that were passed to `start` or `join`.
    pub(crate) fn given(&self) -> &[String] {
        match self {
            Self::Lead { .. } => &[],
            Self::Join { known: given } | Self::Start { given } => given,
        }
    }
}

/// Resumes, joins or bootstraps a cluster, so that the data directory belongs to one afterwards.
/// `known` are peer addresses in addition to those in `mode`. `state` is that of the Store, if it
/// must be compared with those of the other initial members.
pub(crate) async fn enter(
    cx: &Context,
    opened: Opened,
    mode: StartMode,
    known: Vec<String>,
    state: Option<InitialState>,
) -> Result<Opened> {
    let all = cx.others(mode.given().iter().chain(&known));
    if let Some((cluster, _)) = opened.identity.cluster {
        other_clusters::watch(cx, all.clone());
        return resume(cx, opened, cluster, all).await;
    }
    let invalid = |field| move |reason| Error::Config { field, reason };
    let mut seeds = mode.given().iter().chain(&known);
    seeds.try_for_each(|seed| check_seed(&cx.caller, seed)).map_err(invalid("peers"))?;
    check_addr(&cx.caller, &cx.addr()).map_err(invalid("advertise_addr"))?;
    let is_alone = cx.others(mode.given()).is_empty()
        && cx.host().config.bootstrap_expect.is_none_or(|count| count == 1)
        && opened.agreed()?.is_none();
    let is_interrupted = opened.interrupted_bootstrap()?.is_some();
    let opened = match mode {
        StartMode::Start { .. } if is_alone || is_interrupted => {
            lead(cx, opened, &all, Purpose::Start).await?
        }
        StartMode::Start { given } => start(cx, opened, &given, &all, state).await?,
        StartMode::Lead { has_searched } => {
            check_no_agreement(&opened)?;
            let purpose = if has_searched { Purpose::AnyCluster } else { Purpose::NewCluster };
            lead(cx, opened, &all, purpose).await?
        }
        StartMode::Join { .. } => {
            check_no_agreement(&opened)?;
            check_not_interrupted(&opened)?;
            join(cx, opened, &all).await?
        }
    };
    other_clusters::watch(cx, all);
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
    mut opened: Opened,
    known: &[String],
    purpose: Purpose,
) -> Result<Opened> {
    let (config, identity) = (&cx.host().config, opened.identity);
    while let Some(sighting) = lead::run(cx, identity.node_id, known, purpose).await? {
        check_not_interrupted(&opened)?;
        if let Some(joined) = join::join_unless_gone(cx, &identity, sighting, known).await? {
            return belong(cx, opened, joined).await;
        }
    }
    if purpose == Purpose::Start {
        check_alone(cx).await?;
    }
    if config.min_members > 1 {
        return Err(bootstrap::too_few(1, config.min_members));
    }
    let (cluster, addr) = (ClusterId::random().map_err(random_failed)?, cx.addr());
    let own = [(identity.node_id, identity.incarnation, addr.as_str())];
    let fresh = record(cluster, config.newest_protocol(), own.into_iter());
    let record = opened.interrupted_bootstrap()?.unwrap_or(fresh);
    let opened = blocking(move || opened.bootstrap(&record).map(|()| opened)).await?;
    cx.host().set_identity(opened.identity, opened.membership()?);
    Ok(opened)
}

/// Joins an existing cluster.
async fn join(cx: &Context, opened: Opened, known: &[String]) -> Result<Opened> {
    if known.is_empty() {
        let reason = format!(
            "{} is the address of this node; give the address of another member, or bootstrap a \
             cluster with start or lead",
            cx.addr()
        );
        return Err(Error::Config { field: "leader_addr", reason });
    }
    let joined = join::join(cx, &opened.identity, known).await?;
    belong(cx, opened, joined).await
}

/// Records that a cluster has admitted this directory.
async fn belong(cx: &Context, mut opened: Opened, joined: join::Joined) -> Result<Opened> {
    let (raft_id, membership) = joined;
    let cluster = membership.cluster_id;
    let opened = blocking(move || opened.belong(cluster, raft_id).map(|()| opened)).await?;
    cx.announce_peers(opened.identity, membership);
    Ok(opened)
}

/// On an empty directory: joins a cluster, or bootstraps one with the other nodes.
async fn start(
    cx: &Context,
    mut opened: Opened,
    given: &[String],
    known: &[String],
    state: Option<InitialState>,
) -> Result<Opened> {
    let mut was_joining = false;
    loop {
        let sighting;
        let mut requests = cx.host().bootstrap.open();
        let end = bootstrap::run(cx, opened, given, state, was_joining, &mut requests).await?;
        (opened, sighting) = match end {
            // NB: while `requests` lives, the bootstrap task answers the other initial members;
            // afterwards the node does. So the node must know its cluster before that is dropped.
            End::Bootstrapped(opened, record) => {
                match opened.membership()? {
                    Some(_) => cx.host().set_identity(opened.identity, Some(record)),
                    None => cx.announce_peers(opened.identity, record),
                }
                return Ok(opened);
            }
            End::Join(opened, sighting) => (opened, sighting),
        };
        drop(requests);
        let identity = opened.identity;
        if let Some(joined) = join::join_unless_gone(cx, &identity, sighting, known).await? {
            return belong(cx, opened, joined).await;
        }
        was_joining = true;
    }
}

/// Fails if the log begins with the record of a cluster of one, because it can then join no other.
fn check_not_interrupted(opened: &Opened) -> Result<()> {
    let reason = "the directory holds an interrupted bootstrap of its own cluster, and no data; \
        empty it, then start the node again";
    opened.interrupted_bootstrap()?.map_or(Ok(()), |_| Err(opened.storage.refuse(reason)))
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
