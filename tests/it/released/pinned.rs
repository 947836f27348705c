//! Compares what today's crate computes with what each release since 0.3.0 has computed.

use std::path::{Path, PathBuf};

use super::Release;
use super::pins::{self, Pins, raftctl};
use crate::support::within_limit;

/// The pins of release 0.3.0 whose values have changed, because the order beside `flatten` now
/// counts. A comparison treats a member of that release as another program.
const CHANGED_SINCE_0_3_0: [&str; 2] =
    ["flatten: digest of the state", "flatten, address: digest of the state"];

fn releases() -> Vec<&'static Release> {
    super::releases(&["0.1.0", "0.2.0"])
}

fn name(line: &str) -> &str {
    line.split_once(" = ").map_or(line, |(name, _)| name)
}

/// Removes the id of the program from the keys in the snapshot of a database, where protocol
/// version 8 has added it. `Order` cannot be traced, so the id depends on the executable.
fn without_program(line: &str) -> String {
    const FINGERPRINT_OF_FIRST_KEY: &str = "4a40e82cb55241cf";
    let id = line.split_once(FINGERPRINT_OF_FIRST_KEY).and_then(|(_, rest)| rest.get(..16));
    id.map_or_else(|| line.to_owned(), |id| line.replace(id, "<program>"))
}

/// Asserts that today's lines include those of a release. Further lines are no break.
fn assert_kept_from(release: &Release, file: &str, today: &Pins) {
    let pinned = release.text(&format!("pins/{file}"));
    assert!(!pinned.is_empty(), "{file} of {}", release.name);
    let mut broken = String::new();
    let is_changed = |line| release.name == "0.3.0" && CHANGED_SINCE_0_3_0.contains(&name(line));
    for line in pinned.lines() {
        let found: Vec<_> = today.0.iter().filter(|own| name(own) == name(line)).collect();
        let is_same = |own: &str| match &*release.name {
            "0.9.0" | "0.9.0-held" => without_program(own) == without_program(line),
            _ => own == line,
        };
        let is_kept = found.iter().any(|own| is_same(own) || name(line) == line);
        if found.is_empty() || is_kept == is_changed(line) {
            broken += &format!("\n  released: {line}\n  today:    {found:?}");
        }
    }
    assert!(broken.is_empty(), "{file} of {}:{broken}", release.name);
}

fn assert_kept(file: &str, today: &Pins) {
    releases().iter().for_each(|release| assert_kept_from(release, file, today));
}

#[simulated]
async fn typed_values_have_the_bytes_and_the_digests_of_a_release() {
    assert_kept("typed", &pins::typed::pins().await);
}

#[simulated]
async fn tokens_seeds_and_databases_are_those_of_a_release() {
    let downgrade = |file: &Path| {
        rusqlite::Connection::open(file).unwrap().execute_batch("PRAGMA user_version = 1").unwrap();
    };
    for release in releases() {
        let dir = tempfile::tempdir().unwrap();
        let today = match &*release.name {
            "0.3.0" => pins::stores::pins(dir.path(), |c| c.with_protocol(3), downgrade).await,
            "0.4.0" => pins::stores::pins(dir.path(), |c| c.with_protocol(4), |_| ()).await,
            "0.5.0" => pins::stores::pins(dir.path(), |c| c.with_protocol(5), |_| ()).await,
            "0.6.0" => pins::stores::pins(dir.path(), |c| c.with_protocol(6), |_| ()).await,
            "0.7.0" | "0.8.0" => {
                pins::stores::pins(dir.path(), |c| c.with_protocol(7), |_| ()).await
            }
            _ => pins::stores::pins(dir.path(), |c| c.with_protocol(8), |_| ()).await,
        };
        assert_kept_from(release, "stores", &today);
    }
}

#[simulated]
async fn tokens_of_groups_packed_bytes_and_generated_columns_are_those_of_a_release() {
    let today = super::pins_4::pins(tempfile::tempdir().unwrap().path()).await;
    for release in super::releases(super::fourth::EARLIER) {
        assert_kept_from(release, "version-4", &today);
    }
}

#[test]
fn messages_have_the_bytes_of_a_release() {
    assert_kept("wire", &pins::wire::pins());
}

#[real(processes, multi_thread)]
async fn raftctl_prints_what_that_of_a_release_did() {
    let (program, dir) = (PathBuf::from(::support::raftctl!()), tempfile::tempdir().unwrap());
    assert_kept("raftctl", &within_limit(raftctl::one_group(&program, dir.path())).await);
}

#[real(processes, multi_thread)]
async fn raftctl_prints_the_same_about_groups_and_restores_the_archive_of_a_release() {
    let program = PathBuf::from(::support::raftctl!());
    let dir = tempfile::tempdir().unwrap();
    let mut backups = Vec::new();
    for release in releases() {
        release.unpack("archive", &dir.path().join(&release.name));
        backups.push(&*release.name);
    }
    let today = within_limit(raftctl::many_groups(&program, dir.path(), &backups)).await;
    assert_kept("raftctl-groups", &today);
}
