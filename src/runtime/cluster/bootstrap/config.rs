//! The settings that select the initial members. They must be the same on all of them.
//!
//! The *initial members* are the nodes with which a cluster begins. A *seed* is an address on a
//! node's list at which it looks for the others. `decide` asks the `BootstrapConfig` whether a
//! group of nodes may become the initial members.
//!
//! Without `Config::bootstrap_expect`, the addresses are exactly the initial members. With it, they
//! are seeds, and some may be down. Any group of that size can bootstrap if it includes enough
//! seeds. Two such groups always share a quorum of each, so a second cluster can arise only if a
//! quorum of the first loses its disks.
//!
//! If every node has the same name as its only seed, that name may resolve to all of them. Then the
//! initial members are the nodes with the ids from 1 to `bootstrap_expect`. That is a single group,
//! whatever DNS returns to each node.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::error::{Error, Result};
use crate::types::NodeId;

/// Which nodes may bootstrap the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootstrapConfig {
    /// The number of initial members. None: one for each address.
    pub(crate) expect: Option<usize>,
    /// The initial members, this node included; or the seeds.
    pub(crate) addrs: BTreeSet<String>,
}

impl BootstrapConfig {
    /// The configuration of a node that was given these addresses.
    ///
    /// # Errors
    /// `Config` if no group of nodes could ever bootstrap with it.
    pub(crate) fn new(own: &str, given: &[String], expect: Option<usize>) -> Result<Self> {
        let mut addrs: BTreeSet<String> = given.iter().cloned().collect();
        let Some(expect) = expect else {
            addrs.insert(own.to_owned());
            return Ok(Self { expect: None, addrs });
        };

        let config = Self { expect: Some(expect), addrs };

        // A group can include `needed` seeds only if there are that many seeds, and the group is
        // large enough to hold them.
        let possible = |seeds: usize| needed(seeds, expect) <= seeds.min(expect);
        let seeds = config.addrs.len();
        // NB: a node that omits its own address still means the same seeds as the others.
        let with_own = seeds + usize::from(!config.addrs.contains(own));
        if !possible(seeds) && !possible(with_own) {
            // The range of `seeds` for which `possible` is true: 2 to 4 if `expect` is 3.
            let least = expect / 2 + 1;
            let most = (2 * expect).saturating_sub(least);
            return Err(Error::Config {
                field: "bootstrap_expect",
                reason: format!(
                    "with bootstrap_expect = {expect}, name {least} to {most} seed addresses, not \
                     {seeds}: otherwise two groups of nodes could each bootstrap a cluster. If one \
                     node is to begin alone with lead, remove the setting"
                ),
            });
        }
        Ok(config)
    }

    /// The configuration of a node whose only seed may be a name for all nodes. None for other
    /// seeds.
    pub(crate) fn behind_name(own: &str, given: &[String], expect: Option<usize>) -> Option<Self> {
        let config = Self { expect, addrs: given.iter().cloned().collect() };
        config.common_name(own).is_some().then_some(config)
    }

    /// The number of initial members.
    pub(crate) fn count(&self) -> usize {
        self.expect.unwrap_or(self.addrs.len())
    }

    /// The only seed, if it may be a DNS name that resolves to all nodes. None for a cluster of
    /// one: its node would bootstrap again whenever it has lost its disk and the DNS records are
    /// late.
    pub(crate) fn common_name(&self, own: &str) -> Option<&str> {
        // `None` is less than every `Some`, so this also requires that `expect` is set.
        let only = self.addrs.first().filter(|_| self.addrs.len() == 1 && self.expect > Some(1))?;
        (only != own && only.parse::<SocketAddr>().is_err()).then_some(only)
    }

    /// Whether these nodes, sorted by id, may bootstrap with one shared DNS name as their only
    /// seed: their ids must be 1 to `count`, and the name must not be the address of any of them.
    /// The caller checks that all have exactly this configuration. Seeds that are single machines
    /// never pass, because a node that lists only one of two seeds is itself the other seed.
    pub(crate) fn allow_numbered(&self, nodes: &[(NodeId, &str)]) -> bool {
        nodes.iter().map(|(id, _)| *id).eq(1..=self.count() as NodeId)
            && nodes.iter().all(|(_, addr)| self.common_name(addr).is_some())
    }

    /// Whether this configuration, of the node at `own`, is equivalent to `other`, of the node at
    /// `at`.
    pub(crate) fn fit(&self, own: &str, other: &Self, at: &str) -> bool {
        // A node may omit its own address from the seeds.
        let with_both_nodes = |config: &Self| -> BTreeSet<String> {
            let both = [own, at].map(str::to_owned);
            config.addrs.iter().cloned().chain(both).collect()
        };
        match (self.expect, other.expect) {
            (None, None) => self.addrs == other.addrs,
            (Some(a), Some(b)) => a == b && with_both_nodes(self) == with_both_nodes(other),
            (None, Some(_)) | (Some(_), None) => false,
        }
    }

