//! How many voters may fail, and whether one of them may stop (R62).
//!
//! The health and `may_stop` use this module, for a single Raft, for the catalogue and for each
//! group. A quorum counts only voters that have caught up and all reach each other. It is not
//! enough that one voter reaches the others, because they refuse it their votes if its log is
//! shorter.
//!
//! For example, five fit voters need a majority of three, so two are *spare*. If the links 1-2 and
//! 1-3 are broken, node 1 is *cut off*: it does not count, and only one voter is spare. A *half* is
//! a set of voters that needs a majority of its own. There is one, or two during joint consensus.

use crate::base::zoo::{self, Bug};

/// Two nodes that do not reach each other, in at least one direction.
pub(crate) type Link = (u64, u64);

/// What a voter contributes to a quorum. The variants are compared by their order, from best to
/// worst, so a smaller value is a fitter voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fitness {
    /// Its state has not diverged, it has caught up, and it has disk space.
    Fit,
    /// It would be fit, but for a lack of disk space.
    Full,
    /// It may help to commit now, but cannot be relied on, for example because it lags or differs.
    Doubtful,
    /// Its Store hangs, but its log may still acknowledge entries for another leader.
    Hanging,
    /// It does not run, its Store has failed, or it hangs and acknowledges nothing.
    Down,
}

/// What happens to a node that stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It returns with its data.
    Restart,
    /// It loses its data.
    Wipe,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Voter {
    pub(crate) node: u64,
    pub(crate) fitness: Fitness,
}

/// The voters of one Raft group.
#[derive(Debug)]
pub(crate) struct Quorum<'a> {
    /// The sets of voters that each need a majority: two while the members change.
    pub(crate) halves: Vec<Vec<Voter>>,
    /// The links between voters that do not count as working.
    pub(crate) broken: &'a [Link],
}

impl Quorum<'_> {
    /// How many voters, any of them, may fail. It is 0 also if the fit voters are no majority even
    /// now.
    pub(crate) fn spare(&self) -> usize {
        let spare =
            self.halves.iter().map(|half| self.surplus(half, None, Fitness::Fit).unwrap_or(0));
        spare.min().unwrap_or(0)
    }

    /// Whether this node may stop. It may if a quorum is left without it. A restart is also allowed
    /// if the group is already down, because it then ends no writes, and may bring the fix.
    pub(crate) fn allows(&self, node: u64, stop: Stop) -> bool {
        self.survives(node, stop)
            || (stop == Stop::Restart && self.halves.iter().all(|half| self.may_fix(half, node)))
    }

    /// Whether a quorum is left without this node. A restart ignores disk space if no quorum has
    /// any, because writes are already refused.
    pub(crate) fn survives(&self, node: u64, stop: Stop) -> bool {
        let ignores_space = stop == Stop::Restart && self.lacks_space();
        let worst = if ignores_space { Fitness::Full } else { Fitness::Fit };
        let mut affected = self.halves.iter().filter(|half| half.iter().any(|v| v.node == node));
        affected.all(|half| self.surplus(half, Some(node), worst).is_some())
    }

    /// Whether every quorum needs a voter that is full.
    pub(crate) fn lacks_space(&self) -> bool {
        self.halves.iter().any(|half| {
            half.iter().filter(|voter| voter.fitness != Fitness::Full).count() < majority(half)
        })
    }

    /// Whether this half is so broken that a restart of `node` does no further harm. A voter
    /// *works* if it neither hangs nor is down, and *runs* unless it is down.
    fn may_fix(&self, half: &[Voter], node: u64) -> bool {
        let works = |voter: &Voter| voter.fitness < Fitness::Hanging;
        let working = half.iter().filter(|voter| works(voter)).count();
        let running = half.iter().filter(|voter| voter.fitness != Fitness::Down).count();
        // No write succeeds even now.
        if working == 0 || running < majority(half) {
            return true;
        }

        // One working voter can still commit with the logs of those that hang. So allow the restart
        // only if most voters do not work, `node` is one of those, and the others that run are
        // still a quorum.
        working < majority(half)
            && !half.iter().any(|voter| voter.node == node && works(voter))
            && self.surplus(half, Some(node), Fitness::Hanging).is_some()
    }

    /// By how many voters a majority is exceeded, or None if there is no majority. A voter counts if
    /// its fitness is `worst` or better, it is not `without`, and it is not [`cut_off`].
    fn surplus(&self, half: &[Voter], without: Option<u64>, worst: Fitness) -> Option<usize> {
        let worst = if zoo::has(Bug::LaggardCounts) { worst.max(Fitness::Doubtful) } else { worst };
        let fit = half.iter().filter(|voter| voter.fitness <= worst && Some(voter.node) != without);
        let is_fit = |node: u64| fit.clone().any(|voter| voter.node == node);
        let broken: Vec<Link> =
            self.broken.iter().copied().filter(|link| is_fit(link.0) && is_fit(link.1)).collect();

        let needed = majority(half) + cut_off(&broken).len();
        fit.count().checked_sub(needed)
    }
}

