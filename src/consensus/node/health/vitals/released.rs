//! The health data, byte for byte.

use super::*;
use crate::base::internal::{Answer, Question};
use crate::base::protocol::released::{BIG, assert_messages};

#[test]
fn an_attachment_has_the_released_bytes() {
    let report = Report { clock: BIG, unreached: vec![3, BIG], snapshot: 6, ..Report::default() };
    let with = |report| Attachment { report: Some(report), ..Attachment::default() };
    let all = [
        with(report),
        with(Report { calls_fail: true, ..Report::default() }),
        with(Report { was_uncallable: true, ..Report::default() }),
        with(Report { slow_snapshot: true, ..Report::default() }),
        Attachment { findings: Some(Findings::default()), ..Attachment::default() },
        Attachment { question: Some(Question::default()), ..Attachment::default() },
        Attachment { answer: Some(Answer::default()), ..Attachment::default() },
    ];
    let released = "\
        140a12088080808080201a07038080808080203006040a021001040a022001040a022801021200021a000422\
        020a00";
    assert_messages(&all, released);
}

#[test]
fn health_has_the_released_codes() {
    let levels = [Level::Healthy, Level::Degraded, Level::AtRisk, Level::Unavailable];
    assert_eq!((levels.map(encode_level), DISK_LOW), ([1, 2, 3, 4], 4));
}
