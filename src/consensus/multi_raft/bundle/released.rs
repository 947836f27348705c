//! Bundles, byte for byte.

use super::*;
use crate::base::protocol::released::{BIG, assert_bytes};
use crate::transport::recorder::{append, heartbeat};

/// The one bundle that holds these items and this pulse, after a check that a receiver finds them.
fn bundle(all: Vec<Item>, beat: Option<Beat>) -> Message {
    let all: Vec<_> = (300..).zip(all).collect();
    let (mut bundles, mut out) = (Bundles::new(1, 7), Vec::new());
    all.iter().for_each(|(group, item)| bundles.push(2, *group, item.clone()));
    beat.into_iter().for_each(|beat| bundles.pulse(2, beat));
    bundles.take(&mut out);
    let [bundle] = <[Message; 1]>::try_from(out).expect("one lane");
    assert!(items(&bundle).eq(all));
    assert_eq!(header(&bundle), (7, beat));
    bundle
}

#[test]
fn items_have_the_released_bytes() {
    use Signal::*;
    let at = Position { index: BIG, term: 4 };
    let signals = [Offer(at), Accept(at), Wake, Started, Absent, Noted].map(Item::Signal);
    let control = [&signals[..], &[Item::Raft(heartbeat(1, 2, 5))]].concat();
    let released = "\
        22550801100218012007724bac02020700000004808080808020ad02030700000004808080808020ae020400\
        000000af020500000000b0020600000000b1020700000000b202000c000000120a08081002180120014005";
    assert_bytes(&bundle(control, None).encode(), released);
    let bulk = vec![
        Item::Raft(append(1, 2, 5, 3)),
        Item::Rpc(Rpc::Call { id: BIG, body: "call".into() }),
        Item::Rpc(Rpc::Return { id: 1, body: "return".into() }),
    ];
    let released = "\
        224308021002180120077239ac0200130000001211080310021801200130053a052203070707ad02080a0000\
        0080808080802063616c6cae0209070000000172657475726e";
    assert_bytes(&bundle(bulk, None).encode(), released);
}

/// A receiver refuses as many entries in the usual form.
#[test]
fn a_message_with_many_entries_has_the_released_form() {
    let mut long = append(1, 2, 1, 0);
    long.inner.entries = vec![long.inner.entries[0].clone(); 20_000].into();
    let released = "ac02014e9c000022cab802080310021801200130013a003a003a003a";
    assert_bytes(&bundle(vec![Item::Raft(long)], None).inner.context[..28], released);
}

#[test]
fn pulses_have_the_released_bytes() {
    let pulse = |readiness| {
        bundle(Vec::new(), Some(Beat { clock: BIG, pace: 3, readiness, silent: 0 })).encode()
    };
    let all = [Readiness::Ready, Readiness::Stopping, Readiness::Full].map(pulse);
    let released = "\
        2211080110021801200730808080808020400322130801100218012007280130808080808020400322130801\
        1002180120072802308080808080204003";
    assert_bytes(&all.concat(), released);
}