fn majority(half: &[Voter]) -> usize {
    half.len() / 2 + 1
}

/// The nodes to leave out so that all others reach each other. The search is greedy: it always
/// takes the node with the most remaining broken links. With many broken links a smaller set may
/// exist, so the result errs on the safe side.
pub(crate) fn cut_off(broken: &[Link]) -> Vec<u64> {
    let mut left = if zoo::has(Bug::BrokenLinkCounts) { Vec::new() } else { broken.to_vec() };
    let mut nodes = Vec::new();
    loop {
        let ends = left.iter().flat_map(|link| [link.0, link.1]);
        let links_of = |node: &u64| ends.clone().filter(|end| end == node).count();
        let Some(worst) = ends.clone().max_by_key(links_of) else { return nodes };
        left.retain(|link| link.0 != worst && link.1 != worst);
        nodes.push(worst);
    }
}

#[cfg(test)]
mod tests {
    use super::Fitness::{Doubtful, Down, Fit, Full, Hanging};
    use super::*;

    fn quorum<'a>(voters: &[Fitness], broken: &'a [Link]) -> Quorum<'a> {
        let voters = (0..).zip(voters).map(|(node, &fitness)| Voter { node, fitness });
        Quorum { halves: vec![voters.collect()], broken }
    }

    #[test]
    fn r62_every_promise_leaves_three_of_five_that_reach_each_other() {
        let links: Vec<Link> = (0..5).flat_map(|a| (0..a).map(move |b| (a, b))).collect();
        let has = |set: u64, member: u64| set & (1 << member) != 0;
        for cuts in 0..1 << links.len() {
            let cut = (0..).zip(&links).filter(|(at, _)| has(cuts, *at));
            let broken: Vec<Link> = cut.map(|(_, link)| *link).collect();
            let is_linked = |set| !broken.iter().any(|link| has(set, link.0) && has(set, link.1));
            let survives = |failed: u64| {
                (0..32_u64).any(|set| set.count_ones() == 3 && set & failed == 0 && is_linked(set))
            };
            let quorum = quorum(&[Fit; 5], &broken);
            let spare = quorum.spare();
            assert!((1..32_u64).all(|set| set.count_ones() as usize > spare || survives(set)));
            assert!((0..5).all(|node| !quorum.allows(node, Stop::Wipe) || survives(1 << node)));
        }
        assert_eq!(quorum(&[Fit; 5], &[(0, 1), (0, 2)]).spare(), 1);
    }

    #[test]
    fn r62_only_a_group_that_is_down_allows_more_restarts_than_wipes() {
        for (voters, restart, wipe) in [
            ([Down, Fit, Fit], true, true),
            ([Fit, Fit, Down], false, false),
            ([Fit, Doubtful, Doubtful], false, false),
            ([Down, Down, Fit], true, false),
            ([Fit, Hanging, Down], false, false),
            ([Hanging, Fit, Down], false, false),
            ([Fit, Hanging, Hanging], false, false),
            ([Hanging, Hanging, Fit], true, false),
            ([Hanging, Hanging, Down], true, false),
            ([Full, Full, Fit], true, false),
            ([Fit, Full, Fit], false, false),
            ([Full, Full, Down], false, false),
        ] {
            let quorum = quorum(&voters, &[]);
            assert_eq!(quorum.allows(0, Stop::Restart), restart, "{voters:?}");
            assert_eq!(quorum.allows(0, Stop::Wipe), wipe, "{voters:?}");
        }
    }
}
