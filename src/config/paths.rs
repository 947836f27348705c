//! Recognises a path that was written for a shell, and has not passed through one.
//!
//! A systemd unit or a Kubernetes manifest passes `~/data` or `"$HOME/data"` on literally, so the
//! files would end up in an unexpected place. The location of an archive and the `data_dir` of a
//! service are checked here.

const STRAY: &str = "it has quotes or spaces around it, or a line break: remove them";
pub(crate) const VARIABLE: &str =
    "it has a ~ or a variable, which only a shell expands: give the full path";

/// Fails if the text has something that a shell would have removed or replaced: quotes or spaces
/// around it, a control character, a leading `~`, or a variable. The error is the advice for the
/// user.
pub(crate) fn check_expanded(text: &str) -> Result<(), &'static str> {
    let is_stray = |c: char| c.is_whitespace() || "\"'`“”‘’<>\u{feff}".contains(c);
    if text.trim_matches(is_stray) != text || text.contains(char::is_control) {
        return Err(STRAY);
    }
    let has_variable = ["/$", "${", "$(", "{{"].iter().any(|start| text.contains(start));
    if has_variable || text.starts_with(['~', '$', '%']) {
        return Err(VARIABLE);
    }
    Ok(())
}
