//! Merges the file, the variables and the flags, and remembers the source of each setting.
//!
//! `Flags::sources` adds them in that order, and a later value replaces an earlier one.
//! `Settings::from_sources` then takes groups of keys out, and parses each group into its type. An
//! error names the source of the bad value, as in `RAFTLINE_NODE_HEARTBEAT: heartbeat: ...`.

use std::ffi::OsString;
use std::path::Path;

use serde::de::DeserializeOwned;

use super::tree::{Mismatch, Table, Tree};
use super::{SettingsError, file};

/// The prefix of all variables. `RAFTLINE_` alone would also match those of the test kit.
pub(super) const PREFIX: &str = "RAFTLINE_NODE_";
/// A variable with more levels is refused, because a tree is read recursively.
const MAX_DEPTH: usize = 16;

#[derive(Default)]
pub(super) struct Sources {
    /// The merged settings that have not been taken out yet.
    root: Table,
    /// The path of the file, which is the source of all that `overrides` does not list.
    file: Option<String>,
    /// Keys such as `tls.ca`, each with the variable or the flag that set it; the latest is last.
    overrides: Vec<(String, String)>,
}

impl Sources {
    pub(super) fn from_file(path: &Path) -> Result<Self, SettingsError> {
        let name = path.display().to_string();
        let root = file::read(path).map_err(|e| SettingsError::new(&format!("{name}: {e}")))?;
        Ok(Self { root, file: Some(name), overrides: Vec::new() })
    }

    /// Adds each variable that begins with `PREFIX`. For example, `RAFTLINE_NODE_TLS__CA` sets
    /// `tls.ca`. `RAFTLINE_NODE_CONFIG` is no setting: it names the file.
    pub(super) fn add_variables(
        &mut self,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<(), SettingsError> {
        for (name, value) in variables {
            let name = name.to_string_lossy();
            let Some(key) = name.strip_prefix(PREFIX).filter(|key| *key != "CONFIG") else {
                continue;
            };

            let wrong = |reason: &str| SettingsError::new(&format!("{name}: {reason}"));
            // A file of variables with CRLF leaves a carriage return in each value.
            let text = value.to_str().ok_or_else(|| wrong("the value is not UTF-8"))?.trim();
            if is_service_link(key, text) {
                continue;
            }
            if text.is_empty() {
                // A failed substitution must not start a node without its peers or its secret.
                return Err(wrong("the value is empty; set it, or remove the variable"));
            }

            let key = key.to_lowercase().replace("__", ".");
            if key.split('.').count() > MAX_DEPTH {
                return Err(wrong("the name has too many levels"));
            }
            self.set(&key, Tree::Text(text.to_owned()), &name)?;
        }
        Ok(())
    }

    /// Overrides one setting. The other keys of its table stay.
    pub(super) fn set(
        &mut self,
        key: &str,
        value: Tree,
        source: &str,
    ) -> Result<(), SettingsError> {
        // Descend to the table that holds the key, and create the tables that are missing.
        let mut table = &mut self.root;
        let mut start = 0;
        for (dot, _) in key.match_indices('.') {
            let parent = &key[..dot];
            let entry = table.entry(key[start..dot].to_owned()).or_insert(Tree::NULL);
            if matches!(entry, Tree::Scalar(scalar) if scalar.is_null()) {
                *entry = Tree::Table(Table::new());
                self.overrides.push((parent.to_owned(), source.to_owned()));
            }
            let Tree::Table(inner) = entry else {
                return Err(SettingsError::new(&format!("{source}: {parent} is not a table")));
            };
            table = inner;
            start = dot + 1;
        }

        // `tls.secret` and `tls.secret_file` are two forms of one setting, so either one replaces
        // both. The exception is a tie between two variables, which have no order. Then both stay,
        // and the node refuses them.
        let is_secret = |key: &str| matches!(key, "tls.secret" | "tls.secret_file");
        let is_tie =
            source.starts_with(PREFIX) && self.overrides.iter().any(|(set, _)| is_secret(set));
        if is_secret(key) && !is_tie {
            table.remove("secret");
            table.remove("secret_file");
        }

        table.insert(key[start..].to_owned(), value);
        self.overrides.push((key.to_owned(), source.to_owned()));
        Ok(())
    }

    /// Removes these keys of the top level, and returns them as a table.
    pub(super) fn take(&mut self, is_wanted: fn(&str) -> bool) -> Tree {
        let all = std::mem::take(&mut self.root);
        let (wanted, rest) = all.into_iter().partition(|(key, _)| is_wanted(key));
        self.root = rest;
        Tree::Table(wanted)
    }

    /// The keys that are set in a table of the top level.
    pub(super) fn keys(&self, table: &str) -> Vec<String> {
        let Some(Tree::Table(table)) = self.root.get(table) else { return Vec::new() };
        table.keys().cloned().collect()
    }

    /// Adds an empty table, unless the key is set.
    pub(super) fn ensure_table(&mut self, key: &str) {
        self.root.entry(key.to_owned()).or_insert(Tree::Table(Table::new()));
    }

    /// Deserializes a table that `take` has returned. `beside` lists the valid keys of the top
    /// level that are not fields of `T`, so that the error for an unknown key can list them too.
    pub(super) fn parse<T: DeserializeOwned>(
        &self,
        tree: Tree,
        beside: &[&'static str],
    ) -> Result<T, SettingsError> {
        serde_path_to_error::deserialize(tree).map_err(|error| {
            let key = error.path().to_string();
            let reason = match error.into_inner() {
                Mismatch::Invalid(reason) => reason,
                Mismatch::Unknown { known } => {
                    let beside: &[&str] = if key.contains('.') { &[] } else { beside };
                    format!(
                        "unknown setting; expected one of {}",
                        [beside, known].concat().join(", ")
                    )
                }
            };
            // The path of the top level is a dot.
            self.wrong(key.trim_start_matches('.'), &reason)
        })
    }

    /// An error that names the key and its source.
    pub(super) fn wrong(&self, key: &str, reason: &str) -> SettingsError {
        // Find the latest override of this key, or of a table or a list that contains it.
        let overridden = self.overrides.iter().rfind(|(set, _)| {
            let rest = key.strip_prefix(set.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        });
        let source = overridden.map(|(_, source)| source.as_str()).or(self.file.as_deref());
        let mut parts = vec![source.unwrap_or_default(), key, reason];
        parts.retain(|part| !part.is_empty());
        SettingsError::new(&parts.join(": "))
    }
}

/// Whether the variable is one that Kubernetes sets for a Service named like `raftline-node` or
/// `raftline-node-1`, such as `RAFTLINE_NODE_SERVICE_HOST` or `RAFTLINE_NODE_1_PORT=tcp://...`. It
/// is skipped, or it would be refused as unknown. No setting of the top level has such a name.
fn is_service_link(key: &str, value: &str) -> bool {
    let words: Vec<&str> = key.split('_').collect();
    let is_link = |pair: &[&str]| match pair {
        ["SERVICE", "HOST" | "PORT"] => true,
        ["PORT", number] => number.parse::<u16>().is_ok(),
        _ => false,
    };
    let is_url = words.last() == Some(&"PORT") && value.contains("://");
    !key.contains("__") && (is_url || words.windows(2).any(is_link))
}
