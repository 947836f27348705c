//! The program `raftctl` and the status page, against running nodes.

mod backups;
pub(crate) mod replicas;

use std::path::Path;
use std::process::Output;
use std::time::Instant;

use ::support::certificates::certificates;
use raftline::{Config, Error, Secret, StatusPage, Tls, offline};
use serde_json::Value;

use crate::support::{
    Calls, DEADLINE, Journal, Running, Spawn, alone, assert_contains, config, listen, on_disk,
    within_limit,
};

pub(crate) fn start(id: u64, root: &Path, admin: bool, via: Option<&Running>) -> Running {
    listen(config_of(id, root, admin)).spawn_via(id, via)
}

pub(crate) fn config_of(id: u64, root: &Path, admin_without_tls: bool) -> Config {
    // Use the default timeouts, so that a busy machine causes no election.
    let heartbeat = Config::default().heartbeat;
    Config { heartbeat, admin_without_tls, ..on_disk(root.join(id.to_string())) }
}

pub(crate) fn program(dir: &Path, at: &str, line: &str) -> tokio::process::Command {
    for_people(dir, at, &format!("--json {line}"))
}

fn for_people(dir: &Path, at: &str, line: &str) -> tokio::process::Command {
    let mut program = ::support::programs::raftctl(::support::raftctl!(), at, line);
    program.current_dir(dir);
    program
}

/// Whether `raftctl` has done nothing, because the node has missed its fixed time for connecting.
fn was_starved(output: &Output) -> bool {
    let text = String::from_utf8_lossy(&output.stdout);
    let has_timed_out = text.contains("no answer within") || text.contains("timed out");
    output.status.code() == Some(1) && has_timed_out && text.contains("the cluster")
}

/// Runs `raftctl` in `dir`, checks its exit code, and returns its JSON output.
pub(crate) async fn raftctl(dir: &Path, at: &str, line: &str, code: i32) -> Value {
    let began = Instant::now();
    let output = loop {
        let output = program(dir, at, line).output().await.unwrap();
        if !was_starved(&output) || began.elapsed() > DEADLINE {
            break output;
        }
    };
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[real(tls, multi_thread)]
async fn without_tls_a_node_only_shows_its_status() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(1, dir.path(), false, None);
    node.put("secret").await;
    assert_eq!(raftctl(dir.path(), &node.addr, "members", 0).await[0]["addr"], node.addr);
    for line in ["backup b", "snapshot", "prefer 1 1", "compare", "resync 1 --yes"] {
        let refused = raftctl(dir.path(), &node.addr, line, 1).await;
        assert!(refused["error"].as_str().unwrap().contains("admin_without_tls"), "{refused}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 1, "no part of a backup stays");
    let at = node.stop().await;
    assert_eq!(raftctl(dir.path(), &at, "inspect 1", 0).await["node"], 1);
    let survey = raftctl(dir.path(), &at, "survey 1", 0).await;
    assert_contains(&survey["text"], &["Only their files were checked", "raftctl compare"]);
}

#[real(processes, multi_thread)]
async fn a_follower_shows_the_view_of_the_leader_and_takes_orders() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(1, dir.path(), false, None);
    let second = start(2, dir.path(), true, Some(&first));
    second.voters(2).await;
    let ctl = |line, code| raftctl(dir.path(), &second.addr, line, code);
    first.put(vec![7; 900_000]).await;
    let written = ctl("backup b", 0).await;
    assert_eq!(written["size"], offline::inspect_backup(dir.path().join("b")).unwrap().size);
    ctl("backup b", 3).await;

    ctl("add 9 127.0.0.1:9 --learner", 0).await;
    first.reports("node 9").await;
    let shown = StatusPage::new(second.mailbox.clone()).respond("a=b&json").await.1;
    for overview in [ctl("status", 3).await, serde_json::from_str(&shown).unwrap()] {
        assert_contains(&overview["leader"]["health"], &["raftctl remove 9"]);
    }
    ctl("remove 8 --yes", 1).await;
    ctl("remove 9", 3).await;
    assert_eq!(first.members().await.unwrap().len(), 3, "it was not confirmed");
    ctl("remove 9 --yes", 0).await;

    first.update_member(2, None, Some(r#"{"zone":1}"#.into())).await.unwrap();
    ctl("prefer 2 5", 1).await;
    first.update_member(2, None, Some("leader-weight=0\nzone=b".into())).await.unwrap();
    ctl("prefer 2 5", 0).await;
    second.until(|s| s.leader_id == 2).await;
    assert_eq!(second.members().await.unwrap()[1].metadata, "zone=b\nleader-weight=5\n");
    first.crash().await;
    second.crash().await;
}

#[real(processes, multi_thread)]
async fn the_status_names_the_cap_of_a_healthy_follower() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(1, dir.path(), false, None);
    let capped = Config { max_program_version: Some(4), ..config_of(2, dir.path(), false) };
    let second = listen(capped).spawn_via(2, Some(&first));
    second.voters(2).await;
    let output = for_people(dir.path(), &second.addr, "status").output().await.unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("max_program_version is 4 on node 2"), "{output:?}");
    first.crash().await;
    second.crash().await;
}

#[real(processes, multi_thread)]
async fn the_only_given_node_is_removed_whether_it_follows_or_leads() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(1, dir.path(), true, None);
    let [second, third] = [2, 3].map(|id| start(id, dir.path(), true, Some(&first)));
    for node in [&first, &second, &third] {
        node.voters(3).await;
    }
    for (id, node) in [(3, third), (1, first)] {
        raftctl(dir.path(), &node.addr, &format!("remove {id} --yes"), 0).await;
        assert!(matches!(node.error().await, Error::Removed { .. }));
    }
    second.voters(1).await;
    second.stop().await;
}

