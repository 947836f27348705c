//! Interprets the XML answers of an S3 service, for the HTTP client in `http.rs`. It classifies
//! refusals, and cleans the lists of objects.

use std::io::ErrorKind;

use reqwest::StatusCode;

/// The explanation of a server is cut after this many characters.
const MAX_EXPLANATION: usize = 400;

/// An answer other than success. It shows no credentials.
#[derive(Debug, thiserror::Error)]
#[error("the service answers {status}{explanation}")]
pub(super) struct Refusal {
    pub(super) status: StatusCode,
    /// Decides what the archive does: `Other` is retried, `NotFound` is a missing object, and every
    /// other kind fails the request at once.
    pub(super) kind: ErrorKind,
    explanation: String,
}

impl Refusal {
    pub(super) fn new(status: StatusCode, xml: &str, credentials: &[String]) -> Self {
        let code = element(xml, "Code").unwrap_or_default();
        let kind = match (status.as_u16(), code) {
            // A missing bucket is no damage of an object.
            (_, "NoSuchBucket") | (501, _) => ErrorKind::InvalidInput,
            // S3 names its errors. A bare 404 comes from a proxy whose service is away.
            (404, "") => ErrorKind::Other,
            (404, _) => ErrorKind::NotFound,
            (507, _) | (_, "QuotaExceeded") => ErrorKind::StorageFull,
            (408 | 409 | 429 | 500.., _)
            | (_, "BadDigest" | "IncompleteBody" | "RequestTimeout" | "SlowDown" | "Throttling") => {
                ErrorKind::Other
            }
            (401 | 403, _) => ErrorKind::PermissionDenied,
            _ => ErrorKind::InvalidInput,
        };

        // Only the code and the message are shown. The other elements of the XML repeat the
        // request, with its session token.
        let mut message = element(xml, "Message").unwrap_or_default().to_owned();
        for credential in credentials.iter().filter(|credential| !credential.is_empty()) {
            message = message.replace(credential, "***");
        }

        let advice = match (status.as_u16(), code) {
            (300..400, _) => "check AWS_REGION",
            (404, "") => "that is no answer of S3, so check AWS_ENDPOINT_URL and any proxy",
            _ => "",
        };
        let parts = [code, message.trim().trim_end_matches('.'), advice];
        let parts = parts.into_iter().filter(|part| !part.is_empty()).flat_map(|part| [": ", part]);
        let explanation: String = parts.flat_map(str::chars).take(MAX_EXPLANATION).collect();
        Self { status, kind, explanation: explanation.replace(char::is_control, " ") }
    }
}

/// The text of the first element with this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split('<').next()
}

/// Removes the keys that an archive cannot have written from one page of a list. object_store would
/// fail the whole list for one key like `a//b`, and would list the marker of a folder as an object
/// in that folder.
pub(super) fn without_foreign_keys(xml: &str) -> String {
    let xml = retain(xml, "Contents", |entry| element(entry, "Key").is_none_or(has_plain_name));
    retain(&xml, "CommonPrefixes", |entry| {
        element(entry, "Prefix")
            .is_none_or(|key| has_plain_name(key.strip_suffix('/').unwrap_or(key)))
    })
}

fn has_plain_name(key: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or_default();
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_graphic() && c != '&')
}

/// Of the elements with this name, keeps those whose content passes.
fn retain(xml: &str, name: &str, passes: fn(&str) -> bool) -> String {
    let start = format!("<{name}>");
    let end = format!("</{name}>");
    // Each part is some other text, followed by at most one whole element.
    let kept = xml.split_inclusive(&end).map(|part| match part.split_once(&start) {
        Some((before, content)) if !passes(content) => before,
        _ => part,
    });
    kept.collect()
}

#[test]
fn only_a_404_of_the_service_itself_is_a_missing_object() {
    let kind = |body| Refusal::new(StatusCode::NOT_FOUND, body, &[]).kind;
    assert_eq!(kind("<Error><Code>NoSuchKey</Code></Error>"), ErrorKind::NotFound);
    assert_eq!(kind("<Error><Code>NoSuchBucket</Code></Error>"), ErrorKind::InvalidInput);
    for of_a_proxy in ["404 page not found\n", "<html><h1>404 Not Found</h1></html>", ""] {
        assert_eq!(kind(of_a_proxy), ErrorKind::Other);
    }
}
