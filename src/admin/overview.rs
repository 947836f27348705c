//! The data that `raftctl` and the status page show: the status of this node and of its leader, and
//! the problems that other members report.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::Serialize;

use crate::base::lock::lock;
use crate::base::pb::{self, outcome, response};
use crate::base::tasks::join_all;
use crate::error::Leader;
use crate::mailbox::Mailbox;
use crate::status::comparison::Difference;
use crate::status::{Audience, Status};
use crate::types::Index;

const NULL: &str = "null";

/// How long a node waits for a peer's status, which it requests for the status page.
const PEER_TIMEOUT: Duration = Duration::from_millis(1500);

/// The field `replicas` of a view. Releases before 0.3 neither write nor read it.
#[derive(Serialize)]
struct ReplicasView {
    difference: Option<Difference>,
    compared_at: Index,
    /// By node id.
    releases: BTreeMap<String, String>,
}

impl Mailbox {
    /// This node's view for the status page: its status, health, the leader weights, what it knows
    /// about the replicas and, with `charts`, the metric history, as JSON. It works even while the
    /// disk blocks the event loop.
    fn own_view(&self, charts: bool) -> String {
        let status = self.group.status.borrow().clone();
        let health = status.health_for(Audience::Operator, &status.alarms());
        let view = self.group.host.view();
        let members = view.membership.iter().flat_map(|m| &m.members);
        let weights: BTreeMap<_, _> =
            members.map(|m| (m.node_id.to_string(), m.leader_weight())).collect();
        let replicas = json(&self.replicas_view(&status));
        let (status, health, weights) = (json(&status), json(&health), json(&weights));
        let history = json(&charts.then(|| self.group.metrics().history.samples()));
        format!(
            r#"{{"status":{status},"health":{health},"weights":{weights},"history":{history},"replicas":{replicas}}}"#
        )
    }

    fn replicas_view(&self, status: &Status) -> ReplicasView {
        let replicas = lock(&self.group.replicas).clone();
        let members = status.members.iter();
        let releases =
            members.filter_map(|m| Some((m.id.to_string(), replicas.release_of(m)?))).collect();
        ReplicasView {
            difference: replicas.difference,
            compared_at: replicas.compared_at,
            releases,
        }
    }

    /// This node's status and health as JSON if it is the leader, otherwise `null`.
    pub(super) fn view_as_leader(&self) -> String {
        if self.group.leads() { self.own_view(true) } else { NULL.to_owned() }
    }

    /// This node's status and health as JSON if it has a health problem, which the leader may not
    /// know of. Otherwise `null`.
    pub(super) fn trouble(&self) -> String {
        let is_well = self.group.status.borrow().health().problems.is_empty();
        if is_well { NULL.to_owned() } else { self.own_view(false) }
    }

    /// The JSON for the status page: the status of this node, of the leader (null if none answers),
    /// of each other member that has a problem, and of many groups. `words` are (text, replacement) pairs that the
    /// page applies to what it displays.
    pub(crate) fn overview<'a>(&'a self, words: &'a [(String, String)]) -> BoxFuture<'a, String> {
        Box::pin(async move {
            let (view, leader) = (self.group.host.view(), self.group.leader());
            let own = view.identity.map_or(0, |identity| identity.node_id);
            // Ask the other followers only if there is a leader. Without one, every member would
            // report the same problem.
            let is_other = |id| id != own && leader.as_ref().is_some_and(|leader| leader.id != id);
            let members = view.membership.iter().flat_map(|m| &m.members);
            let others = members.filter(|m| m.has_joined() && is_other(m.node_id));
            let others = others.map(|m| view.reach(Leader { id: m.node_id, addr: m.addr.clone() }));
            let others =
                join_all(others.map(|other| self.view_of(other, "trouble")).collect::<Vec<_>>());
            let leader =
                async { self.view_of(leader.clone().filter(|l| l.id != own)?, "view").await };
            let groups = async {
                let summary = self.group.operations()?.execute(b"1 summary", false).await.ok()?;
                String::from_utf8(summary.into()).ok()
            };
            let (leader, others, groups) = tokio::join!(leader, others, groups);
            let groups = groups.map(|groups| format!(r#","groups":{groups}"#)).unwrap_or_default();
            let leader = leader.unwrap_or_else(|| self.view_as_leader());
            let others = others.into_iter().flatten().collect::<Vec<_>>().join(",");
            let (node, words) = (self.own_view(true), json(&words));
            format!(
                r#"{{"leader":{leader},"others":[{others}],"node":{node},"words":{words}{groups}}}"#
            )
        })
    }

    async fn view_of(&self, peer: Leader, order: &'static str) -> Option<String> {
        let request = pb::Request { order: order.into(), ..pb::Request::default() };
        let answer = self.group.send(&peer, request, PEER_TIMEOUT).await.ok()?;
        let response::Kind::Proposed(mut answer) = answer else { return None };
        let outcome::Kind::Reply(view) = answer.outcomes.pop()?.kind? else { return None };
        String::from_utf8(view.into()).ok().filter(|view| view != NULL)
    }
}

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
}
