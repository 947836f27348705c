//! Asks one node of any release for its replicas that are not sound (R49).

use super::{Question, Report};
use crate::status::Level;

/// How many rows one question asks for. Each has a cause, and the report must fit into a message.
const ROWS: usize = 256;

/// The report of a node, with a row for each flaw if the question asks for that.
/// None unless it answers every question.
pub(super) async fn ask<F: Future<Output = Option<Report>>>(
    question: &Question,
    node: impl Fn(Question) -> F,
) -> Option<Report> {
    let mut report = node(question.clone()).await?;
    if report.lists_flaws || !question.lists_flaws {
        return Some(report);
    }
    // Release 0.3.0 describes only the groups that a question names, and lacks `is_unready`.
    for groups in report.unhealthy.chunks(ROWS) {
        let question = Question { groups: groups.to_vec(), ..Question::default() };
        report.rows.append(&mut node(question).await?.rows);
    }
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
