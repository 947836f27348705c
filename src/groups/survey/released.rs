//! The questions about replicas, and their answers, byte for byte.

use super::*;
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn a_question_has_the_released_bytes() {
    let question = Question {
        groups: vec![BIG],
        reads_log: true,
        retries: false,
        skip: vec![4],
        last_group: Some(0),
        ..Question::default()
    };
    let released = "0f0a0680808080802010012201042800021801";
    assert_messages(&[question, Question { retries: true, ..Question::default() }], released);
}

#[test]
fn a_report_has_the_released_bytes() {
    let row = Row {
        replica: BIG,
        has_failed: true,
        led_term: 3,
        applied: 4,
        last_index: 5,
        last_term: 6,
        level: Level::AtRisk as u32,
        cause: "c".into(),
        voters: vec![9],
        outgoing: vec![10],
        ..Row::default()
    };
    assert_eq!(row.level(), Level::AtRisk);
    assert_eq!(LEVELS.map(|level| level as u32), [0, 1, 2, 3]);
    let report = Report {
        replicas: 1,
        awake: 2,
        leaders: 3,
        unhealthy: vec![BIG],
        busiest: [(5, BIG)].into(),
        newer: [(6, "k/n".into())].into(),
        rows: [(7, row)].into(),
        ..Report::default()
    };
    let released = "\
        4408011002180322068080808080202a090805108080808080203207080612036b2f6e3a200807121c088080\
        808080201001180320042805300638024201634a010952010a";
    assert_messages(&[report], released);
}
