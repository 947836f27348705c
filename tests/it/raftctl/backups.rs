//! Backups through pipes and links, and back into the running cluster.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use raftline::offline;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{program, raftctl, start};
use crate::support::{Calls, Running, assert_contains, crash_all};

/// A single node whose state is larger than the buffer of a pipe, and its address.
async fn large(dir: &Path) -> (Running, String) {
    let node = start(1, dir, true, None);
    node.put(vec![7; 900_000]).await;
    let at = node.addr.clone();
    (node, at)
}

/// Runs `raftctl` with `input` piped to its standard input.
async fn piped(dir: &Path, at: &str, line: &str, input: &[u8]) -> Output {
    let mut program = program(dir, at, line);
    program.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = program.spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).await.unwrap();
    child.wait_with_output().await.unwrap()
}

#[real(processes, multi_thread)]
async fn a_backup_goes_through_the_standard_streams() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let (node, at) = large(dir).await;
    let mut bytes = Vec::new();
    for line in [
        "backup -",
        #[cfg(unix)]
        "backup /dev/stdout",
    ] {
        let output = program(dir, &at, line).output().await.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        offline::inspect_backup_from(&output.stdout[..]).unwrap();
        bytes = output.stdout;
    }
    raftctl(dir, &at, if cfg!(windows) { "backup NUL" } else { "backup /dev/null" }, 0).await;
    raftctl(dir, &at, "backup . --yes", 2).await;
    node.stop().await;
    let refused = program(dir, &at, "backup -").output().await.unwrap();
    assert_eq!((refused.status.code(), refused.stdout.len()), (Some(1), 0));

    for line in [
        "verify -",
        #[cfg(unix)]
        "verify /dev/stdin",
        "restore - new --node 1 --addr a:1",
    ] {
        let cut = piped(dir, &at, line, &bytes[..bytes.len() - 1]).await;
        assert_eq!(cut.status.code(), Some(1), "{line}: {cut:?}");
        let whole = piped(dir, &at, line, &bytes).await;
        assert!(whole.status.success(), "{line}: {whole:?}");
    }
    raftctl(dir, &at, "inspect new", 0).await;
}

#[cfg(unix)]
#[real(processes, multi_thread)]
async fn a_backup_goes_through_named_pipes_and_links_and_replaces_neither() {
    use std::os::unix::fs::{FileTypeExt, symlink};
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let (node, at) = large(dir).await;
    let fifo = dir.join("fifo");
    // rustix has no `mkfifoat` for macOS.
    assert!(std::process::Command::new("mkfifo").arg(&fifo).status().unwrap().success());
    let path = fifo.clone();
    let read = std::thread::spawn(move || offline::inspect_backup(path));
    let size = raftctl(dir, &at, "backup fifo", 0).await["size"].clone();
    assert!(fs::metadata(&fifo).unwrap().file_type().is_fifo());
    assert_eq!(size, read.join().unwrap().unwrap().size);

    symlink("target", dir.join("link")).unwrap();
    for (line, code) in [("backup link", 0), ("backup link", 3), ("backup link --yes", 0)] {
        raftctl(dir, &at, line, code).await;
        assert!(dir.join("link").is_symlink());
        offline::inspect_backup(dir.join("target")).unwrap();
    }
    node.stop().await;
}

#[real(processes, multi_thread)]
async fn the_backup_of_another_cluster_is_kept_and_an_older_one_of_the_same_is_replaced() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let (lost, at) = large(dir).await;
    let cluster = raftctl(dir, &at, "backup b", 0).await["cluster"].clone();
    assert!(raftctl(dir, &at, "backup b --yes", 0).await["kept"].is_null());
    let only_copy = fs::read(dir.join("b")).unwrap();

    let empty = start(2, dir, true, None);
    let at = empty.voters(1).await.leader_addr;
    let written = raftctl(dir, &at, "backup b --yes", 0).await;
    assert_contains(&written["kept"], &[cluster.as_str().unwrap()]);
    assert!(raftctl(dir, &at, "backup b --yes", 0).await["kept"].is_null());
    assert!(fs::read(written["kept"].as_str().unwrap()).unwrap() == only_copy);
    assert_eq!(written["size"], offline::inspect_backup(dir.join("b")).unwrap().size);

    let compressed = b"\x1f\x8b and so on";
    fs::write(dir.join("b"), compressed).unwrap();
    let written = raftctl(dir, &at, "backup b --yes", 0).await;
    assert_eq!(fs::read(written["kept"].as_str().unwrap()).unwrap(), compressed);
    crash_all([lost, empty]).await;
}

