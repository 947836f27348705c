//! Shows the progress of a long command, and notices when the operator interrupts it.
//!
//! Restores and the commands about the archive use it. The texts here tell the operator what has
//! become of a restore whose end raftctl has not seen.

use std::future::pending;
use std::io::{self, Write};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use raftline::admin_wire::{GroupStatus, OnGroups, quoted};

use super::connection::Connection;
use super::tables::restored_at;
use super::text::plain;

/// The time between two lines of progress.
const INTERVAL: Duration = Duration::from_secs(3);

pub(crate) const CANCELLED: &str =
    "interrupted: this restore is cancelled, and has replaced nothing";
pub(crate) const GOES_ON: &str = "interrupted, but THE RESTORE GOES ON in the cluster";
pub(crate) const FOLLOW: &str = "`raftctl status` shows how far it is, and how to undo it, until all \
    groups are done";

/// The advice on how to find out whether the restore of one state has taken effect. Call it before
/// the restore begins: it quotes the index of the previous restore, or 0, for comparison.
pub(crate) async fn how_to_check(node: &Connection, group: Option<&str>) -> String {
    let mut last = restored_at(&node.overview);
    let mut option = String::new();
    let mut otherwise = "";
    if let Some(group) = group {
        let status = node.on_groups::<GroupStatus>(OnGroups::Group(group.into())).await;
        last = status.map_or(0, |status| status.restored_at);
        option = format!(" --group {}", quoted(&plain(group)));
        otherwise = ". A group that was missing or had lost all replicas is restored once that \
            shows a leader and no failed replica";
    }
    format!(
        "It replaces the state on all replicas or on none, and has done so once `raftctl \
         status{option}` shows a last restore above index {last}{otherwise}"
    )
}

/// Returns a function that prints a line of progress to standard error. The function drops a line
/// that comes less than [`INTERVAL`] after the last printed one.
pub(crate) fn progress() -> impl Fn(String) + Sync {
    let began = Instant::now();
    let last = Mutex::new(began);
    move |text| {
        if let Ok(mut last) = last.lock()
            && last.elapsed() >= INTERVAL
        {
            *last = Instant::now();
            // A closed output must not end the command.
            let _ = writeln!(io::stderr(), "{:>4} s  {}", began.elapsed().as_secs(), plain(&text));
        }
    }
}

/// Runs `work`, or returns None at Ctrl-C. From the first call on, Ctrl-C no longer ends the
/// process.
pub(crate) async fn unless_interrupted<T>(work: impl Future<Output = T>) -> Option<T> {
    let interrupted = async {
        // If the handler cannot be installed, the work must not count as interrupted.
        if tokio::signal::ctrl_c().await.is_err() {
            pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = interrupted => None,
        result = work => Some(result),
    }
}
