//! Reads the table of docs/not-serving.md, and compares the calls and the probes of a replica with it.
//!
//! A starved node can miss a deadline, so a round with such a result is repeated. A call that is
//! served against the table, or is wrongly refused for good, fails the test at once.

use axum::body::Body;
use axum::http::Request;
use raftline::{Cause, Error, Mailbox};
use tokio::time::{Instant, interval};
use tonic::codegen::Service as _;

use super::sorts::{Cell, Handles, PATIENCE, cell, is_fed};
use crate::support::{DEADLINE, until};

const PAGE: &str = include_str!("../../../docs/not-serving.md");

#[derive(Clone, Copy)]
pub(super) struct Row {
    /// A text that no earlier row has.
    text: &'static str,
    cause: Cause,
    /// The columns that a test cannot observe. `health` stands for the report and for its route.
    unchecked: &'static [&'static str],
}

pub(super) const FORK: Row = Row::new("The node is a fork", Cause::MemberElsewhere);
pub(super) const HELD: Row = Row::new("The node is held", Cause::Held);
pub(super) const ISOLATED: Row = Row::new("The replica is isolated", Cause::Isolated);
pub(super) const DIFFERS: Row = Row::new("The replica differs", Cause::ReplicaDiffers);
pub(super) const OPPOSED: Row = Row::new("A quorum opposes its replay", Cause::ReplayDiffers);
pub(super) const UNFINISHED: Row = Row::new("all groups is unfinished", Cause::RestoreUnfinished);
pub(super) const REPLAYING: Row = Row::new("The node checks its replay", Cause::StoreBehind);
pub(super) const LEADER_HELD: Row = Row::new("The leader is held", Cause::Held);
pub(super) const OLD_PROTOCOL: Row = Row::new("has not risen to 8", Cause::OldProtocol);

// A cluster that has never served has no changes.
pub(super) const FORMER_HISTORY: Row =
    Row::new("has a former history", Cause::AwaitsRestore).without(&["feed"]);
pub(super) const ARCHIVE_UNREAD: Row =
    Row::new("has not read its archive", Cause::AwaitsRestore).without(&["feed"]);

impl Row {
    const fn new(text: &'static str, cause: Cause) -> Self {
        Self { text, cause, unchecked: &[] }
    }

    pub(super) const fn without(self, unchecked: &'static [&'static str]) -> Self {
        Self { unchecked, ..self }
    }

    /// What the page has in this column.
    fn says(self, column: &str) -> &'static str {
        let cells = |text: &str| {
            let line = PAGE.lines().find(|line| line.starts_with('|') && line.contains(text));
            line.unwrap().split('|').map(str::trim)
        };
        cells("| state |").zip(cells(self.text)).find(|(name, _)| *name == column).unwrap().1
    }

    fn needs_operator(self) -> bool {
        self.says("it ends").starts_with("by an operator")
    }

    /// Whether this is the error of a call that the state has stopped.
    pub(super) fn explains(self, error: &Error) -> bool {
        matches!(error, Error::NotReady { cause, needs_operator, .. }
            if *cause == Some(self.cause) && *needs_operator == self.needs_operator())
    }
}

fn is_checked(rows: &[Row], column: &str) -> bool {
    !rows.iter().any(|row| row.unchecked.contains(&column))
}

fn all_serve(rows: &[Row], column: &str) -> bool {
    rows.iter().all(|row| row.says(column) == "yes")
}

/// Whether the result of a call is the one that the strictest of the rows demands.
fn agrees(rows: &[Row], has_peers: bool, (handle, column, result): &Cell) -> bool {
    if !is_checked(rows, column) {
        return true;
    }

    let column = if *column == "stale" { "read" } else { *column };
    let finds_peers = has_peers && matches!(*handle, "Client" | "Group");
    let stopping = rows.iter().find(|row| match row.says(column) {
        "yes" => false,
        "forwards" => !has_peers,
        "no" => !finds_peers,
        "waits" => true,
        other => panic!("an unknown cell: {other}"),
    });
    match (stopping, result) {
        (None, result) => result.is_ok(),
        // A call that waits may reach another replica before its deadline.
        (Some(_), Ok(())) => finds_peers,
        (Some(row), Err(error)) => row.explains(error),
    }
}

