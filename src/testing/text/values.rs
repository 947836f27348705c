//! Shows MessagePack as JSON, and finds the parts in which two values differ.
//!
//! Many other bytes are valid MessagePack by chance. So this is used only in a run whose commands
//! are MessagePack. Each run has its own thread.

use std::cell::Cell;

use crate::types::preview::{Form, Preview};

/// How many differing parts of two values are shown.
const MOST: usize = 4;

thread_local! {
    /// Whether the Store is a `StateMachine`, or a command was a map with named fields.
    static LOOKS_TYPED: Cell<bool> = const { Cell::new(false) };
    /// Whether a command was not MessagePack.
    static OTHER_CODEC: Cell<bool> = const { Cell::new(false) };
}

/// Records that the Store under test on this thread is a `StateMachine`.
pub(in crate::testing) fn note_state_machine() {
    LOOKS_TYPED.set(true);
}

/// Records a command for the Store under test on this thread.
pub(in crate::testing) fn note_command(command: &[u8]) {
    match json(command) {
        None => OTHER_CODEC.set(true),
        Some(json) if json.starts_with("{\"") => LOOKS_TYPED.set(true),
        Some(_) => {}
    }
}

/// Whether the Store under test on this thread uses MessagePack.
pub(in crate::testing) fn uses_message_pack() -> bool {
    LOOKS_TYPED.get() && !OTHER_CODEC.get()
}

/// The JSON for a MessagePack value. None for other bytes.
pub(super) fn json(bytes: &[u8]) -> Option<String> {
    // A number below 128 is one byte, which is valid text too.
    if let [number @ ..0x80] = bytes {
        return Some(number.to_string());
    }
    let preview = Preview::of_command(bytes, usize::MAX);
    (preview.form == Form::Json).then_some(preview.json)
}

/// The parts in which two JSON values differ, each as `path = value`.
///
/// A `HashSet` is encoded like a `Vec`. So the order of arrays is shown only if nothing else differs.
pub(super) fn differences(one: &str, other: &str) -> Option<(String, String)> {
    [true, false].into_iter().find_map(|sort_arrays| {
        let mut search = Search { sort_arrays, found: Vec::new() };
        search.compare("", one, other);
        let (one, other): (Vec<_>, Vec<_>) = search.found.into_iter().take(MOST).unzip();
        (!one.is_empty()).then(|| (one.join(", "), other.join(", ")))
    })
}

struct Search {
    sort_arrays: bool,
    found: Vec<(String, String)>,
}

impl Search {
    fn compare(&mut self, path: &str, one: &str, other: &str) {
        if self.sorted(one) == self.sorted(other) {
            return;
        }
        if let (Some(one), Some(other)) = (fields(one), fields(other)) {
            let added = other.iter().filter(|(name, _)| one.iter().all(|(n, _)| n != name));
            for (name, _) in one.iter().chain(added) {
                let [one, other] = [&one, &other].map(|fields| {
                    fields.iter().find(|(n, _)| n == name).map_or("nothing", |(_, value)| value)
                });
                self.compare(&format!("{path}.{}", name.trim_matches('"')), one, other);
            }
            return;
        }
        if let (Some(one), Some(other)) = (items(one), items(other)) {
            let pairs = one.iter().zip(&other).enumerate();
            let mut unequal = pairs.filter(|(_, (a, b))| self.sorted(a) != self.sorted(b));
            if let (Some((at, (a, b))), None) = (unequal.next(), unequal.next())
                && one.len() == other.len()
            {
                return self.compare(&format!("{path}[{at}]"), a, b);
            }
        }
        let (one, other) = super::cut_json_pair(one, other);
        let equals = if path.is_empty() { "" } else { " = " };
        self.found.push((format!("{path}{equals}{one}"), format!("{path}{equals}{other}")));
    }

    /// The value with sorted objects and, if `sort_arrays` is set, sorted arrays.
    fn sorted(&self, json: &str) -> String {
        if let Some(fields) = fields(json) {
            let field = |(name, value)| format!("{name}:{}", self.sorted(value));
            let mut fields: Vec<_> = fields.into_iter().map(field).collect();
            fields.sort();
            return format!("{{{}}}", fields.join(","));
        }
        let Some(items) = items(json) else { return json.to_owned() };
        let mut items: Vec<_> = items.into_iter().map(|item| self.sorted(item)).collect();
        if self.sort_arrays {
            items.sort();
        }
        format!("[{}]", items.join(","))
    }
}

fn items(json: &str) -> Option<Vec<&str>> {
    Some(split(json.strip_prefix('[')?.strip_suffix(']')?, ','))
}

fn fields(json: &str) -> Option<Vec<(&str, &str)>> {
    let fields = split(json.strip_prefix('{')?.strip_suffix('}')?, ',');
    fields
        .into_iter()
        .map(|field| <[&str; 2]>::try_from(split(field, ':')).ok().map(Into::into))
        .collect()
}

/// Splits at each separator outside of strings, arrays and objects.
fn split(json: &str, separator: char) -> Vec<&str> {
    let (mut depth, mut in_string, mut escaped) = (0, false, false);
    let is_separator = |c: char| {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => in_string = !in_string,
            _ if in_string => {}
            '[' | '{' => depth += 1,
            ']' | '}' => depth -= 1,
            _ => return depth == 0 && c == separator,
        }
        false
    };
    json.split_terminator(is_separator).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_differing_parts_are_shown() {
        let shown = |one, other| differences(one, other).map(|(a, b)| format!("{a} | {b}"));
        let one = r#"{"set":[1,2],"a":{"x":"\",:]","y":[5,{"z":1}]}}"#;
        let other = r#"{"set":[2,1],"a":{"y":[5,{"z":2}],"x":"\",:]"},"b":[9,3]}"#;
        let expected = ".a.y[1].z = 1, .b = nothing | .a.y[1].z = 2, .b = [9,3]";
        assert_eq!(shown(one, other).as_deref(), Some(expected));
        let order = shown(r#"{"q":[1,2],"m":{"a":1,"b":2}}"#, r#"{"q":[2,1],"m":{"b":2,"a":1}}"#);
        assert_eq!(order.as_deref(), Some(".q = [1,2] | .q = [2,1]"));
        assert_eq!(shown(r#"{"a":1,"b":2}"#, r#"{"b":2,"a":1}"#), None);
    }
}
