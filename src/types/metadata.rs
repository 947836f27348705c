//! The lines of `name=value` in the metadata of a member: its leader weight, and those of the program.
//!
//! The leader merges the two when it plans a change. Entries hold the result, so every release
//! applies them alike.
//!
//! The *leader weight* is a number by which the cluster prefers a voter as its leader. It is stored
//! as the line `leader-weight=N`. A program may also store arbitrary bytes as metadata. Those have
//! "another format", and no line can be added to them.

use std::collections::BTreeMap;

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

/// Values by name. An empty one stands for a line that must not exist.
pub(crate) type Values = BTreeMap<String, String>;

/// The value of this name, unless it is empty.
pub(crate) fn value<'a>(metadata: &'a [u8], name: &str) -> Option<&'a str> {
    let mut lines = pairs(metadata)?.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?;
    (!value.is_empty()).then_some(value)
}

/// Whether the metadata already has all of these values.
pub(crate) fn has_values(metadata: &[u8], values: &Values) -> bool {
    values.iter().all(|(name, wanted)| value(metadata, name).unwrap_or("") == wanted.as_str())
}

/// The metadata with these values, and its other lines. None if it has another format.
pub(crate) fn with_values(metadata: &[u8], values: &Values) -> Option<Bytes> {
    let lines = pairs(metadata)?.lines().filter_map(|line| line.split_once('='));
    let kept = lines.filter(|(name, _)| !values.contains_key(*name));
    let set = values.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut text = String::new();
    for (name, value) in kept.chain(set.filter(|(_, value)| !value.is_empty())) {
        text.extend([name, "=", value, "\n"]);
    }
    Some(text.into())
}

pub(crate) fn is_name(name: &str) -> bool {
    name.chars().all(|c| c.is_alphanumeric() || "-_./".contains(c))
}

/// The metadata as text, if all of its lines are `name=value`.
fn pairs(metadata: &[u8]) -> Option<&str> {
    let is_pair = |line: &str| line.split_once('=').is_some_and(|(name, _)| is_name(name));
    std::str::from_utf8(metadata).ok().filter(|text| text.lines().all(is_pair))
}

/// The metadata with this weight in place of its old one. None if it has another format.
fn merge(metadata: &[u8], weight: u32) -> Option<Bytes> {
    let text = pairs(metadata)?;
    let own = format!("{}{weight}\n", Member::WEIGHT);
    let others = text.lines().filter(|line| !line.starts_with(Member::WEIGHT));
    Some(Vec::from_iter(others.chain([&*own])).join("\n").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_replace_only_their_own_lines_and_never_another_format() {
        let values = [("http", "a?b=c"), ("old", "")].map(|(n, v)| (n.to_owned(), v.to_owned()));
        let values = Values::from(values);
        let before = b"https=x\nhttp=y\nold=z\nrack=7";
        let after = with_values(before, &values).expect("lines");
        assert_eq!(after, "https=x\nrack=7\nhttp=a?b=c\n");
        assert!(has_values(&after, &values) && !has_values(before, &values));
        assert_eq!(with_values(b"{\"rack\": 7}", &values), None);
    }
}
