//! A map for sequence numbers, which nearly always enter and leave in ascending order. That case
//! takes no search and no allocation. `own` keeps the replies of its open commands here.

use std::collections::VecDeque;

/// Sorted by number. A value that is removed out of order leaves a hole, but never at the front.
#[derive(Debug)]
pub(super) struct Numbered<T>(VecDeque<(u64, Option<T>)>);

impl<T> Numbered<T> {
    pub(super) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// In ascending order.
    pub(super) fn numbers(&self) -> impl Iterator<Item = u64> {
        self.0.iter().filter(|(_, value)| value.is_some()).map(|(number, _)| *number)
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.find(number).is_ok_and(|place| self.0[place].1.is_some())
    }

    /// Does nothing if the number has a value.
    pub(super) fn insert_with(&mut self, number: u64, value: impl FnOnce() -> T) {
        match self.find(number) {
            Ok(place) => {
                self.0[place].1.get_or_insert_with(value);
            }
            Err(place) if place == self.0.len() => self.0.push_back((number, Some(value()))),
            Err(place) => self.0.insert(place, (number, Some(value()))),
        }
    }

    pub(super) fn remove(&mut self, number: u64) -> Option<T> {
        let place = self.find(number).ok()?;
        let value = self.0[place].1.take();
        while let Some((_, None)) = self.0.front() {
            self.0.pop_front();
        }
        value
    }

    /// Also closes the holes, and frees the memory of an empty map.
    pub(super) fn retain(&mut self, keeps: impl Fn(&T) -> bool) {
        self.0.retain(|(_, value)| value.as_ref().is_some_and(&keeps));
        if self.is_empty() {
            self.0.shrink_to_fit();
        }
    }

    /// As `binary_search`: the place of the number, or else the place at which to insert it.
    fn find(&self, number: u64) -> Result<usize, usize> {
        if self.0.back().is_none_or(|(last, _)| *last < number) {
            Err(self.0.len())
        } else if self.0[0].0 == number {
            Ok(0)
        } else {
            self.0.binary_search_by_key(&number, |(number, _)| *number)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_short_sequence_of_calls_gives_the_results_of_a_tree() {
        const CALLS: u64 = 7;
        for sequence in 0..CALLS.pow(5) {
            let mut map = Numbered::new();
            let mut tree = BTreeMap::new();
            for step in 0..5_u32 {
                match sequence / CALLS.pow(step) % CALLS {
                    number @ 0..3 => {
                        map.insert_with(number, || step);
                        tree.entry(number).or_insert(step);
                    }
                    call @ 3..6 => assert_eq!(map.remove(call - 3), tree.remove(&(call - 3))),
                    _ => {
                        map.retain(|value| *value > 0);
                        tree.retain(|_, value| *value > 0);
                    }
                }
                assert!(map.numbers().eq(tree.keys().copied()), "sequence {sequence}");
                assert!((0..3).all(|number| map.contains(number) == tree.contains_key(&number)));
                assert_eq!(map.is_empty(), tree.is_empty());
            }
        }
    }
}
