//! The values that a node publishes about itself. They are lines of its metadata in the membership.
//!
//! `Mailbox::publish` only stores the wanted values in the host. One task, `keep_published`,
//! compares them with the membership, and proposes changes until the two match. So two calls of
//! `publish` cannot take effect in the wrong order, and the values are published again after a lost
//! disk.

use std::collections::BTreeMap;
use std::convert::Infallible;

use super::Mailbox;
use crate::error::{Error, Result};
use crate::runtime::host::Phase;
use crate::types::metadata::{self, Values};
use crate::types::{Member, NodeId};

/// The limits of [`Mailbox::publish`], which refuses more. Every snapshot holds the values of all
/// members.
const MAX_NAME_BYTES: usize = 64;
const MAX_BYTES: usize = 4 << 10;

impl Mailbox {
    /// Publishes a value of this node, such as its HTTP address. Every node reads it with
    /// [`Mailbox::published`]. An empty value removes the name.
    ///
    /// It returns at once, so call it before each start. The node replicates the value as soon as
    /// it reaches a quorum, and again if the cluster loses it. The value stays while the node is
    /// down, until the member is removed. Each new value is a change of the membership, so keep
    /// what changes often in your state.
    ///
    /// The values are lines of `name=value` in [`Member::metadata`], whose other lines stay. If that
    /// has another format, the node publishes nothing, and logs a warning.
    ///
    /// ```no_run
    /// # fn redirect(mailbox: raftline::Mailbox) -> raftline::Result<()> {
    /// mailbox.publish("http", "10.0.0.1:8080")?;
    /// // Later, on any node:
    /// let leader = mailbox.watch().borrow().leader_id;
    /// if let Some(addr) = mailbox.published("http").get(&leader) {
    ///     println!("the leader serves http://{addr}");
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` unless the name has 1 to 64 bytes of letters, digits and `-_./`, the value has no
    /// control character, and all names and values of this node have at most 4 KiB; `ShuttingDown`.
    #[doc(alias = "metadata", alias = "tags")]
    pub fn publish(&self, name: &str, value: &str) -> Result<()> {
        if self.replica.host.phase() >= Phase::Stopping {
            return Err(Error::ShuttingDown);
        }
        let mut result = Ok(());
        self.replica.host.published.send_if_modified(|values| {
            result = insert(values, name, value);
            result.is_ok()
        });
        result.map_err(|reason| Error::Invalid(format!("cannot publish {name:?}: {reason}")))
    }

    /// What the members have [published](Mailbox::publish) under this name, by node id. With many
    /// groups, every Mailbox lists all nodes.
    ///
    /// It reads this node's copy, so it needs no quorum, also after a restart. That copy may be out
    /// of date, and is empty until the node has started and joined.
    pub fn published(&self, name: &str) -> BTreeMap<NodeId, String> {
        let view = self.replica.host.view();
        let mut values = BTreeMap::new();
        // Of two data directories with one node id, the new one comes last.
        for member in view.membership.iter().flat_map(|m| &m.members) {
            if let Some(value) = metadata::value(&member.metadata, name) {
                values.insert(member.node_id, value.to_owned());
            }
        }
        values
    }

    /// The task that copies the published values into the membership. It runs as long as the node,
    /// and compares the two after each `publish` and at least once per election timeout. Until the
    /// first value is published, it sets no timer.
    pub(crate) async fn keep_published(self) -> Infallible {
        let config = &self.replica.config;
        let mut published = self.replica.host.published.subscribe();
        // The sender lives in the host, so the waits cannot fail.
        drop(published.wait_for(|values| !values.is_empty()).await);

        let mut has_warned = false;
        loop {
            let values = published.borrow_and_update().clone();
            let mut pause = config.election_timeout();
            match self.replicate_values(values).await {
                Ok(()) => has_warned = false,
                Err(Error::Membership(reason)) => {
                    if !has_warned {
                        has_warned = true;
                        slog::warn!(self.replica.logger, "cannot publish the values of this node";
                            "reason" => reason);
                    }
                }
                // The health already reports a missing leader or quorum.
                Err(_) => pause = config.heartbeat,
            }
            let _ = tokio::time::timeout(pause, published.changed()).await;
        }
    }

    /// Changes this node's metadata in the membership, unless it has these values already.
    async fn replicate_values(&self, mut values: Values) -> Result<()> {
        if metadata::has_values(&self.own_member()?.metadata, &values) {
            return Ok(());
        }
        if self.replica.status.borrow().leader_id == 0 {
            return Err(Error::NoLeader);
        }

        // The change replaces the whole metadata, including the lines that were not published here.
        // So read the current membership first.
        self.catch_up().await?;
        let own = self.own_member()?;
        // The leader weight is a line of the metadata too, and an operator may be changing it.
        // An empty value drops that line from this change, so the leader keeps the current
        // weight.
        values.insert(weight_name().to_owned(), String::new());

        let merged = metadata::with_values(&own.metadata, &values).ok_or_else(|| {
            Error::membership(
                "its metadata is not lines of name=value: convert it with Mailbox::update_member",
            )
        })?;
        self.update_member(own.node_id, None, Some(merged)).await
    }

    /// This node's entry in the membership. Fails if the node is not a member, or if its node id
    /// now stands for a newer data directory, whose metadata a change would then overwrite.
    fn own_member(&self) -> Result<Member> {
        let view = self.replica.view();
        let find = || {
            let member = view.membership.as_ref()?.by_node(view.identity?.node_id)?;
            (member.raft_id == view.cluster()?.1).then(|| member.clone())
        };
        find().ok_or_else(|| Error::not_ready("this node is not a member"))
    }
}

/// The name of the line of the metadata that holds the leader weight.
fn weight_name() -> &'static str {
    Member::WEIGHT.trim_end_matches('=')
}

/// Sets one value, unless it is malformed or exceeds the limits.
fn insert(values: &mut Values, name: &str, value: &str) -> Result<(), String> {
    if !(1..=MAX_NAME_BYTES).contains(&name.len()) || !metadata::is_name(name) {
        return Err(format!("a name has 1 to {MAX_NAME_BYTES} bytes of letters, digits and -_./"));
    }
    if name == weight_name() {
        return Err("the name is reserved; call Mailbox::set_leader_weight".to_owned());
    }
    if value.contains(char::is_control) {
        return Err("the value has a line break or another control character".to_owned());
    }

    let others = values.iter().filter(|(other, _)| other.as_str() != name);
    let bytes: usize = others.map(|(name, value)| name.len() + value.len()).sum();
    if bytes + name.len() + value.len() > MAX_BYTES {
        return Err(format!("a node publishes at most {MAX_BYTES} bytes; keep more in the state"));
    }
    values.insert(name.to_owned(), value.to_owned());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_would_corrupt_or_bloat_the_metadata_is_refused() {
        let mut values = Values::new();
        let half = "x".repeat(MAX_BYTES / 2);
        let half = half.as_str();
        for _ in 0..2 {
            assert_eq!(insert(&mut values, "a", half), Ok(()));
        }
        let names = ["", "a=b", "leader-weight", &half[..=MAX_NAME_BYTES]];
        assert!(names.iter().all(|name| insert(&mut values, name, "1").is_err()));
        assert!(["1\nc=2", "1\r", half].iter().all(|v| insert(&mut values, "b", v).is_err()));
        assert_eq!(values.len(), 1);
    }
}
