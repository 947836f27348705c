//! Builds and prints the [`Output`] of a command, and asks the operator for confirmation.
//!
//! `Output` itself is in `at_rest.rs`.

use std::io::{self, IsTerminal, Write};

use raftline::BoxError;
use serde_json::json;

use super::at_rest::{NEEDS_ATTENTION, Output};
use super::connection::{Unknown, Usage};
use super::text::plain;

/// The exit code if the outcome is unknown: the request may still take effect, or a comparison is
/// incomplete.
pub(crate) const UNKNOWN: u8 = 4;

/// The output of a change that has succeeded.
pub(crate) fn done(text: impl Into<String>) -> Output {
    Output { code: 0, text: text.into(), facts: json!({ "done": true }) }
}

/// The output of a command that has failed. The type of the error selects the exit code.
pub(crate) fn failure(error: BoxError) -> Output {
    let code = if error.is::<Unknown>() {
        UNKNOWN
    } else if error.is::<Usage>() {
        2
    } else {
        1
    };
    let text = format!("error: {}", plain(&error.to_string()));
    Output { code, text, facts: json!({ "error": error.to_string() }) }
}

/// Prints the result of a command. Returns the exit code.
pub(crate) fn report(
    result: Result<Output, impl Into<BoxError>>,
    json: bool,
    out: &mut impl Write,
) -> Result<u8, BoxError> {
    let mut output = result.map_err(Into::into)?;
    output.facts["text"] = output.text.clone().into();
    writeln!(out, "{}", if json { output.facts.to_string() } else { output.text })?;
    Ok(output.code)
}

/// Asks the operator to confirm `loss`, a phrase such as "delete the group". Returns None if the
/// answer is yes, and otherwise the refusal to print. Without a terminal, the answer is no.
pub(crate) fn unconfirmed(loss: &str) -> io::Result<Option<Output>> {
    let mut answer = String::new();
    if io::stdin().is_terminal() {
        write!(io::stderr(), "Really {loss}? [y/N] ")?;
        io::stdin().read_line(&mut answer)?;
    }
    if matches!(answer.trim(), "y" | "Y" | "yes") {
        return Ok(None);
    }

    let text = format!("Nothing was changed. To {loss}, add --yes.");
    Ok(Some(Output { code: NEEDS_ATTENTION, text, facts: json!({ "done": false }) }))
}