#[cfg(unix)]
#[real(processes, multi_thread)]
async fn files_that_root_leaves_in_the_directory_of_another_user_come_with_a_chown() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(1, dir.path(), false, None);
    node.put("a").await;
    node.stop().await;
    let line = "addresses 1 --set 1=127.0.0.1:9";
    assert!(!raftctl(dir.path(), "", line, 0).await.to_string().contains("chown"));
    // Only root can give a directory away.
    if std::os::unix::fs::chown(dir.path().join("1"), Some(24001), None).is_ok() {
        assert_contains(&raftctl(dir.path(), "", line, 0).await["text"], &["chown -R 24001 "]);
    }
}

#[real(processes, multi_thread)]
async fn the_status_shows_what_only_a_follower_knows() {
    let dir = tempfile::tempdir().unwrap();
    let first = start(1, dir.path(), false, None);
    let second = start(2, dir.path(), false, Some(&first));
    second.voters(2).await;
    second.put("a").await;
    second.count().await;
    std::fs::rename(dir.path().join("2/snapshots"), dir.path().join("gone")).unwrap();
    second.snapshot_now().await.unwrap_err();
    second.reports("no snapshot").await;
    // raftctl leaves out a member that does not answer within a few seconds.
    let shown = async {
        loop {
            let status =
                &raftctl(dir.path(), &first.addr, "status", 3).await["others"][0]["status"];
            if !status.is_null() {
                break status["id"].clone();
            }
        }
    };
    assert_eq!(within_limit(shown).await, 2);
    first.crash().await;
    second.crash().await;
}

#[real(tls, multi_thread)]
async fn with_tls_only_a_certificate_of_the_ca_gives_orders() {
    let dir = tempfile::tempdir().unwrap();
    let [tls, _] = ["own", "other"].map(|ca| certificates(&dir.path().join(ca), "127.0.0.1"));
    let config = Config { tls: Some(tls), ..config() };
    let node = alone(&dir.path().join("data"), Journal::default(), config);
    node.put("a").await;
    let at = node.voters(1).await.leader_addr;
    let line = |ca| format!("--cert {ca}/cert.pem --key {ca}/key.pem --ca own/ca.pem snapshot");
    for refused in ["snapshot".to_owned(), line("other")] {
        raftctl(dir.path(), &at, &refused, 1).await;
    }
    assert_eq!(node.status().await.unwrap().snapshot, 0);
    raftctl(dir.path(), &at, &line("own"), 0).await;
    node.until(|s| s.snapshot > 0).await;
    node.stop().await;
}

#[real(tls, multi_thread)]
async fn r67_only_the_secret_of_the_cluster_gives_orders() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for flags in ["--out own", "--out other", "--secret-file own --client app --out app"] {
        raftctl(dir, "unused:1", &format!("secret {flags}"), 0).await;
    }
    raftctl(dir, "unused:1", "secret --out own", 1).await;
    let with = |file: &str| Config { tls: Some(Tls::from_secret_file(dir.join(file))), ..config() };
    let node = alone(&dir.join("data"), Journal::default(), with("own"));
    node.put("a").await;
    let at = node.voters(1).await.leader_addr;
    for (file, words) in [("other", "share no secret"), ("app", "only at the port for clients")] {
        let refused = raftctl(dir, &at, &format!("--secret-file {file} snapshot"), 1).await;
        assert_contains(&refused["error"], &[words]);
    }
    let own = Secret::read(dir.join("own")).unwrap().expose();
    for (line, code) in [("snapshot", 0), ("--help", 0), (own.as_str(), 2)] {
        let output = program(dir, &at, line).env("RAFTCTL_SECRET", &own).output().await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(!Secret::occurs_in(&format!("{output:?}")));
    }
    let stranger = Config { tls: with("other").tls, ..config_of(2, dir, false) };
    let stranger = listen(stranger).spawn_join(2, &at);
    stranger.reports("share no secret").await;
    stranger.crash().await;
    node.stop().await;
}

