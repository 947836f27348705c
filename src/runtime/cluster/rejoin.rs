//! A removed node comes back as a new member, with its data directory (`Config::rejoin`, R25).
//!
//! `enter` calls `members_if_removed` at a start, and then `enter_again` if the node was removed.
//! The node joins with a new incarnation (the random id of the directory), and gets a new raft id.
//!
//! It never bootstraps a cluster, and never joins another one. Invariants:
//! - the node keeps its old identity until a majority of the voters knows of the removal: a voter
//!   that has not heard of the removal may need its vote;
//! - the node deletes its old log only after the cluster has committed its new membership.

use slog::info;

use super::context::Context;
use super::inquiry;
use super::join::{self, Joined};
use super::leave::Inquiry;
use crate::error::Result;
use crate::runtime::driver::data_dir::{Opened, blocking, random_failed};
use crate::types::{ClusterId, Identity, Incarnation};

/// Deletes the log of a data directory, gives it a new identity, and opens it again. It blocks.
pub(crate) type Reopen = Box<dyn FnOnce(Opened, Identity) -> Result<Opened> + Send>;

/// Joins again through these members, which have reported that this node was removed.
///
/// # Errors
/// Those of [`join::join`]. The directory then keeps its data.
pub(super) async fn enter_again(
    cx: &Context,
    opened: Opened,
    cluster: ClusterId,
    through: &[String],
    reopen: Reopen,
) -> Result<Opened> {
    let reason = "this node was removed from its cluster, and asks to join again (Config::rejoin)";
    info!(cx.host().logger, "{}", reason);
    cx.replica.set_waiting(reason);
    let incarnation = Incarnation::random().map_err(random_failed)?;
    let new = Identity { incarnation, boot: 0, ..opened.identity };
    let joined = join::join(cx, &new, cluster, through).await?;
    replace_log(cx, opened, new, joined, reopen).await
}

/// Deletes the log of the directory, and gives the directory the identity under which a cluster has
/// just admitted it. The transport then gets the members of that cluster.
pub(super) async fn replace_log(
    cx: &Context,
    opened: Opened,
    identity: Identity,
    (raft_id, membership): Joined,
    reopen: Reopen,
) -> Result<Opened> {
    let new = Identity { cluster: Some((membership.cluster_id, raft_id)), ..identity };
    let opened = blocking(move || reopen(opened, new)).await?;
    cx.announce_peers(opened.identity, membership);
    cx.host().update_view(|view| view.may_rejoin = false);
    Ok(opened)
}

/// The cluster and the addresses through which to join it, if a majority of the voters reports that
/// this node was removed.
pub(super) async fn members_if_removed(
    cx: &Context,
    seeds: &[String],
) -> Option<(ClusterId, Vec<String>)> {
    let view = cx.host().view();
    let (cluster, me) = view.cluster()?;
    let newest = match view.membership.clone() {
        Some(membership) => membership,
        None => inquiry::find_membership(cx, seeds, cluster).await,
    };
    let inquiry = Inquiry::new(me, newest, view.addresses.clone());
    let inquiry = inquiry.run(&cx.caller, seeds, cx.host().config.election_timeout()).await;
    inquiry.remaining().map(|members| (cluster, cx.others(members.chain(seeds))))
}
