//! What limits the promise of a health summary, although it is no problem.
//!
//! `Status` has no fields for it, so `Status::health` reads it back from the text, like the alarms.

use super::HealthReport;

/// What precedes the number of spare voters in a summary.
const MAY_FAIL: &str = "voters that may fail: ";

/// Why a replica that differs would go unnoticed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Uncompared {
    /// The replies are not comparable, and only the first comparison shows whether the state is.
    SoFar,
    NoDigest,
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
    /// How many failures the weakest of many groups tolerates, and the links that are probed so far.
    pub(crate) spare: Option<usize>,
    pub(crate) uncompared: Option<Uncompared>,
}

impl Caveats {
    pub(super) fn parse(health: &str) -> Self {
        let number = |text: &str| text.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok();
        let reasons = [Uncompared::SoFar, Uncompared::NoDigest, Uncompared::TurnedOff];
        Self {
            spare: health.split(MAY_FAIL).nth(1).and_then(number),
            uncompared: reasons.into_iter().find(|reason| health.contains(reason.text())),
        }
    }

    pub(crate) fn apply(self, mut health: HealthReport) -> HealthReport {
        if let Some((voters, spare)) = health.spare.zip(self.spare)
            && spare < voters
        {
            let count = |spare: usize| format!("{MAY_FAIL}{spare}");
            health.summary = match health.summary.contains(MAY_FAIL) {
                true => health.summary.replace(&count(voters), &count(spare)),
                false => format!("{}; {}", health.summary, count(spare)),
            };
            health.spare = Some(spare);
        }
        health.summary.extend(self.uncompared.into_iter().flat_map(|why| ["; ", why.text()]));
        health
    }
}
