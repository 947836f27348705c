//! Caveats: facts that qualify the summary of a health report, although they are no problems. For
//! example, a healthy cluster may never compare its replicas.
//!
//! `Status` has no fields for them, so `Status::health` reads them back from the text, like the
//! alarms.
//!
//! The driver knows the caveats, and passes them to `Status::describe_with`. A *spare* voter is one
//! that may fail without the loss of the quorum.

use super::HealthReport;

/// What precedes the number of spare voters in a summary.
const MAY_FAIL: &str = "voters that may fail: ";

/// Why a replica that differs would go unnoticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Uncompared {
    /// The replies are not comparable, and only the first comparison shows whether the state is.
    SoFar,
    /// The Store gives no digest of its state.
    NoDigest,
    /// `Checks::compare_every` is None.
    TurnedOff,
}

impl Uncompared {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::SoFar => "the replicas are not compared so far, and never without Store::digest",
            Self::NoDigest => "the states are never compared, because Store::digest gives none",
            Self::TurnedOff => "the states are compared only on request (Checks::compare_every)",
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Caveats {
    /// An upper bound for the number of voters that may fail. It takes into account the weakest of
    /// many groups, and the links between voters that are not yet known to work.
    pub(crate) spare: Option<usize>,
    pub(crate) uncompared: Option<Uncompared>,
}

impl Caveats {
    /// Reads the caveats back from a health text.
    pub(super) fn parse(health: &str) -> Self {
        let number = |text: &str| text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
        let reasons = [Uncompared::SoFar, Uncompared::NoDigest, Uncompared::TurnedOff];
        Self {
            spare: health.split(MAY_FAIL).nth(1).and_then(number),
            uncompared: reasons.into_iter().find(|reason| health.contains(reason.text())),
        }
    }

    /// Lowers the number of spare voters to the bound, and adds the caveats to the summary.
    pub(crate) fn apply(self, mut health: HealthReport) -> HealthReport {
        if let Some((voters, spare)) = health.spare.zip(self.spare)
            && spare < voters
        {
            let count = |spare: usize| format!("{MAY_FAIL}{spare}");
            health.summary = if health.summary.contains(MAY_FAIL) {
                health.summary.replace(&count(voters), &count(spare))
            } else {
                format!("{}; {}", health.summary, count(spare))
            };
            health.spare = Some(spare);
        }

        if let Some(why) = self.uncompared {
            health.summary.push_str("; ");
            health.summary.push_str(why.text());
        }
        health
    }
}
