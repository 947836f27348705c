//! The attributes of the tests in `tests/it`. Each makes a `#[test]` of a function, which
//! `support::harness` runs with a time limit.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// What a real test can be about.
const REAL_THINGS: [&str; 6] = ["sockets", "tls", "processes", "threads", "disks", "clock"];

/// Runs an async test in simulated time. With `RAFTLINE_REAL_TIME`, it runs on real threads instead.
///
/// | argument | effect with `RAFTLINE_REAL_TIME` |
/// | --- | --- |
/// | none | the test has a runtime with one thread |
/// | `multi_thread` | it has a runtime with several threads |
/// | `only` | it stays simulated, because it asserts exact times or waits for long |
#[proc_macro_attribute]
pub fn simulated(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let run = match &*arguments.to_string() {
        "" => "simulated(Some(Runtime::CurrentThread), test)",
        "multi_thread" => "simulated(Some(Runtime::MultiThread), test)",
        "only" => "simulated(None, test)",
        _ => return error("the argument is `multi_thread` or `only`"),
    };
    wrap("", run, function)
}

/// Runs a test in real time, and only with `--ignored`. The first argument says what the test is
/// about: `sockets`, `tls`, `processes`, `threads`, `disks`, or a `clock` that cannot be paused.
///
/// | further argument | effect |
/// | --- | --- |
/// | `multi_thread` | an async test has a runtime with several threads |
/// | `paused` | it has a runtime with a paused clock, outside of a simulation |
/// | `always` | a plain `cargo test` runs it, so it must have no short deadline |
#[proc_macro_attribute]
pub fn real(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let arguments = arguments.to_string();
    let mut words = arguments.split(',').map(str::trim);
    let Some(thing) = words.next().filter(|word| REAL_THINGS.contains(word)) else {
        return error(&format!("the first argument is one of {REAL_THINGS:?}"));
    };

    let mut ignore = format!("#[ignore = \"real {thing}\"]");
    let mut run = "real(Runtime::CurrentThread, test)";
    for word in words {
        match word {
            "multi_thread" => run = "real(Runtime::MultiThread, test)",
            "paused" => run = "real(Runtime::Paused, test)",
            "always" => ignore.clear(),
            _ => return error("a further argument is `multi_thread`, `paused` or `always`"),
        }
    }
    wrap(&ignore, run, function)
}

/// Moves `function` into a `#[test]` of the same name, which also gets its attributes.
fn wrap(ignore: &str, run: &str, function: TokenStream) -> TokenStream {
    let mut attributes: Vec<TokenTree> = function.into_iter().collect();
    let keyword = attributes.iter().position(|token| matches!(token, TokenTree::Ident(_)));
    let function = attributes.split_off(keyword.unwrap_or_default());

    let (name, call) = match &function[..] {
        [first, _, name, ..] if first.to_string() == "async" => {
            (name.clone(), format!("let test: Test = || Box::pin({name}()); {run}"))
        }
        [_, name, ..] if run.starts_with("real") => (name.clone(), format!("with_limit({name})")),
        _ => return error("a simulated test is an `async fn`"),
    };
    let mut body: TokenStream = function.into_iter().collect();
    body.extend(parse(&format!("{{ use crate::support::harness::*; {call} }}")));

    let mut test = parse(&format!("#[test] {ignore}"));
    test.extend(attributes);
    test.extend(parse("fn"));
    test.extend([name]);
    test.extend(parse("()"));
    test.extend([TokenTree::Group(Group::new(Delimiter::Brace, body))]);
    test
}

fn error(message: &str) -> TokenStream {
    parse(&format!("compile_error!({message:?});"))
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("invariant: this file writes valid Rust")
}
