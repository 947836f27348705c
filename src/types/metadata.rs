//! The leader weight within the metadata of a member. All other lines belong to the program.
//!
//! The leader merges the two when it plans a change. Entries hold the result, so every release
//! applies them alike.

use bytes::Bytes;

use super::Member;

/// The metadata of a member with another weight.
///
/// # Errors
/// The metadata has a format that a further line would corrupt.
pub(crate) fn with_weight(member: &Member, weight: u32) -> Result<Bytes, String> {
    merge(&member.metadata, weight).ok_or_else(|| {
        format!(
            "cannot store a leader weight in the metadata of node {}, which is not lines of \
             name=value: convert the metadata with Mailbox::update_member first",
            member.node_id
        )
    })
}

/// The metadata of a member after the program has set `new`. The weight stays unless `new` has one.
///
/// # Errors
/// `new` has a format that a further line would corrupt.
pub(crate) fn updated(member: &Member, new: &Bytes) -> Result<Bytes, String> {
    if member.leader_weight() == 0 || Member::weight_in(new).is_some() {
        return Ok(new.clone());
    }
    merge(new, member.leader_weight()).ok_or_else(|| {
        format!(
            "node {} has a leader weight, which this metadata cannot hold: use lines of \
             name=value, or set the weight to 0 first",
            member.node_id
        )
    })
}

fn merge(metadata: &[u8], weight: u32) -> Option<Bytes> {
    let is_name = |name: &str| name.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c));
    let is_pair = |line: &str| line.split_once('=').is_some_and(|(name, _)| is_name(name));
    let text = std::str::from_utf8(metadata).ok().filter(|text| text.lines().all(is_pair))?;
    let own = format!("{}{weight}\n", Member::WEIGHT);
    let others = text.lines().filter(|line| !line.starts_with(Member::WEIGHT));
    Some(Vec::from_iter(others.chain([&*own])).join("\n").into())
}
