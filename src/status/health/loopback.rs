//! Finds a member that advertises a loopback address to members on other machines.

use super::{Cause, Finding};
use crate::types::{NodeId, is_loopback};

/// The problem of the first member with a loopback address, if another member has a different kind
/// of address. All may still run on one machine, so report it only beside a failure.
pub(crate) fn problem<'a>(
    mut members: impl Iterator<Item = (NodeId, &'a str)> + Clone,
) -> Option<Finding> {
    let (id, addr) = members.clone().find(|(_, addr)| is_loopback(addr))?;
    let (other, at) = members.find(|(_, addr)| !is_loopback(addr))?;

    let what = format!(
        "node {id} advertises the loopback address {addr}, which node {other} at {at} cannot reach \
         from another machine"
    );
    let remedy = format!("restart node {id} with an advertise_addr that all members can reach");
    Some(Finding::new(Cause::LoopbackAddress, id, what, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loopback_address_beside_another_kind_is_a_problem() {
        let found =
            |addrs: &[&'static str]| problem((1..).zip(addrs.iter().copied())).map(|p| p.node);
        assert_eq!(found(&["10.0.0.1:1", "localhost:1", "[::1]:1"]), Some(2));
        assert_eq!(found(&["127.0.0.1:1", "localhost:2"]), None);
        assert_eq!(found(&["10.0.0.1:1", "kv-2:1"]), None);
    }
}
