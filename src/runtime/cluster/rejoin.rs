//! A removed node comes back as a new member, with its data directory (`Config::rejoin`, R25).
//!
//! It never bootstraps a cluster, and never joins another one. Invariants:
//! - the node gives its old identity up only when a removed node may end: until then, a voter that
//!   has not heard of the removal may need its vote;
//! - the node deletes its old log only after the cluster has committed its new membership.

use slog::info;

use super::bootstrap::InitialState;
use super::context::Context;
use super::enter::{StartMode, enter};
use super::join;
use super::leave::Inquiry;
use crate::error::Result;
use crate::runtime::driver::data_dir::{Opened, blocking, random_failed};
use crate::types::{Identity, Incarnation};

/// Joins again if the members report that this node was removed. Otherwise it does what [`enter`]
/// does. `reopen` gives the directory a new identity, and may block.
///
/// # Errors
/// Those of [`enter`]. If the cluster refuses the node, the directory keeps its data.
pub(crate) async fn enter_again(
    cx: &Context,
    opened: Opened,
    mode: StartMode,
    known: Vec<String>,
    state: Option<InitialState>,
    reopen: impl FnOnce(Opened, Identity) -> Result<Opened> + Send + 'static,
) -> Result<Opened> {
    let Some(through) = members_if_removed(cx, cx.others(mode.given().iter().chain(&known))).await
    else {
        cx.host().update_view(|view| view.may_rejoin = false);
        return enter(cx, opened, mode, known, state).await;
    };
    let reason = "this node was removed from its cluster, and asks to join again (Config::rejoin)";
    info!(cx.host().logger, "{}", reason);
    cx.group.set_waiting(reason);
    let incarnation = Incarnation::random().map_err(random_failed)?;
    let mut new = Identity { incarnation, boot: 0, ..opened.identity };
    let (raft_id, membership) = join::join(cx, &new, &through).await?;
    new.cluster = Some((membership.cluster_id, raft_id));
    let opened = blocking(move || reopen(opened, new)).await?;
    cx.announce_peers(opened.identity, membership);
    cx.host().update_view(|view| view.may_rejoin = false);
    Ok(opened)
}

/// The addresses through which to join, if a majority of the voters reports that this node was
/// removed.
async fn members_if_removed(cx: &Context, seeds: Vec<String>) -> Option<Vec<String>> {
    let view = cx.host().view();
    let (cluster, me) = view.cluster()?;
    let newest = match view.membership.clone() {
        Some(membership) => membership,
        None => join::find_membership(cx, &seeds, cluster).await,
    };
    let inquiry = Inquiry::new(me, newest, view.addresses.clone());
    let inquiry = inquiry.run(&cx.caller, &seeds, cx.host().config.election_timeout()).await;
    inquiry.remaining().map(|members| cx.others(members.chain(&seeds)))
}