#[real(processes, multi_thread)]
async fn a_node_without_a_leader_is_passed_over_and_its_view_is_marked() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let first = start(1, dir, true, None);
    let waiting = listen(config_of(2, dir, true)).spawn_join(2, "127.0.0.1:9");
    first.put("a").await;
    waiting.reports("cannot join").await;
    let list = format!("{}, {},", waiting.addr, first.addr);
    let member = &raftctl(dir, &list, "members", 0).await[0];
    assert_eq!((&member["view_of"], &member["view_of_leader"]), (&1.into(), &true.into()));
    raftctl(dir, &list, "--timeout 5s backup b", 0).await;
    raftctl(dir, &list, "--timeout 5 prefer 1 1", 0).await;
    waiting.crash().await;

    let second = start(3, dir, true, Some(&first));
    second.voters(2).await;
    first.crash().await;
    let other = start(4, dir, true, None);
    other.voters(1).await;
    let member = &raftctl(dir, &format!("{},{}", second.addr, other.addr), "members", 0).await[0];
    assert_eq!((&member["view_of"], &member["view_of_leader"]), (&3.into(), &false.into()));
    assert_contains(
        raftctl(dir, &second.addr, "--timeout 5 compare", 1).await,
        &["reaches no leader"],
    );
    second.crash().await;
    other.stop().await;
}

#[real(processes, multi_thread)]
async fn an_empty_variable_is_unset_and_a_wrong_address_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(1, dir.path(), true, None);
    let at = node.voters(1).await.leader_addr;
    let output =
        program(dir.path(), &at, "members").env("RAFTCTL_CERT", "").output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    let output = program(dir.path(), &at, "add 6").arg("a b:1").output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("without spaces"), "{output:?}");
    raftctl(dir.path(), &format!("{at},no-port"), "members", 2).await;
    node.stop().await;
}

/// The error of a `raftctl status` that fails.
async fn error_of_status(dir: &Path, at: &str, flags: &str) -> String {
    let output = for_people(dir, at, &format!("{flags}status")).output().await.unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[real(processes)]
async fn where_nothing_listens_the_advice_is_not_about_credentials() {
    let dir = tempfile::tempdir().unwrap();
    raftctl(dir.path(), "unused:1", "secret --out secret", 0).await;
    let at = ::support::ports::free_addrs(2).unwrap().join(",");
    for flags in ["", "--secret-file secret "] {
        let error = error_of_status(dir.path(), &at, flags).await;
        assert_contains(&error, &["Check that the nodes of the cluster are running"]);
        assert!(!error.contains("secret") && !error.contains("TLS"), "{error}");
    }
}

#[real(tls, multi_thread)]
async fn a_node_that_rejects_the_credentials_gets_advice_about_them() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for file in ["own", "other"] {
        raftctl(dir, "unused:1", &format!("secret --out {file}"), 0).await;
    }
    let config = Config { tls: Some(Tls::from_secret_file(dir.join("own"))), ..config() };
    let node = alone(&dir.join("data"), Journal::default(), config);
    node.put("a").await;

    // Another address is silent, which must not hide the rejection.
    let at = format!("{},{}", ::support::ports::free_addrs(1).unwrap()[0], node.addr);
    for (flags, advice) in
        [("", "If the cluster uses TLS"), ("--secret-file other ", "leave them out")]
    {
        // A starved node may miss the fixed time of the probe.
        let advised = async { while !error_of_status(dir, &at, flags).await.contains(advice) {} };
        within_limit(advised).await;
    }
    node.stop().await;
}

#[real(processes)]
async fn the_help_of_verify_has_the_exit_code_of_each_kind_of_backup() {
    let dir = tempfile::tempdir().unwrap();
    let output = for_people(dir.path(), "unused:1", "verify --help").output().await.unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_contains(help, &["1 for a corrupt file or archive", "3 for a backup of all groups"]);
}

#[real(processes)]
async fn a_wrong_path_or_range_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("backup"), "anything").unwrap();
    for (line, code, words) in [
        ("inspect backup", 1, "`raftctl verify`"),
        ("entries backup", 1, "`raftctl verify`"),
        ("inspect .", 1, "holds nothing of a node; check the path"),
        ("entries .", 1, "holds no log; check the path"),
        ("entries . --from 5 --to 2", 2, "--from 5 is greater than --to 2"),
    ] {
        let error = raftctl(dir.path(), "", line, code).await["error"].to_string();
        assert!(error.contains(words) && !error.contains("empty data directory"), "{error}");
    }
}
