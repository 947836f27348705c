//! A removed node comes back as a new member, with its data directory (`Config::rejoin`, R25).
//!
//! It never bootstraps a cluster, and never joins another one. Invariants:
//! - the node gives its old identity up only when a removed node may end: until then, a voter that
//!   has not heard of the removal may need its vote;
//! - the node deletes its old log only after the cluster has committed its new membership.

use std::sync::Arc;

use slog::info;

use crate::cluster::enter::{StartMode, announce_peers, enter, unique};
use crate::cluster::join;
use crate::cluster::leave::Inquiry;
use crate::driver::data_dir::{Opened, blocking, random_failed};
use crate::driver::group::Group;
use crate::error::Result;
use crate::host::caller::Caller;
use crate::types::{Identity, Incarnation};

/// Joins again if the members report that this node was removed. Otherwise it does what [`enter`]
/// does. `reopen` gives the directory a new identity, and may block.
///
/// # Errors
/// Those of [`enter`]. If the cluster refuses the node, the directory keeps its data.
pub(crate) async fn enter_again(
    group: &Arc<Group>,
    caller: &Caller,
    opened: Opened,
    mode: StartMode,
    known: Vec<String>,
    reopen: impl FnOnce(Opened, Identity) -> Result<Opened> + Send + 'static,
) -> Result<Opened> {
    let view = group.host.view();
    if let Some((cluster, me)) = opened.identity.cluster {
        let seeds = unique(mode.given().iter().chain(&known).cloned(), &view.addr);
        let newest = match view.membership.clone() {
            Some(membership) => membership,
            None => join::find_membership(group, caller, &seeds, cluster).await,
        };
        let inquiry = Inquiry::new(me, newest, view.addresses.clone());
        let inquiry = inquiry.run(caller, &seeds, group.host.config.election_timeout()).await;
        let through = inquiry.remaining().map(|m| unique(m.chain(&seeds).cloned(), &view.addr));
        if let Some(through) = through {
            return rejoin(group, caller, opened, &through, reopen).await;
        }
    }
    group.host.update_view(|view| view.may_rejoin = false);
    enter(group, caller, opened, &view.addr, mode, known).await
}

/// Joins the cluster of the directory through one of these addresses, and hands the directory to
/// the new member.
async fn rejoin(
    group: &Arc<Group>,
    caller: &Caller,
    opened: Opened,
    through: &[String],
    reopen: impl FnOnce(Opened, Identity) -> Result<Opened> + Send + 'static,
) -> Result<Opened> {
    let reason = "this node was removed from its cluster, and asks to join again (Config::rejoin)";
    info!(group.host.logger, "{}", reason);
    group.set_waiting(reason);
    let (old, addr) = (opened.identity, group.host.view().addr.clone());
    let incarnation = Incarnation::random().map_err(random_failed)?;
    let mut new = Identity { incarnation, boot: 0, ..old };
    let joined = join::join(group, caller, &new, &addr, through).await?;
    new.cluster = Some((joined.cluster_id, joined.raft_id));
    let opened = blocking(move || reopen(opened, new)).await?;
    announce_peers(&group.host, caller, &opened, joined.membership);
    group.host.update_view(|view| view.may_rejoin = false);
    Ok(opened)
}
