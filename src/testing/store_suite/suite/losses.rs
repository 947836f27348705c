//! Finds what a snapshot changes in a typed state, by the `Debug` output of the state before and
//! after a restore. A digest cannot show that, because it covers only what is serialized.
//!
//! A field with `#[serde(skip)]` differs too, and `Debug` does not say which fields those are. So a
//! value counts only if the snapshot decides it. That is not so for a field that every restore gives
//! the same value, or for a value that two restores of one snapshot disagree on, such as a time.

use std::collections::{BTreeMap, BTreeSet};

use super::super::outline::{Outline, Place, shown};
use super::super::replica::Fault;
use super::states::let_the_clock_advance;
use super::{Describe, Law, Suite};
use crate::store::Store;

const CAUSES: &str = "Does a serializer round, or do two variants of an untagged enum hold the \
    same type? A replica that restores this snapshot would lose the difference";

/// The places whose values a snapshot does not decide.
#[derive(Default)]
struct Undecided {
    /// For each field, the value of all restores. None if they have given it several.
    resets: BTreeMap<Place, Option<u64>>,
    unstable: BTreeSet<Place>,
}

impl Undecided {
    /// Learns from two restores of one snapshot.
    fn note(&mut self, first: &Outline, second: &Outline) {
        for (place, values) in &first.fields {
            for value in values.iter().copied().map(Some) {
                let known = self.resets.entry(place.clone()).or_insert(value);
                known.take_if(|known| Some(*known) != value);
            }
        }
        self.unstable.extend(differences(first, second).cloned());
    }

    fn includes(&self, place: &[String]) -> bool {
        (1..=place.len()).filter_map(|length| place.get(..length)).any(|outer| {
            self.unstable.contains(outer) || self.resets.get(outer).is_some_and(Option::is_some)
        })
    }
}

/// The places at which two states differ. Those of `one` come first, from the outside in.
fn differences<'a>(one: &'a Outline, other: &'a Outline) -> impl Iterator<Item = &'a Place> {
    let places = one.heads.keys().chain(other.heads.keys());
    places.filter(|place| one.heads.get(*place) != other.heads.get(*place))
}

/// A value that `one` has at this place more often than `other`.
fn surplus(place: &Place, one: &Outline, other: &Outline) -> String {
    let [own, others] = [one, other].map(|state| state.heads.get(place).map_or(&[][..], |h| h));
    let count = |heads: &[String], head| heads.iter().filter(|other| *other == head).count();
    let found = own.iter().find(|head| count(own, *head) > count(others, *head));
    found.map_or("nothing".to_owned(), |head| {
        format!("`{}`", head.trim_end_matches(['(', '{', ' ']))
    })
}

impl<S: Store, F: FnMut(usize) -> S> Suite<'_, F> {
    /// Compares the state after each entry with its restored snapshot.
    pub(super) async fn loses_nothing(&mut self, describe: Describe<S>) -> Result<(), Fault> {
        let mut store = self.fresh().await?;
        let mut states = vec![(describe(&store.store), store.snapshot().await?)];
        for (n, entry) in self.script.entries.iter().enumerate() {
            self.at(n + 1);
            store.one_by_one(entry).await?;
            states.push((describe(&store.store), store.snapshot().await?));
        }

        let mut restored = Vec::new();
        for (cut, (_, snapshot)) in states.iter().enumerate() {
            restored.push(describe(&self.restore_new(snapshot, cut).await?.store));
        }
        // If the clock has changed a default between two of those restores, it now shows.
        let_the_clock_advance();
        let mut undecided = Undecided::default();
        for (cut, ((_, snapshot), first)) in states.iter().zip(&restored).enumerate() {
            let second = describe(&self.restore_new(snapshot, cut).await?.store);
            undecided.note(&Outline::of(first), &Outline::of(&second));
        }

        for (cut, ((before, _), after)) in states.iter().zip(&restored).enumerate() {
            let [before, after] = [before, after].map(|text| Outline::of(text));
            let Some(place) = differences(&before, &after).find(|p| !undecided.includes(p)) else {
                continue;
            };
            self.at(cut);
            let text = format!(
                "`{}` has {} before a snapshot, and {} after its restore. {CAUSES}",
                shown(place),
                surplus(place, &before, &after),
                surplus(place, &after, &before)
            );
            return Err((Law::RestoreIsExact, text));
        }
        Ok(())
    }
}
