//! The payloads of entries, as they are stored.

use super::*;
use crate::base::protocol::released::{BIG, assert_bytes};

#[test]
fn commands_have_the_released_bytes_in_each_version() {
    let pack = |protocol: u32| {
        let mut packer = Packer::new(protocol, 0);
        packer.push(b"plain", false);
        for since in [0, BIG].into_iter().take(protocol as usize - 1) {
            packer.push(
                &with_key(b"key", KeyUse { since, name: None }, b"keyed").expect("a valid key"),
                true,
            );
        }
        let run =
            pb::Run { origin: 7, start: 2, token: BIG, settled: 4, first: 5, count: protocol };
        let data =
            packer.finish(&pb::Notes { runs: vec![run], time: BIG, program: 3, keyed: true });
        assert!(matches!(open(&data), Ok(Envelope::Commands(..))), "{protocol}");
        data
    };
    let first = open(&Bytes::from_static(b"\x01\x01\x05\0\0\0plain"));
    assert!(matches!(first, Ok(Envelope::Commands(body, _)) if commands(&body).eq([b"plain"])));
    let released = "\
        02011700000005000000706c61696e0a00008003006b65796b657965640a1108071002188080808080202004\
        280530021080808080802018032001";
    assert_bytes(&pack(2), released);
    let released = "\
        03012d00000005000000706c61696e0a00008003006b65796b657965641200008003806b6579000000000001\
        00006b657965640a1108071002188080808080202004280530031080808080802018032001";
    assert_bytes(&pack(3), released);
}

#[test]
fn an_initial_state_has_the_released_bytes() {
    let payload = initial(b"state");
    assert_bytes(&payload, "08087374617465");
    assert_eq!(open(&payload), Ok(Envelope::Initial("state".into())));
}

#[test]
fn the_other_entries_have_the_released_bytes() {
    let backup = BackupId { membership: 1, number: BIG };
    let (payloads, meanings): (Vec<_>, Vec<_>) = [
        (membership(b"change"), Envelope::Membership("change".into())),
        (raise(2), Envelope::Raise(2)),
        (raise(3), Envelope::Raise(3)),
        (replace(backup), Envelope::Replace(backup)),
        (set_time(BIG), Envelope::Time(BIG)),
        (wake(3, BIG), Envelope::Wake(BIG)),
    ]
    .into_iter()
    .unzip();
    let released = "\
        01026368616e6765020300000200030300000300020401000000000000000000000000010000030500000000\
        0001000003060000000000010000";
    assert_bytes(&payloads.concat(), released);
    assert_eq!(payloads.iter().map(open).collect::<Result<Vec<_>, _>>(), Ok(meanings));
}

#[test]
fn a_decision_has_the_released_bytes() {
    let decision = Decision { index: BIG, ballot: 2, refused: Some(3) };
    assert_bytes(&decision.encode(), "050700000000000100000200000003000000");
    assert_eq!(open(&decision.encode()), Ok(Envelope::Decision(decision)));
}
