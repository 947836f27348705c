//! The digests of a Store that works with bytes, which all members must compute alike.

use super::*;
use crate::base::protocol::released::assert_bytes;
use crate::store::Context;

/// The id tells whose digests are comparable, also in stored stretches and archives.
#[test]
fn a_program_has_the_released_id() {
    struct Comparable;
    #[async_trait::async_trait]
    impl Store for Comparable {
        async fn query(&self, _: &[u8]) -> Result<Vec<u8>> {
            Ok(Vec::new())
        }

        fn replies_are_comparable(&self) -> bool {
            true
        }
    }
    assert_bytes(&program(7, &Comparable).id.to_be_bytes(), "9a1ea64956e9eb99");
}

#[test]
fn replies_have_the_released_digests() {
    let batch = [4, 4, 4, 5].map(|index| Command::new(b"", Context::at(index, 1, 0)));
    let long = b"more than sixteen and eight bytes, with a rest".to_vec();
    let replies = [Ok(long), Err(Error::rejected("no")), Ok(Vec::new()), Ok(vec![1])];
    let mut digests = ReplyDigests::default();
    digests.add_bytes(&batch, &replies);
    let [(4, first), (5, second)] = *digests.entries() else { panic!("{digests:?}") };
    let all = [first, second, first.plus(second)].map(|digest| digest.to_bits().to_be_bytes());
    assert_bytes(all.as_flattened(), "63d7a96c4f045ce52c0b38525d32565b8fe2e1beac36b340");
}
