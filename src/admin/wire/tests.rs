use super::{Action as A, Command, OnGroups as G, OnState as S, Selection};

/// The commands for a single Raft.
fn for_one_raft() -> Vec<(Command, &'static str)> {
    let within = |action| Command::Within(30, action);
    vec![
        (Command::View, "view"),
        (Command::Trouble, "trouble"),
        (Command::Overview, "overview"),
        (Command::Piece(u64::MAX), "piece 18446744073709551615"),
        (Command::Upload(7, "a b\nc".into()), "upload 7\na b\nc"),
        (Command::Upload(7, "".into()), "upload 7\n"),
        (within(A::AddVoter(4, "d:1".into())), "within 30 add-voter 4 d:1"),
        (within(A::AddLearner(4, "d:1".into())), "within 30 add-learner 4 d:1"),
        (within(A::Remove(4)), "within 30 remove 4"),
        (within(A::Replace(3, 4)), "within 30 replace 3 4"),
        (within(A::Promote(4)), "within 30 promote 4"),
        (within(A::Demote(4)), "within 30 demote 4"),
        (within(A::Transfer(None)), "within 30 transfer"),
        (within(A::Transfer(Some(4))), "within 30 transfer 4"),
        (within(A::Address(4, "d:1".into())), "within 30 address 4 d:1"),
        (within(A::Prefer(4, 9)), "within 30 prefer 4 9"),
        (within(A::Restore(false)), "within 30 restore"),
        (within(A::Restore(true)), "within 30 restore foreign"),
        (within(A::State(S::Compare)), "within 30 compare"),
        (within(A::State(S::Resync(3, None))), "within 30 resync 3"),
        (within(A::State(S::Resync(3, Some(2)))), "within 30 resync 3 2"),
        (within(A::State(S::Snapshot)), "within 30 snapshot"),
        (within(A::State(S::AcceptReplay)), "within 30 accept-replay"),
        (within(A::State(S::ResetTime)), "within 30 reset-time"),
        (within(A::State(S::Backup(false))), "within 30 backup"),
    ]
}

/// The commands for many groups.
fn for_groups() -> Vec<(Command, &'static str)> {
    let name = || "k/a b".into();
    let all = [
        (G::Summary, "groups 1 summary\n"),
        (G::List(Selection::All, 5, "".into()), "groups 1 list all 5\n"),
        (G::List(Selection::Unhealthy, 5, name()), "groups 1 list unhealthy 5\nk/a b"),
        (G::List(Selection::Moving, 5, name()), "groups 1 list moving 5\nk/a b"),
        (G::List(Selection::Busiest, 5, name()), "groups 1 list busiest 5\nk/a b"),
        (G::Group(name()), "groups 1 group\nk/a b"),
        (G::Plan, "groups 1 plan\n"),
        (G::Newer, "groups 1 newer\n"),
        (G::LongestLog(8), "groups 1 longest-log 8\n"),
        (G::CatchUp, "groups 1 catch-up\n"),
        (G::IsDeleted(8), "groups 1 is-deleted 8\n"),
        (G::Left(4), "groups 1 left 4\n"),
        (G::Piece(7), "groups 1 piece 7"),
        (G::Upload(7, "a b\nc".into()), "groups 1 upload 7\na b\nc"),
        (G::Upload(7, "".into()), "groups 1 upload 7\n"),
        (G::Survivor(name()), "groups 1 survivor\nk/a b"),
        (G::Recover(name()), "groups 1 recover\nk/a b"),
        (G::Drain(4), "groups 1 drain 4\n"),
        (G::Undrain(4), "groups 1 undrain 4\n"),
        (G::ForceRemove(4), "groups 1 force-remove 4\n"),
        (G::Replicas(5, "k".into()), "groups 1 replicas 5\nk"),
        (G::Move(3, 4, name()), "groups 1 move 3 4\nk/a b"),
        (G::Prefer(4, name()), "groups 1 prefer 4\nk/a b"),
        (G::Unpin(name()), "groups 1 unpin\nk/a b"),
        (G::Delete(name()), "groups 1 delete\nk/a b"),
        (G::Backup(8, false), "groups 1 backup 8\n"),
        (G::Backup(8, true), "groups 1 backup 8 stale\n"),
        (G::CommitLog(8), "groups 1 commit-log 8\n"),
        (G::Restore(name()), "groups 1 restore\nk/a b"),
        (G::Retry(vec![], name()), "groups 1 retry\nk/a b"),
        (G::Retry(vec![5, 6], name()), "groups 1 retry 5 6\nk/a b"),
        (G::State(S::Compare, name()), "groups 1 compare\nk/a b"),
        (G::State(S::Snapshot, name()), "groups 1 snapshot\nk/a b"),
        (G::State(S::ResetTime, name()), "groups 1 reset-time\nk/a b"),
        (G::State(S::Resync(3, Some(2)), name()), "groups 1 resync 3 2\nk/a b"),
    ];
    all.into_iter().map(|(command, text)| (Command::Groups(1, command), text)).collect()
}

#[test]
fn every_command_has_its_released_text() {
    for (command, text) in [for_one_raft(), for_groups()].concat() {
        assert_eq!(command.encode(), text);
        assert_eq!(Command::parse(text.as_bytes()), Some(command));
    }
}

#[test]
fn a_command_with_too_few_or_too_many_parts_is_not_understood() {
    let long = format!("within 1 address 1 {}", "a".repeat(5000));
    for text in [
        "",
        "view 1",
        "upload 7",
        "within 1",
        "within 1 remove",
        "within 1 remove x",
        "within 1 resync 3 2 1",
        "within 1 resync 3\nk/a",
        "within 1 restore stale",
        "groups 1 list some 5",
        "groups 1 drain 4\nk/a",
        &long,
    ] {
        assert_eq!(Command::parse(text.as_bytes()), None, "{text:?}");
    }
}
