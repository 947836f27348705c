//! Caveats: facts that qualify a health report, although they are no problems. For example,
//! a healthy cluster may never compare its replicas.
//!
//! The driver knows the caveats, and passes them to `Status::describe`. A *spare* voter is one
//! that may fail without the loss of the quorum.

use serde::Serialize;

use super::HealthReport;

/// What precedes the number of spare voters in a summary.
const MAY_FAIL: &str = "voters that may fail: ";

/// Why a replica that differs would go unnoticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "cli", derive(serde::Deserialize))]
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
            Self::SoFar => "the states are not compared so far, and never without Store::digest",
            Self::NoDigest => "the states are never compared, because Store::digest gives none",
            Self::TurnedOff => "the states are compared only on request (Checks::compare_every)",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "cli", derive(serde::Deserialize), serde(default))]
pub(crate) struct Caveats {
    /// An upper bound for the number of voters that may fail. It takes into account the weakest of
    /// many groups, and the links between voters that are not yet known to work.
    pub(crate) spare: Option<usize>,
    #[cfg_attr(feature = "cli", serde(deserialize_with = "crate::base::known::value"))]
    pub(crate) uncompared: Option<Uncompared>,
    /// As [`HealthReport::restorable_until_ms`].
    pub(crate) restorable_until_ms: Option<u64>,
}

impl Caveats {
    /// Lowers the number of spare voters to the bound, and adds the other caveats.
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

        health.restorable_until_ms = self.restorable_until_ms;
        health
    }
}
