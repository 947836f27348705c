//! The messages of a comparison, byte for byte.

use super::*;
use crate::base::internal::{Answer, ChangedReplay, Origin, Question, Range, RoundId, Verdict};
use crate::base::protocol::released::{BIG, assert_bytes, assert_messages};

#[test]
fn questions_and_answers_have_the_released_bytes() {
    let (round, verdict) = (
        Some(RoundId { term: 1, number: 2, index: BIG, ..RoundId::default() }),
        Some(Verdict::default()),
    );
    let range = |after| Some(Range { after, through: BIG, sums: vec![3] });
    let question = Question { round, range: range(1), entry: BIG, verdict: verdict.clone() };
    let released = "\
        2b0a0b080110021880808080802012130801108080808080201a080300000000000000188080808080202200";
    assert_messages(&[question], released);
    let origin =
        Origin { program: 1, release: 2, run: 3, replaced_at: BIG, source: 5, ..Origin::default() };
    let result = Some(Hashed { digest: 1, reason: 2, is_partial: false });
    let (range, entry) = (range(2), range(3));
    let answer = Answer { origin, range, entry, round, result, verdict, ..Answer::default() };
    let released = "\
        650a1d090100000000000000100219030000000000000020808080808020280512130802108080808080201a\
        0803000000000000001a130803108080808080201a080300000000000000220b08011002188080808080202a\
        0b09010000000000000010023200";
    assert_messages(&[answer], released);
}

#[test]
fn a_comparison_has_the_released_bytes() {
    use LeftOut::*;
    let reasons = [Unreachable, OlderRelease, OtherProgram, NoDigest, Missed, Failed, TooSlow];
    let (groups, left_out) = (vec![vec![1, 2], vec![BIG]], (11..).zip(reasons).collect());
    let comparison = Comparison { index: BIG, groups, left_out, ..Comparison::default() };
    let bytes = encode(comparison.clone());
    let released = "\
        0880808080802012040a02010212080a068080808080201a070b0c0d0e0f1011220701020304050607";
    assert_bytes(&bytes, released);
    assert_eq!(decode(&bytes), Some(comparison));
}

#[test]
fn changed_replays_have_the_released_bytes() {
    let none = ChangedReplay::default;
    let report = ChangedReplay {
        id: BIG,
        run: 2,
        first: 3,
        last: 4,
        given_by: 5,
        replayed_by: 6,
        replayed: Some(Range::default()),
        abstainers: vec![BIG],
        build: 11,
        ..none()
    };
    let all = [
        report,
        ChangedReplay { is_cleared: true, ..none() },
        ChangedReplay { is_same_build: true, ..none() },
        ChangedReplay { is_settled: true, ..none() },
    ];
    let released = "\
        270880808080802011020000000000000018032004280530063a0052068080808080205d0b00000002400102\
        4801026001";
    assert_messages(&all, released);
    let answer =
        Answer { abstentions: vec![BIG], has_opposed_replica: Some(false), ..Answer::default() };
    assert_messages(&[answer], "0e0a00620800000000000100006800");
    let verdict = Verdict { opposed_nodes: vec![BIG], ..Verdict::default() };
    assert_messages(&[verdict], "087a06808080808020");
}

#[test]
fn a_reply_format_has_the_released_bytes() {
    let origin = |format| Origin { reply_format: Some(format), ..Origin::default() };
    assert_messages(&[origin(0), origin(3)], "023000023003");
}
