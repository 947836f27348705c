//! The digests of a `Machine`.

use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use super::*;
use crate::state::typed::Machine;
use crate::store::digest::{Internals, ReplyDigests};
use crate::store::{Command, Context, Store};

/// A queue that has a view if `VIEW` is true. Its reply to 0 cannot be encoded in protocol 4.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Queue<const VIEW: bool> {
    items: Vec<u32>,
    seen: HashSet<u32>,
    #[serde(skip)]
    copies: Arc<()>,
}

impl<const VIEW: bool> StateMachine for Queue<VIEW> {
    type Command = u32;
    type Reply = Option<Option<Vec<u32>>>;

    fn apply(&mut self, item: u32, _: &Context) -> Self::Reply {
        self.items.push(item);
        self.seen.insert(item);
        Some((item != 0).then(|| list(&self.seen)))
    }

    fn view(&self) -> Option<Self> {
        VIEW.then(|| self.clone())
    }
}

async fn apply<const VIEW: bool>(store: &mut Machine<Queue<VIEW>>, items: &[u8]) {
    let context = |item: &u8| Context {
        protocol: 4,
        ..Context::new(u64::from(*item) + 1, SystemTime::UNIX_EPOCH)
    };
    let command = |item| Command::new(std::slice::from_ref(item), context(item));
    store.apply_commands(&items.iter().map(command).collect::<Vec<_>>()).await;
}

async fn digest(store: &impl Store) -> u64 {
    store.digest().await.unwrap().unwrap().compute().unwrap()
}

#[tokio::test]
async fn a_view_and_a_restored_state_have_the_digest_of_the_original() {
    let items: Vec<u8> = (1..50).collect();
    let mut plain = Machine::new(Queue::<false>::default());
    let mut viewed = Machine::new(Queue::<true>::default());
    apply(&mut plain, &items).await;
    apply(&mut viewed, &items).await;
    assert_eq!(plain.reply_digests().entries(), viewed.reply_digests().entries());
    let (view, capture) =
        (viewed.digest().await.unwrap().unwrap(), viewed.capture().await.unwrap());
    assert_eq!(Arc::strong_count(&viewed.read().unwrap().machine.copies), 3);
    apply(&mut viewed, &[50]).await;
    let expected = digest(&plain).await;
    assert_ne!(digest(&viewed).await, expected);
    assert_eq!(view.compute().unwrap(), expected);
    let mut snapshot = Vec::new();
    capture.write_to(&mut snapshot).unwrap();
    viewed.restore(&snapshot).await.unwrap();
    assert_eq!(digest(&viewed).await, expected);
}

#[tokio::test]
async fn a_reply_that_cannot_be_encoded_counts_as_applied() {
    let (mut a, mut b) = (Machine::new(Queue::<false>::default()), ReplyDigests::default());
    apply(&mut a, &[5]).await;
    apply(&mut a, &[0]).await;
    b.add(1, Some(reply(Some(None::<Vec<u32>>))));
    assert_eq!(a.reply_digests().entries(), b.entries());
}

/// A list whose order the default digest cannot judge. It has its own digest if `OWN` is true,
/// which fails for an empty list.
#[derive(Serialize, Deserialize)]
struct Locked<const VIEW: bool, const OWN: bool>(Mutex<Vec<u8>>);

impl<const VIEW: bool, const OWN: bool> StateMachine for Locked<VIEW, OWN> {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): (), _: &Context) {}

    fn view(&self) -> Option<Self> {
        VIEW.then(|| Self(self.0.lock().unwrap().clone().into()))
    }

    fn feed_digest(&self, hasher: &mut StateHasher<'_>) -> Result<(), BoxError> {
        if !OWN {
            return hasher.serialize(self);
        }
        let items = self.0.lock().unwrap();
        if items.is_empty() { Err("no items".into()) } else { hasher.serialize(&*items) }
    }
}

async fn locked<const VIEW: bool, const OWN: bool>(items: &[u8]) -> Result<StateDigest, BoxError> {
    let store = Machine::<_>::new(Locked::<VIEW, OWN>(items.to_vec().into()));
    store.digest().await?.unwrap().compute_paced(StateFormat::Blocks, &|_| Ok(()))
}

#[tokio::test]
async fn a_digest_is_partial_in_place_and_through_a_view() {
    let digest = locked::<false, false>(&[1, 9]).await.unwrap();
    assert!(digest.is_partial);
    assert_eq!(locked::<true, false>(&[9, 1]).await.unwrap(), digest);
}

#[tokio::test]
async fn an_own_digest_is_used_in_place_and_through_a_view() {
    let digest = locked::<false, true>(&[1, 9]).await.unwrap();
    assert!(!digest.is_partial);
    assert_eq!(locked::<true, true>(&[1, 9]).await.unwrap(), digest);
    assert_ne!(locked::<false, true>(&[9, 1]).await.unwrap(), digest);
}

#[tokio::test]
async fn an_own_digest_that_fails_gives_no_digest() {
    assert!(locked::<false, true>(&[]).await.is_err());
    assert!(locked::<true, true>(&[]).await.is_err());
}
