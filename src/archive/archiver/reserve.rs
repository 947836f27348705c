//! Holds space in the destination for the bases that let a full one free itself (R59).
//!
//! The newest base (backup) of a group is never deleted, however old it is. It can expire only
//! after a newer base was written, for which a full destination has no space. So the archive keeps
//! a *reserve* of filler objects. A *sweep*, which is one run of `retention`, writes them with
//! `fill`. They are deleted with `release` when such a base needs the space.

use std::collections::BTreeMap;

use prost::Message;

use crate::archive::destination::Objects;
use crate::archive::destination::directory::object_of;
use crate::archive::format::{Id, Ledger, RESERVE};
use crate::error::Result;
use crate::types::digest::mix;

/// The size of each object of the reserve.
const PART: u64 = 256 << 10;
/// The most objects. A larger base needs the space of expired history.
const MAX_PARTS: u64 = 256;
/// This many ledgers may be written before a sweep deletes the older ones.
const LEDGERS: u64 = 4;
/// An object takes at least this many bytes of a file system.
const BLOCK: u64 = 4096;

/// Admits only as many bases at a time as fit in the reserve. More bases would fill the destination
/// before a segment could record any of them. The next ones follow after a sweep has deleted the
/// old bases that the admitted ones replace.
#[derive(Default)]
pub(super) struct Budget {
    /// The expected size of each admitted base.
    admitted: BTreeMap<Id, u64>,
    /// The admitted bases that had ended when the running sweep was planned.
    swept: Vec<Id>,
    /// Whether `admit` has refused a base since the last sweep.
    has_refused: bool,
}

impl Budget {
    /// Whether this base may be ordered now. Only a base that replaces an expired one counts
    /// against `limit`. The first such base is admitted whatever its size.
    pub(super) fn admit(&mut self, ledger: &Ledger, base: Id, limit: u64) -> bool {
        let Some(size) = expired_size(ledger, base.number) else { return true };
        let total = self.admitted.values().copied().fold(size, u64::saturating_add);
        if total > limit && !self.admitted.is_empty() {
            self.has_refused = true;
            return false;
        }
        self.admitted.insert(base, size);
        true
    }

    /// Whether a refused base waits only for a sweep. `open` are the bases that are being taken.
    pub(super) fn needs_sweep(&self, open: &[Id]) -> bool {
        self.has_refused && !open.iter().any(|id| self.admitted.contains_key(id))
    }

    pub(super) fn begin_sweep(&mut self, open: &[Id]) {
        self.swept = self.admitted.keys().copied().filter(|id| !open.contains(id)).collect();
    }

    pub(super) fn end_sweep(&mut self) {
        for id in self.swept.drain(..) {
            self.admitted.remove(&id);
        }
        self.has_refused = false;
    }
}

/// The space that the newest base of a group takes, if its span has ended before the ledger's
/// cutoff, so that only the lack of a newer base keeps it. Otherwise None.
fn expired_size(ledger: &Ledger, group: u64) -> Option<u64> {
    let span = ledger.groups.get(&group)?.spans.iter().rfind(|span| !span.bases.is_empty())?;
    (span.until? < ledger.cutoff?).then_some(span.bases.last()?.size.max(BLOCK))
}

fn largest_base(ledger: &Ledger) -> u64 {
    ledger.bases().map(|base| base.size).max().unwrap_or(0)
}

/// The bytes of the reserve that bases may take. The rest is for the segments and ledgers that
/// record them.
pub(super) fn limit(ledger: &Ledger) -> u64 {
    largest_base(ledger).saturating_add(PART / 2).min(MAX_PARTS * PART / 2)
}

/// Writes what the reserve lacks for the largest base.
pub(super) async fn fill(objects: &Objects, ledger: &Ledger) -> Result<()> {
    let wanted = largest_base(ledger).saturating_add(LEDGERS * ledger.encoded_len() as u64);
    let present = objects.list(RESERVE).await?;
    // One more object rounds the division up, and another one is spare.
    for number in 0..(wanted / PART + 2).min(MAX_PARTS) {
        if present.contains(&number.to_string()) {
            continue;
        }
        // A file system that compresses would hold no space for zeros.
        let words = Vec::from_iter((0..PART / 8).map(|word| mix(number, word).to_le_bytes()));
        objects.put(&format!("{RESERVE}/{number}"), vec![words.into_flattened().into()]).await?;
    }
    Ok(())
}

/// Deletes the objects of the reserve.
pub(super) async fn release(objects: &Objects) -> Result<()> {
    for name in objects.list(RESERVE).await? {
        if object_of(&name).parse::<u64>().is_ok() {
            objects.remove(&format!("{RESERVE}/{name}")).await?;
        }
    }
    Ok(())
}

#[test]
fn r59_bases_that_replace_expired_states_take_turns_in_the_reserve() {
    use crate::archive::format::{Base, Group, Span};

    let group = |until| {
        let bases = vec![Base { size: PART, ..Base::default() }];
        let span = Span { bases, until: Some(until), ..Span::default() };
        Group { spans: vec![span, Span::default()], ..Group::default() }
    };
    let groups = [(0, group(5)), (1, group(5)), (2, group(20))].into();
    let ledger = Ledger { groups, cutoff: Some(10), ..Ledger::default() };
    let [first, second, kept] = [0, 1, 2].map(|number| Id { number, ..Id::default() });
    let admit = |budget: &mut Budget, base| budget.admit(&ledger, base, limit(&ledger));
    let mut budget = Budget::default();
    assert_eq!([first, second, kept].map(|base| admit(&mut budget, base)), [true, false, true]);
    for (open, has_ended) in [(first, false), (kept, true)] {
        assert_eq!(budget.needs_sweep(&[open]), has_ended);
        budget.begin_sweep(&[open]);
        budget.end_sweep();
        assert_eq!(admit(&mut budget, second), has_ended);
    }
}