#[real(processes, multi_thread)]
async fn further_backups_run_beside_a_slow_one_or_are_refused_and_cancel_none() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let (node, at) = large(dir).await;
    // The state takes several chunks, so a backup whose pipe is not read stays open on the node.
    for _ in 0..3 {
        node.put(vec![7; 900_000]).await;
    }

    let mut slow = Vec::new();
    for _ in 0..4 {
        let mut program = program(dir, &at, "backup -");
        let mut child = program.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let first = child.stdout.as_mut().unwrap().read_u8().await.unwrap();
        slow.push((first, child));
    }
    assert_contains(&raftctl(dir, &at, "backup b", 1).await["error"], &["already moving 4"]);

    for (first, child) in slow {
        let rest = child.wait_with_output().await.unwrap().stdout;
        offline::inspect_backup_from(&[vec![first], rest].concat()[..]).unwrap();
    }
    raftctl(dir, &at, "backup b", 0).await;
    node.stop().await;
}

#[real(processes, multi_thread)]
async fn a_backup_removes_the_partial_files_of_stopped_ones_and_no_others() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let (node, at) = large(dir).await;
    let names =
        ["monday.raftctl-1.partial", "b.raftctl-2.partial", "b.3.partial", "c.raftctl-4.partial"];
    let [stopped, running, foreign, recent] =
        names.map(|name| fs::File::create(dir.join(name)).unwrap());
    for old in [&stopped, &running, &foreign] {
        old.set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    drop((stopped, foreign, recent));
    #[cfg(unix)]
    rustix::fs::flock(&running, rustix::fs::FlockOperation::LockExclusive).unwrap();

    raftctl(dir, &at, "backup b", 0).await;
    assert_eq!(names.map(|name| dir.join(name).exists()), [false, true, true, true]);
    drop(running);
    node.stop().await;
}

#[cfg(windows)]
#[simulated(multi_thread)]
async fn a_backup_goes_through_a_named_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let (node, at) = large(dir.path()).await;
    let name = format!(r"\\.\pipe\raftctl-{}", std::process::id());
    let mut pipe = tokio::net::windows::named_pipe::ServerOptions::new().create(&name).unwrap();
    let (line, mut bytes) = (format!("backup {name}"), Vec::new());
    let read = async {
        pipe.connect().await.unwrap();
        tokio::io::copy(&mut pipe, &mut bytes).await.unwrap();
    };
    let (written, ()) = tokio::join!(raftctl(dir.path(), &at, &line, 0), read);
    assert_eq!(written["size"], offline::inspect_backup_from(&bytes[..]).unwrap().size);
    node.stop().await;
}

#[real(processes, multi_thread)]
async fn a_backup_is_restored_into_the_running_cluster() {
    let root = tempfile::tempdir().unwrap();
    let dir = root.path();
    let first = start(1, dir, false, None);
    let second = start(2, dir, true, Some(&first));
    let at = second.addr.clone();
    second.voters(2).await;
    first.put(vec![7; 900_000]).await;
    raftctl(dir, &at, "backup b", 0).await;
    let bytes = fs::read(dir.join("b")).unwrap();
    first.put("undone").await;

    raftctl(dir, &at, "restore b", 3).await;
    raftctl(dir, &first.addr, "restore b --yes", 1).await;
    let cut = piped(dir, &at, "restore - --yes", &bytes[..bytes.len() - 1]).await;
    assert!(String::from_utf8_lossy(&cut.stdout).contains("incomplete"), "{cut:?}");
    assert_eq!((cut.status.code(), first.count().await), (Some(1), 2));
    raftctl(dir, &at, "restore b --yes", 0).await;
    assert_eq!(first.count().await, 1);
    first.put("undone").await;
    assert!(piped(dir, &at, "restore - --yes", &bytes).await.status.success());
    assert_eq!(first.count().await, 1);

    let other = start(3, dir, true, None);
    let at = other.voters(1).await.leader_addr;
    let refused = raftctl(dir, &at, "restore b --yes", 1).await;
    assert!(refused["error"].as_str().unwrap().contains("restore --foreign"), "{refused}");
    raftctl(dir, &at, "restore b --yes --foreign", 0).await;
    assert_eq!(other.count().await, 1);
    crash_all([first, second, other]).await;
}
