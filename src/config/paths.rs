//! Recognises a path that was written for a shell, and has not passed through one.

const STRAY: &str = "it has quotes or spaces around it, or a line break: remove them";
pub(crate) const VARIABLE: &str =
    "it has a ~ or a variable, which only a shell expands: give the full path";

/// Fails for what a shell would have replaced or removed, and a unit file or a manifest does not.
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
