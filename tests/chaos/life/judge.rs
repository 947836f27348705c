//! What log lines and health texts must not say in ordinary life: no destructive advice and no
//! broken link in any step, and no warning in a step without a fault.

use std::collections::BTreeSet;

/// These count as whole words, so a report such as "snapshot restored" is no advice.
const DESTRUCTIVE_WORDS: [&str; 9] =
    ["recover", "skip", "wipe", "restore", "undo", "remove", "replace", "resync", "survivors"];
const DESTRUCTIVE_PHRASES: [&str; 4] =
    ["an empty data dir", "an empty dir", "empty the dir", "directory away"];
/// What the operator's own restore causes: the record of the command, and with groups the alarm
/// that keeps clients away while it runs.
const ORDERED_RESTORE: [&str; 2] =
    ["executing a raftctl command", "the restore from a backup is running"];
const WARNINGS: [&str; 3] = [" WARN ", " ERRO ", " CRIT "];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Step {
    #[default]
    FirstStart,
    Join,
    Burst,
    RollingRestart,
    Kills,
    ReplacedDisk,
    Restore,
    RestartAfterRestore,
    Replacements,
}

#[derive(Debug, Default)]
pub(super) struct Judge {
    pub(super) step: Step,
    pub(super) findings: Vec<String>,
    /// The findings without their digits, so that each is reported once.
    known: BTreeSet<String>,
}

impl Judge {
    /// Checks a log line or a health text.
    pub(super) fn check(&mut self, node: usize, text: &str) {
        if self.step == Step::Restore && ORDERED_RESTORE.iter().any(|part| text.contains(*part)) {
            return;
        }
        let has_fault = matches!(self.step, Step::Kills | Step::ReplacedDisk | Step::Replacements);
        if let Some(advice) = destructive_advice(text) {
            self.report(&format!("node {node} advises {advice:?}"), text);
        } else if text.contains("link-broken") || text.contains("panicked") {
            self.report(&format!("node {node} raises an alarm"), text);
        } else if !has_fault && WARNINGS.iter().any(|level| text.contains(level)) {
            self.report(&format!("node {node} warns"), text);
        }
    }

    pub(super) fn report(&mut self, what: &str, text: &str) {
        let finding = format!("{:?}: {what}: {}", self.step, text.trim());
        if self.known.insert(finding.replace(char::is_numeric, "")) {
            self.findings.push(finding);
        }
    }
}

fn destructive_advice(text: &str) -> Option<&'static str> {
    let text = text.to_lowercase();
    let has_word = |word: &&str| text.split(|c: char| !c.is_alphanumeric()).any(|w| w == *word);
    let phrase = DESTRUCTIVE_PHRASES.into_iter().find(|phrase| text.contains(*phrase));
    DESTRUCTIVE_WORDS.into_iter().find(has_word).or(phrase)
}
