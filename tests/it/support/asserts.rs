//! Assertions about errors.

use std::fmt::{Debug, Display};

/// Asserts that a text, such as an error message, contains all of these parts.
#[track_caller]
pub(crate) fn assert_contains(text: impl Display, parts: &[&str]) {
    let text = text.to_string();
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
}

/// Asserts that a result is an error whose message contains `part`.
#[track_caller]
pub(crate) fn assert_fails(result: Result<impl Debug, impl Display>, part: &str) {
    assert_contains(result.unwrap_err(), &[part]);
}

/// Asserts that a result is an error that matches a pattern, and returns the error.
macro_rules! assert_err {
    ($result:expr, $($pattern:tt)+) => {{
        let error = $result.unwrap_err();
        assert!(matches!(&error, $($pattern)+), "{error:?}");
        error
    }};
}
pub(crate) use assert_err;
