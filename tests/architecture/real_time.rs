//! A plain `cargo test` runs only a few tests in real time, and leaves out only real tests.

use super::{assert_clean, library, tests};

/// How many tests of `tests/it` may be `#[real(.., always)]`.
const MAX_ALWAYS: usize = 10;

/// What is wrong with the attributes of the tests in one file.
fn faults(name: &str, text: &str) -> Vec<String> {
    let fault = |line: &str| match line {
        _ if line.starts_with("#[tokio::test") && name.contains("/tests/it/") => {
            Some(format!("{name}: {line}: use #[simulated] or #[real]"))
        }
        _ if line.starts_with("#[ignore") && !line.starts_with("#[ignore = \"real ") => {
            Some(format!("{name}: {line}: only a real test is ignored, and says what it is about"))
        }
        _ => None,
    };
    text.lines().map(str::trim).filter_map(fault).collect()
}

fn files() -> impl Iterator<Item = (&'static str, String)> {
    let read = |name| std::fs::read_to_string(name).expect("it was read before");
    tests().iter().chain(library()).map(move |source| (&*source.name, read(&source.name)))
}

#[test]
fn each_test_says_whether_it_is_simulated_and_none_is_skipped() {
    assert_clean(files().flat_map(|(name, text)| faults(name, &text)).collect());
}

#[test]
fn few_real_tests_run_by_default() {
    let is_always = |line: &&str| line.starts_with("#[real(") && line.contains("always");
    let count: usize = files().map(|(_, text)| text.lines().filter(is_always).count()).sum();
    assert!((1..=MAX_ALWAYS).contains(&count), "{count} real tests run by default");
}

#[test]
fn unmarked_and_skipped_tests_are_found() {
    let count = |name, text| faults(name, text).len();
    assert_eq!(count("/tests/it/a.rs", "#[tokio::test(flavor = \"multi_thread\")]"), 1);
    assert_eq!(count("/src/a.rs", "    #[ignore]\n    #[ignore = \"flaky\"]"), 2);
    assert_eq!(count("/src/a.rs", "#[tokio::test]\n#[ignore = \"real sockets\"]"), 0);
}
