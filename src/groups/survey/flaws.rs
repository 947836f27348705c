//! Asks one node for its *flaws*: the replicas that have failed, are not ready, or differ (R49).
//!
//! A node of release 0.3.0 ignores that part of a question. This module then asks it about each of
//! its unhealthy replicas, so that the caller gets the rows from a node of any release.

use super::{Question, Report};
use crate::status::Level;

/// The most rows that one question asks for. Each row has the text of a cause, and the report must
/// fit into a message.
const MAX_ROWS: usize = 256;

/// Returns the report of a node, with a row for each flaw if the question asks for flaws.
/// `ask_node` sends one question to that node. Returns None unless the node answers each of them.
pub(super) async fn ask<F: Future<Output = Option<Report>>>(
    question: &Question,
    ask_node: impl Fn(Question) -> F,
) -> Option<Report> {
    let mut report = ask_node(question.clone()).await?;
    if report.lists_flaws || !question.lists_flaws {
        return Some(report);
    }

    // Release 0.3.0 describes only the groups that a question names.
    for groups in report.unhealthy.chunks(MAX_ROWS) {
        let question = Question { groups: groups.to_vec(), ..Question::default() };
        let mut rows = ask_node(question).await?.rows;
        report.rows.append(&mut rows);
    }

    // That release does not set `is_unready`, so the field is derived from the rest of the row.
    for row in report.rows.values_mut().filter(|row| !row.has_failed) {
        row.is_unready = row.voters.is_empty() || row.level() == Level::Unavailable;
    }
    Some(report)
}

#[cfg(test)]
mod tests {
    use super::super::Row;
    use super::*;

    #[tokio::test]
    async fn r49_a_node_of_release_0_3_is_asked_for_its_unhealthy_replicas() {
        let row = |group| match group {
            1 => Row { has_failed: true, ..Row::default() },
            2 => Row::default(),
            3 => Row { voters: vec![1], level: Level::Unavailable as u32, ..Row::default() },
            _ => Row { voters: vec![1], level: Level::AtRisk as u32, ..Row::default() },
        };
        let released = |question: Question| async move {
            let rows = question.groups.into_iter().map(|group| (group, row(group))).collect();
            Some(Report { unhealthy: (1..300).rev().collect(), rows, ..Report::default() })
        };
        let question = Question { lists_flaws: true, ..Question::default() };
        let mut rows = ask(&question, released).await.unwrap_or_default().rows;
        rows.retain(|_, row| row.has_flaw());
        assert_eq!(Vec::from_iter(rows.into_keys()), [1, 2, 3]);

        let stops = |question: Question| async move {
            question.lists_flaws.then(|| Report { unhealthy: vec![1], ..Report::default() })
        };
        assert!(ask(&question, stops).await.is_none());
    }
}
