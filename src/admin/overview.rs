//! The data that `raftctl` and the status page show: the status of this node and of its leader, and
//! the problems that other members report.
//!
//! The node that is asked builds the overview. It requests the *view* of the leader, and that of
//! each other follower that has a problem. A view is what one node knows, as JSON.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use serde::{Serialize, Serializer};

use super::wire::{Command, OnGroups, Overview, Replicas, View};
use crate::base::lock::lock;
use crate::base::tasks::join_all;
use crate::call::reply::clock;
use crate::error::Leader;
use crate::mailbox::Mailbox;
use crate::status::Audience;

/// How long a node waits for a peer's status, which it requests for the status page.
const PEER_TIMEOUT: Duration = Duration::from_millis(1500);
/// The same for the summary of the groups.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(1);

/// A JSON value that [`json`] writes unchanged, so that the fields of a later release pass through.
pub(super) struct Verbatim(Bytes);

impl Serialize for Verbatim {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

/// Which texts a view has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Texts {
    All,
    /// None of the program's errors and panics, because the reader has not logged in.
    Public,
}

impl Mailbox {
    /// This node's view for the status page: its status, health, the leader weights, what it knows
    /// about the replicas and, with `charts`, the metric history, as JSON. It works even while the
    /// disk blocks the event loop.
    fn own_view(&self, charts: bool, texts: Texts) -> Verbatim {
        let status = self.replica.status.borrow().clone();
        let (status, health) = if texts == Texts::Public {
            self.replica.public(status, Audience::Operator)
        } else {
            let health = self.replica.health_in(&status, Audience::Operator);
            (status, health)
        };

        let view = self.replica.view();
        let members = view.membership.iter().flat_map(|m| &m.members);
        let weights = members.map(|m| (m.node_id.to_string(), m.leader_weight())).collect();
        let history = charts.then(|| self.replica.metrics().history.samples());

        let known = lock(&self.replica.replicas).clone();
        let members = status.members.iter();
        let releases =
            members.filter_map(|m| Some((m.id.to_string(), known.release_of(m)?))).collect();
        let replicas = Some(Replicas {
            difference: known.difference,
            compared_at: known.compared_at,
            is_partial: known.is_partial,
            releases,
            restored_at: known.restored_at,
        });

        Verbatim(json(&View { status, health, weights, history, replicas }).into())
    }

    /// This node's view if it is the leader. With many groups, it first waits briefly for a survey
    /// of the groups.
    pub(super) async fn view_as_leader(&self, texts: Texts) -> Option<Verbatim> {
        if let Some(groups) = self.replica.operations().filter(|_| self.replica.leads()) {
            clock::timeout(GROUPS_TIMEOUT / 2, groups.survey()).await;
        }
        self.replica.leads().then(|| self.own_view(true, texts))
    }

    /// This node's view if it has a health problem, which the leader may not know of.
    pub(super) fn trouble(&self, texts: Texts) -> Option<Verbatim> {
        let is_well = self.health().problems.is_empty();
        (!is_well).then(|| self.own_view(false, texts))
    }

    /// The [`Overview`] as JSON. `words` are the replacements that the status page applies to its
    /// texts.
    pub(crate) fn overview<'a>(
        &'a self,
        words: &'a [(String, String)],
        texts: Texts,
    ) -> BoxFuture<'a, String> {
        Box::pin(async move {
            let (of_leader, of_others, of_groups) = match texts {
                Texts::All => (Command::View, Command::Trouble, OnGroups::Summary),
                Texts::Public => {
                    (Command::PublicView, Command::PublicTrouble, OnGroups::PublicSummary)
                }
            };
            let view = self.replica.view();
            let leader = self.replica.leader();
            let own = view.identity.map_or(0, |identity| identity.node_id);

            // Ask the other followers only if there is a leader. Without one, every member would
            // report the same problem.
            let is_other = |id| id != own && leader.as_ref().is_some_and(|leader| leader.id != id);
            let members = view.membership.iter().flat_map(|m| &m.members);
            let others = members.filter(|m| m.has_joined() && is_other(m.node_id));
            let others = others.map(|m| view.reach(Leader { id: m.node_id, addr: m.addr.clone() }));
            let others: Vec<_> = others.map(|peer| self.view_of(peer, of_others.clone())).collect();

            let leader = leader.filter(|leader| leader.id != own);
            let leader = async { self.view_of(leader?, of_leader).await };
            let groups = async {
                let groups = self.replica.operations()?;
                groups.execute(of_groups, GROUPS_TIMEOUT).await.ok().map(Verbatim)
            };
            let (leader, others, groups) = tokio::join!(leader, join_all(others), groups);

            let leader = if leader.is_some() { leader } else { self.view_as_leader(texts).await };
            let others = others.into_iter().flatten().collect();
            let node = self.own_view(true, texts);
            json(&Overview { leader, others, node, words: words.to_vec(), groups })
        })
    }

    /// The view that a peer returns for this command. None if it has none, or does not answer.
    async fn view_of(&self, peer: Leader, command: Command) -> Option<Verbatim> {
        let view = self.inquire(&peer, command, PEER_TIMEOUT).await.ok()?;
        str::from_utf8(&view).is_ok_and(|view| view != "null").then_some(Verbatim(view))
    }
}

/// Serializes a value as JSON of any length. `serde_json_core` writes only into a fixed buffer, so
/// the buffer grows until the value fits.
pub(crate) fn json(value: &impl Serialize) -> String {
    let mut buffer = vec![0; 4096];
    loop {
        match serde_json_core::to_slice(value, &mut buffer) {
            Ok(length) => return String::from_utf8_lossy(&buffer[..length]).into_owned(),
            // Serialization fails only if the buffer is too small.
            Err(_) => buffer.resize(buffer.len() * 4, 0),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn any_text_of_any_length_stays_text() {
        let text = "\"}\n\u{0}\\ä</script>".repeat(2000);
        assert_eq!(serde_json::from_str::<String>(&super::json(&text)).ok(), Some(text));
    }

    #[test]
    fn the_json_of_a_peer_is_passed_on_unchanged() {
        let view = super::Verbatim(r#"{"new":["\"",1]}"#.into());
        assert_eq!(super::json(&[Some(view), None]), r#"[{"new":["\"",1]},null]"#);
    }
}
