//! Reads the text that names a destination.
//!
//! Invariants:
//! - A text that probably means something other than a folder of that name never creates one.
//! - An archive that release 0.4 has put into such a folder continues there, with a *doubt*: a
//!   warning that the health of the node reports.
//! - No message repeats the text, which may hold a password.

use std::path::Path;

use percent_encoding::percent_decode_str;

use crate::config::paths::{VARIABLE, check_expanded};

const FORMS: &str = "give a directory, file:///absolute/path or s3://bucket/prefix";
const REMOTE: &str = "it names another machine or a drive: mount that and give the path of the \
    mount, or give s3://bucket/prefix";
const ESCAPES: &str = "in a file URL, write % as %25, ? as %3F and # as %23, or give a plain path";

pub(super) enum Place<'a> {
    Directory(String),
    /// `bucket/prefix`.
    Bucket(&'a str),
}

/// Returns the place that the text names, and a doubt if that may not be the intended one.
/// `Archive::new` calls this through `destination::open`.
pub(super) fn parse(text: &str) -> Result<(Place<'_>, Option<String>), &'static str> {
    if let Some(bucket) = strip_start(text, "s3://") {
        // `check_expanded` finds text that a shell should have expanded. Such a prefix is not
        // refused, because an archive may already be there, and only a request could show that.
        let doubt = check_expanded(bucket).err();
        let doubt =
            doubt.map(|why| format!("the prefix of the archive is taken literally, but {why}"));
        return Ok((Place::Bucket(bucket), doubt));
    }

    let meant = check_expanded(text).and_then(|()| match strip_start(text, "file:") {
        Some(url) => path_of(url),
        None => check_local(text).map(|()| text.to_owned()),
    });

    // Release 0.4 took the text literally, and may have put an archive into that folder. Only such
    // an archive makes the literal path win over the meant one, or over a refusal.
    let literal = text.strip_prefix("file://").map_or(text, without_slash_before_drive);
    if meant.as_deref() == Ok(literal) || !holds_archive(literal) {
        return Ok((Place::Directory(meant?), None));
    }

    let folder = std::path::absolute(literal).unwrap_or_else(|_| literal.into());
    let doubt = format!(
        "the archive is in the folder {folder:?}, which may not be the intended one: move it, or \
         name it by a file URL that has %XX for each special character"
    );
    Ok((Place::Directory(literal.to_owned()), Some(doubt)))
}

/// As `strip_prefix`, but ignores ASCII case.
fn strip_start<'a>(text: &'a str, start: &str) -> Option<&'a str> {
    let (found, rest) = text.split_at_checked(start.len())?;
    found.eq_ignore_ascii_case(start).then_some(rest)
}

/// Refuses a plain path that looks like a URL, or like the path of another machine.
fn check_local(path: &str) -> Result<(), &'static str> {
    let is_url = ["s3:", "s3//", "file//"].iter().any(|start| strip_start(path, start).is_some());
    if path.is_empty() || path.contains("://") || is_url {
        return Err(FORMS);
    }

    let first = path.split(std::path::is_separator).next().unwrap_or_default();
    let is_remote = first.contains(':') || path.starts_with("//") || path.starts_with(r"\\");
    // Windows itself understands drives and shares.
    let is_understood = cfg!(windows) && Path::new(path).is_absolute();
    if is_remote && !is_understood { Err(REMOTE) } else { Ok(()) }
}

/// The path in what follows `file:` (RFC 8089).
fn path_of(url: &str) -> Result<String, &'static str> {
    let path = strip_start(url, "//localhost").or(url.strip_prefix("//")).unwrap_or(url);
    let path = without_slash_before_drive(path);
    if path.starts_with("/~") {
        return Err(VARIABLE);
    }
    let path = percent_decoded(path).filter(|_| !path.contains(['?', '#'])).ok_or(ESCAPES)?;
    if Path::new(&path).is_absolute() { Ok(path) } else { Err(FORMS) }
}

fn without_slash_before_drive(path: &str) -> &str {
    if cfg!(windows) { path.trim_start_matches('/') } else { path }
}

fn percent_decoded(text: &str) -> Option<String> {
    let decoded = percent_decode_str(text).decode_utf8().ok()?;
    // The decoder keeps a `%` that begins no escape. Each escape makes the text two bytes shorter.
    (decoded.len() + 2 * text.matches('%').count() == text.len()).then(|| decoded.into_owned())
}

fn holds_archive(path: &str) -> bool {
    let mut entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with("cluster-"))
}
