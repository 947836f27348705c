//! What `raftctl` and the status page show: the views of this node and of its leader, and what the others find
//! wrong with themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;

use super::Mailbox;
use crate::error::Leader;
use crate::pb::{self, outcome, response};

const NULL: &str = "null";

/// How long a node waits for the view of another one.
const PATIENCE: Duration = Duration::from_millis(1500);

/// Calls of the library, and the commands of `raftctl` that make them. A longer name stands before its prefix.
const COMMANDS: [(&str, &str); 12] = [
    (", another)", ", NEW)"),
    ("Mailbox::add_voter", "raftctl add ID ADDR"),
    ("Mailbox::promote", "raftctl promote"),
    ("Mailbox::remove", "raftctl remove"),
    ("Mailbox::replace", "raftctl replace"),
    ("Mailbox::restore_foreign", "raftctl restore --foreign"),
    ("Mailbox::reset_time", "raftctl reset-time"),
    ("Mailbox::transfer_leadership to", "raftctl transfer ID, with the id of"),
    ("Mailbox::transfer_leadership", "raftctl transfer"),
    ("raftline::offline::recover_as", "raftctl recover --node"),
    ("raftline::offline::recover", "raftctl recover"),
    ("raftline::offline::set_addresses", "raftctl addresses"),
];

/// The same text for somebody who has `raftctl` and no compiler: `Mailbox::remove(3)` becomes `raftctl remove 3`.
pub(super) fn for_operators(text: &str) -> String {
    COMMANDS.iter().fold(text.to_owned(), |text, (call, command)| {
        let mut parts = text.split(call);
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |told, rest| {
            match rest.strip_prefix('(').and_then(|r| r.split_once(')')) {
                Some((arguments, rest)) => {
                    format!("{told}{command} {}{rest}", arguments.replace(',', ""))
                }
                None => format!("{told}{command}{rest}"),
            }
        })
    })
}

impl Mailbox {
    /// The published status, which is there also while the disk holds the event loop up.
    fn own_view(&self, charts: bool) -> String {
        let status = self.shared.status.borrow().clone();
        let mut health = status.health();
        health.summary = for_operators(&health.summary);
        health
            .problems
            .iter_mut()
            .for_each(|problem| problem.remedy = for_operators(&problem.remedy));
        let view = self.shared.view();
        let members = view.membership.iter().flat_map(|m| &m.members);
        let weights: BTreeMap<_, _> =
            members.map(|m| (m.node_id.to_string(), m.leader_weight())).collect();
        let (status, health, weights) = (json(&status), json(&health), json(&weights));
        let history = json(&charts.then(|| self.shared.metrics().history.samples()));
        format!(
            r#"{{"status":{status},"health":{health},"weights":{weights},"history":{history}}}"#
        )
    }

    /// The same if this node leads, otherwise null.
    pub(super) fn view_as_leader(&self) -> String {
        if self.shared.leads() { self.own_view(true) } else { NULL.to_owned() }
    }

    /// The same if this node has a problem that its leader may not know of, otherwise null.
    pub(super) fn trouble(&self) -> String {
        let is_well = self.shared.status.borrow().health().problems.is_empty();
        if is_well { NULL.to_owned() } else { self.own_view(false) }
    }

    /// Asks the other members for their views, and returns them as JSON with the view of this node. If no leader
    /// answers, the field `leader` is null. The status page replaces the first text of each pair in `words` by the second.
    pub(crate) async fn overview(&self, words: &[(String, String)]) -> String {
        let (view, leader) = (self.shared.view(), self.shared.leader());
        let own = view.identity.map_or(0, |identity| identity.node_id);
        // Without a leader, all would say the same.
        let is_other = |id| id != own && leader.as_ref().is_some_and(|leader| leader.id != id);
        let members = view.membership.iter().flat_map(|m| &m.members);
        let others = members.filter(|m| m.has_joined() && is_other(m.node_id));
        let others = others.map(|m| view.reach(Leader { id: m.node_id, addr: m.addr.clone() }));
        let others =
            join_all(others.map(|other| self.view_of(other.addr, "trouble")).collect::<Vec<_>>());
        let leader =
            async { self.view_of(leader.clone().filter(|l| l.id != own)?.addr, "view").await };
        let (leader, others) = tokio::join!(leader, others);
        let leader = leader.unwrap_or_else(|| self.view_as_leader());
        let others = others.into_iter().flatten().collect::<Vec<_>>().join(",");
        let (node, words) = (self.own_view(true), json(&words));
        format!(r#"{{"leader":{leader},"others":[{others}],"node":{node},"words":{words}}}"#)
    }

    async fn view_of(&self, addr: String, order: &'static str) -> Option<String> {
        let cluster = self.shared.view().cluster()?.0;
        let request = pb::Request { order: order.into(), ..pb::Request::default() };
        let answer = self.shared.caller()?.send(&addr, Some(cluster), request, PATIENCE).await;
        let response::Kind::Proposed(mut answer) = answer.ok()?? else { return None };
        let outcome::Kind::Reply(view) = answer.outcomes.pop()?.kind? else { return None };
        String::from_utf8(view.into()).ok().filter(|view| view != NULL)
    }
}

fn json(value: &impl Serialize) -> String {
    let mut buffer = vec![0; 4096];
    loop {
        match serde_json_core::to_slice(value, &mut buffer) {
            Ok(length) => {
                buffer.truncate(length);
                return String::from_utf8_lossy(&buffer).into_owned();
            }
            // Its only error: the buffer is full.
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
    fn calls_become_commands() {
        let told = super::for_operators(
            "Mailbox::replace(1, 4), or Mailbox::remove(1) (Mailbox::add_voter)",
        );
        assert_eq!(told, "raftctl replace 1 4, or raftctl remove 1 (raftctl add ID ADDR)");
    }
}
