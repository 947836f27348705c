//! A status as JSON, as a node writes it, and as raftctl or a program reads it.
#![expect(clippy::unwrap_used, reason = "tests")]

use serde_json::{Value, json};

use super::alarm::Kind;
use super::*;

fn leader_with_an_alarm() -> Status {
    let voter = |id| MemberStatus {
        id,
        incarnation: "1".to_owned(),
        role: VotingRole::Voter,
        voter: true,
        reachable: Some(true),
        acknowledges: Some(true),
        ..MemberStatus::default()
    };
    let members = (1..=5).map(voter).collect();
    let mut status = Status { id: 1, role: Role::Leader, members, ..Status::default() };

    let alarm = Alarm { kind: Kind::ClockSkew, node: 3, detail: "2 s ahead".to_owned() };
    let uncompared = Some(Uncompared::NoDigest);
    let caveats = Caveats { spare: Some(1), uncompared, restorable_until_ms: Some(7) };
    status.describe(vec![alarm], caveats);
    status
}

fn written(status: &Status) -> Value {
    serde_json::from_str(&crate::admin::overview::json(status)).unwrap()
}

#[test]
fn a_status_keeps_its_health_through_json() {
    let status = leader_with_an_alarm();
    let health = serde_json::from_value::<Status>(written(&status)).unwrap().health();
    assert_eq!(health, status.health());
    assert_eq!((health.level, health.spare), (Level::Degraded, Some(1)));
    assert_eq!(health.restorable_until_ms, Some(7));
}

#[test]
fn unknown_alarms_and_caveats_are_left_out() {
    let status = leader_with_an_alarm();
    let mut later = written(&status);
    let unknown = json!({"code": "later", "node": 1, "detail": ""});
    later["alarms"].as_array_mut().unwrap().push(unknown);
    later["caveats"]["uncompared"] = json!("later");

    let read: Status = serde_json::from_value(later).unwrap();
    assert_eq!(read.alarms, status.alarms);
    assert_eq!(read.caveats, Caveats { uncompared: None, ..status.caveats });
}

#[test]
fn json_without_alarms_and_caveats_is_read() {
    let status = leader_with_an_alarm();
    let mut bare = written(&status);
    bare.as_object_mut().unwrap().retain(|key, _| key != "alarms" && key != "caveats");

    let read: Status = serde_json::from_value(bare).unwrap();
    assert_eq!(read, Status { alarms: Vec::new(), caveats: Caveats::default(), ..status });
}