/// The code with which the routes of this Mailbox answer.
async fn code(mailbox: &Mailbox, path: &str) -> u16 {
    let mut routes = raftline::service::routes(mailbox.clone());
    let request = Request::builder().uri(path).body(Body::empty()).unwrap();
    routes.call(request).await.unwrap().status().as_u16()
}

/// Describes how the feed, the routes and the health report deviate from the rows.
async fn probe(rows: &[Row], handles: &Handles) -> Vec<String> {
    let mut deviations = Vec::new();
    if is_checked(rows, "feed") {
        let has_changes = is_fed(&handles.replica).await;
        assert!(!has_changes || all_serve(rows, "feed"), "the feed does not wait");
        if !has_changes && all_serve(rows, "feed") {
            deviations.push("the feed gives nothing".to_owned());
        }
    }

    let mut routes = vec![("/status", true)];
    if is_checked(rows, "ready") {
        routes.push(("/ready", all_serve(rows, "ready")));
    }
    if let Some(row) = rows.first().filter(|_| is_checked(rows, "health")) {
        routes.push(("/health", all_serve(rows, "read")));
        let problems = handles.probed.status().await.unwrap().health().problems;
        if row.needs_operator() && !problems.iter().any(|problem| problem.cause == row.cause) {
            deviations.push(format!("the health lacks {:?}", row.cause));
        }
    }
    for (path, succeeds) in routes {
        let expected = if succeeds { 200 } else { 503 };
        let found = code(&handles.probed, path).await;
        if found != expected {
            deviations.push(format!("{path} responds with {found}, not {expected}"));
        }
    }
    deviations
}

/// Compares every call and probe with the rows of all states that are in force, and returns the
/// results of the calls. It waits for the first state if that makes the node unready. For any other
/// state, the caller must have waited.
pub(super) async fn assert_state(sort: &str, rows: &[Row], handles: &Handles) -> Vec<Cell> {
    if let Some(row) = rows.first().filter(|row| row.says("ready") == "no") {
        await_refusal(&handles.probed, *row).await;
    }
    let members = handles.replica.status().await.unwrap().members;
    let has_peers = members.iter().filter(|member| member.voter).count() > 1;

    let began = Instant::now();
    let mut rounds = interval(PATIENCE);
    loop {
        rounds.tick().await;
        let mut cells = (handles.call_all)().await;
        cells.push(cell("Mailbox", "ready", handles.probed.ready()));
        let wrong: Vec<_> = cells.iter().filter(|call| !agrees(rows, has_peers, call)).collect();
        let deviations = probe(rows, handles).await;
        if wrong.is_empty() && deviations.is_empty() {
            return cells;
        }

        let is_final = wrong.iter().any(|(_, _, result)| {
            matches!(result, Ok(()) | Err(Error::NotReady { needs_operator: true, .. }))
        });
        let health = handles.probed.health();
        let may_repeat = !is_final && began.elapsed() < DEADLINE;
        assert!(may_repeat, "{sort}: {wrong:#?}\n{deviations:#?}\n{health}");
    }
}

pub(super) async fn assert_serves(sort: &str, handles: &Handles) {
    until(|| handles.probed.ready().is_ok()).await;
    assert_state(sort, &[], handles).await;
}

/// Compares calls of the only voter with a row.
#[track_caller]
pub(super) fn assert_cells(row: Row, cells: &[Cell]) {
    for call in cells {
        assert!(agrees(&[row], false, call), "{call:?}");
    }
}

/// Waits until this state keeps the node from being ready.
pub(super) async fn await_refusal(mailbox: &Mailbox, row: Row) {
    until(|| mailbox.ready().is_err_and(|error| row.explains(&error))).await;
}

/// The first error in this column.
pub(super) fn refusal(cells: Vec<Cell>, column: &str) -> Error {
    let mut of_column = cells.into_iter().filter(|(_, name, _)| *name == column);
    of_column.find_map(|(_, _, result)| result.err()).unwrap()
}
