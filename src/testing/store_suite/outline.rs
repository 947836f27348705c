//! Reads the output of `{:#?}` into values by their places, so that two states compare regardless of
//! the order in their collections. Only the indentation is parsed, so any text is accepted.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Lines;

use crate::types::digest::{mix, mix_bytes};

/// The types whose fields form one value. A time that is rounded to seconds would otherwise look
/// like a struct with a skipped field.
const OPAQUE: [&str; 2] = ["SystemTime {", "Instant {"];

/// The way from the state to a value: fields by their names or positions, and [`ITEM`].
pub(super) type Place = Vec<String>;
/// The step to any item of a collection.
const ITEM: &str = "[..]";

/// What one state has at each place. A place within a collection has many values.
#[derive(Debug, Default)]
pub(super) struct Outline {
    /// The first line of each value, in sorted order.
    pub(super) heads: BTreeMap<Place, Vec<String>>,
    /// For each place that is a field, a hash of each whole value.
    pub(super) fields: BTreeMap<Place, Vec<u64>>,
}

impl Outline {
    pub(super) fn of(text: &str) -> Self {
        let mut outline = Self::default();
        let mut lines = text.lines().peekable();
        outline.read_within("", &mut Vec::new(), 0, &mut lines);
        outline.heads.values_mut().for_each(|heads| heads.sort_unstable());
        outline
    }

    /// Reads the values with at least this indentation, which belong to the value at `place` that
    /// begins with `parent`. Returns a hash that ignores their order.
    fn read_within(
        &mut self,
        parent: &str,
        place: &mut Place,
        indentation: usize,
        lines: &mut Peekable<Lines<'_>>,
    ) -> u64 {
        let mut sum = 0_u64;
        let mut position = 0;
        while let Some(line) = lines.next_if(|line| indentation_of(line) >= indentation) {
            let inner = indentation_of(line) + 1;
            let line = line.trim().trim_end_matches(',');
            if ["}", "]", ")"].contains(&line) {
                continue;
            }

            let (step, head) = step_to(parent, position, line);
            let mut head = head.to_owned();
            if OPAQUE.iter().any(|name| line.ends_with(name)) {
                while let Some(part) = lines.next_if(|line| indentation_of(line) >= inner) {
                    head = format!("{head} {}", part.trim());
                }
                head += " }";
            }

            let is_field = step != ITEM;
            place.push(step);
            let hash =
                mix(mix_bytes(0, head.as_bytes()), self.read_within(&head, place, inner, lines));
            if is_field {
                self.fields.entry(place.clone()).or_default().push(hash);
            }
            self.heads.entry(place.clone()).or_default().push(head);
            place.pop();

            sum = sum.wrapping_add(hash);
            position += 1;
        }
        sum
    }
}

fn indentation_of(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

/// The step from the value that begins with `parent` to the one on this line, and the rest of the line.
fn step_to<'a>(parent: &str, position: usize, line: &'a str) -> (String, &'a str) {
    // A struct has a name before its brace. A map or a set has at most the colon of its own key.
    let is_struct = parent.strip_suffix(" {").is_some_and(|name| !name.ends_with(':'));
    match line.split_once(": ") {
        Some((field, value)) if is_struct => (format!(".{field}"), value),
        _ if parent.ends_with('(') => (format!(".{position}"), line),
        _ => (ITEM.to_owned(), line),
    }
}

/// A place for people, such as `state.users[..].contact`.
pub(super) fn shown(place: &[String]) -> String {
    // The first step leads to the state itself.
    format!("state{}", place.get(1..).unwrap_or_default().concat())
}