    /// Whether the nodes at `addrs` may bootstrap together. `own` is this node's address.
    pub(crate) fn allow(&self, own: &str, addrs: &BTreeSet<&str>) -> bool {
        let Some(expect) = self.expect else {
            return addrs.len() == self.addrs.len()
                && addrs.iter().all(|a| self.addrs.contains(*a));
        };

        let seeds = addrs.iter().filter(|a| self.addrs.contains(**a)).count();
        let own_counts = usize::from(!self.addrs.contains(own));
        let all = self.addrs.len();
        // NB: the second condition counts this node as a seed, so that a seed that omits its own
        // address decides like one that lists it. That is too lax for a node that is not a seed,
        // but the real seeds in the group still apply the strict condition.
        let enough =
            seeds >= needed(all, expect) || seeds + own_counts >= needed(all + own_counts, expect);
        addrs.len() == expect && enough
    }
}

/// How many seeds a group of `expect` initial members must include, so that any two such groups
/// have a majority of their members in common.
///
/// Two groups that each include `k` of the seeds share at least `2 * k - seeds` of them. That must
/// be a majority, `expect / 2 + 1`. The result is the smallest such `k`. With `expect` = 3, a group
/// needs 2 of 2 seeds, 3 of 3, or 3 of 4.
fn needed(seeds: usize, expect: usize) -> usize {
    (seeds + expect / 2 + 2) / 2
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn addrs(numbers: &[usize]) -> Vec<String> {
        numbers.iter().map(|n| format!("n{n}:1")).collect()
    }

    fn subsets(all: usize, size: usize) -> Vec<Vec<usize>> {
        let sets = (0u32..1 << all).filter(|bits| bits.count_ones() as usize == size);
        sets.map(|bits| (0..all).filter(|i| bits >> i & 1 == 1).collect()).collect()
    }

    /// Every pair of groups, for up to five initial members, six seeds and seven nodes.
    #[test]
    fn two_groups_that_may_found_share_a_majority() {
        let nodes = 7;
        let mut tried = 0;
        for expect in 1..=5 {
            for seeds in 1..=6 {
                let list = addrs(&(0..seeds).collect::<Vec<_>>());
                let may = |group: &Vec<usize>| {
                    let named = addrs(group);
                    let set = named.iter().map(String::as_str).collect();
                    named.iter().all(|own| {
                        // Every second one leaves its own address out.
                        let own_out = own.as_bytes()[1] % 2 == 0;
                        let given: Vec<String> =
                            list.iter().filter(|a| !own_out || *a != own).cloned().collect();
                        let config = BootstrapConfig::new(own, &given, Some(expect));
                        config.is_ok_and(|config| config.allow(own, &set))
                    })
                };
                let groups: Vec<_> = subsets(nodes, expect).into_iter().filter(may).collect();
                for (a, b) in groups.iter().flat_map(|a| groups.iter().map(move |b| (a, b))) {
                    let group = a.iter().filter(|n| b.contains(n)).count();
                    assert!(group > expect / 2, "{a:?} and {b:?} of {seeds} seeds");
                    tried += 1;
                }
            }
        }
        assert!(tried > 200, "{tried} pairs");
    }

    #[test]
    fn seeds_that_allow_two_clusters_or_none_are_refused() {
        for (expect, seeds) in [(3, 1), (3, 5), (5, 2), (1, 2)] {
            let given = addrs(&(1..=seeds).collect::<Vec<_>>());
            let error = BootstrapConfig::new("n1:1", &given, Some(expect)).unwrap_err().to_string();
            assert!(error.contains("bootstrap_expect"), "{error}");
            assert!(error.contains("seed addresses"), "{error}");
        }
        for (expect, seeds) in [(3, 2), (3, 3), (3, 4), (5, 5), (5, 7), (1, 1), (2, 2)] {
            let given = addrs(&(1..=seeds).collect::<Vec<_>>());
            BootstrapConfig::new("n1:1", &given, Some(expect)).unwrap();
        }
    }

    #[test]
    fn a_list_is_the_same_with_and_without_the_own_address() {
        let one = BootstrapConfig::new("n1:1", &addrs(&[2, 3]), None).unwrap();
        let two = BootstrapConfig::new("n2:1", &addrs(&[3, 1, 2, 2]), None).unwrap();
        assert!(one.fit("n1:1", &two, "n2:1"));
        let other = BootstrapConfig::new("n2:1", &addrs(&[1, 4]), None).unwrap();
        assert!(!one.fit("n1:1", &other, "n2:1"));
        let more = BootstrapConfig::new("n4:1", &addrs(&[1, 2, 3]), None).unwrap();
        assert!(!one.fit("n1:1", &more, "n4:1"));
        let seeds = BootstrapConfig::new("n1:1", &addrs(&[2, 3]), Some(3)).unwrap();
        assert!(!one.fit("n1:1", &seeds, "n1:1"));
        let spare = BootstrapConfig::new("n4:1", &addrs(&[1, 2, 3]), Some(3)).unwrap();
        assert!(seeds.fit("n1:1", &spare, "n4:1"));
    }
}
