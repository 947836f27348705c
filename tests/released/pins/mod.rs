//! Values that a release has computed, and that every later one must compute too. `write_pins.rs`
//! runs these modules with a release and stores the lines; the tests run them with today's crate.
//!
//! The inputs must not change: add a new name for a new one.

pub(crate) mod raftctl;
pub(crate) mod stores;
pub(crate) mod typed;
pub(crate) mod wire;

use std::collections::BTreeSet;
use std::fmt::Display;

/// Lines of the form `name = value`. A line without a value pins only that the name exists.
#[derive(Debug, Default)]
pub(crate) struct Pins(pub(crate) BTreeSet<String>);

impl Pins {
    pub(crate) fn add(&mut self, name: impl Display, value: impl Display) {
        self.0.insert(format!("{name} = {value}"));
    }

    pub(crate) fn add_bytes(&mut self, name: impl Display, bytes: &[u8]) {
        self.add(name, bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    }
}
