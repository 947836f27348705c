//! Tokens, cursors and names across groups and deletes (R50).

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use raftline::groups::cluster::Selection;
use raftline::testing::cluster::Cluster;
use raftline::{
    ChangesError, Config, Consistency, Context, Cursor, Error, Group, Groups, Kind, NodeId,
    Queries, StateMachine, Token,
};
use serde::{Deserialize, Serialize};

use crate::support::{assert_err, assert_times_out, config, within_limit};

/// Counts its commands. Each is the version of the program that it needs.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Stamps(u64);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) count: u64,
    pub(super) token: Token,
    pub(crate) version: u32,
    seed: u64,
    group: u64,
}

impl StateMachine for Stamps {
    type Command = u32;
    type Reply = Stamp;

    fn apply(&mut self, _: u32, context: &Context) -> Stamp {
        self.0 += 1;
        Stamp {
            count: self.0,
            token: context.token(),
            version: context.program_version(),
            seed: context.seed(),
            group: context.group(),
        }
    }

    fn needs(version: &u32) -> u32 {
        *version
    }
}

impl Queries for Stamps {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

pub(crate) type Nodes = Cluster<Groups, (Kind<Stamps>, raftline::groups::Cluster)>;

pub(crate) async fn start(count: u64, replicas: usize, config: Config) -> Nodes {
    let mut nodes = Cluster::groups(1, config, move |_, mut node| {
        node.mailbox().keep_changes();
        let handles = (node.typed("k", |_| Stamps(0)), node.cluster());
        (node.replicas(replicas), handles)
    });
    nodes.start(count).await.unwrap();
    nodes
}

pub(crate) fn kind(nodes: &Nodes, id: NodeId) -> Kind<Stamps> {
    nodes.handle(id).unwrap().0
}

pub(super) async fn stamp(group: &Group<Stamps>, key: &str) -> Stamp {
    group.propose_once(key, 0).await.unwrap()
}

/// The nodes with a replica of this group, and one without. It pins the group there.
pub(crate) async fn placement(nodes: &Nodes, group: &str) -> (Vec<NodeId>, NodeId) {
    let cluster = nodes.handle(1).unwrap().1;
    let status = cluster.group(group).await.unwrap();
    cluster.prefer_leader(group, status.preferred).await.unwrap();
    let holders: Vec<_> = status.replicas.iter().map(|replica| replica.node).collect();
    let outside = nodes.running().into_iter().find(|id| !holders.contains(id)).unwrap();
    (holders, outside)
}

#[simulated(multi_thread)]
async fn r50_groups_share_no_token_and_no_seed() {
    let (nodes, mut tokens, mut seeds) =
        (start(1, 1, config()).await, BTreeSet::new(), BTreeSet::new());
    for name in 0..10 {
        let group = kind(&nodes, 1).open(&name.to_string()).await.unwrap();
        let first = stamp(&group, "1").await;
        assert_eq!(first.group, group.id());
        assert!(tokens.insert(first.token) && seeds.insert(first.seed), "{first:?}");
        let change = within_limit(group.changes(1).next()).await.unwrap().unwrap();
        assert_eq!((change.context.token(), change.context.group()), (first.token, group.id()));
    }
}

#[simulated(multi_thread)]
async fn r50_a_name_that_is_opened_again_has_higher_tokens() {
    let mut nodes = start(1, 1, config()).await;
    let mut last = Token::default();
    // Each restart raises the term of the group.
    for restart in 0..3 {
        nodes.stop(1).await.unwrap();
        nodes.restart(1).unwrap();
        last = stamp(&kind(&nodes, 1).open("a").await.unwrap(), &restart.to_string()).await.token;
    }
    kind(&nodes, 1).delete("a").await.unwrap();
    let first = stamp(&kind(&nodes, 1).open("a").await.unwrap(), "1").await;
    assert!(first.count == 1 && first.token > last, "{first:?} follows {last}");
}

#[simulated(multi_thread)]
async fn r50_the_cursor_of_another_group_misses_changes() {
    let nodes = start(1, 1, config()).await;
    let (a, b) =
        (kind(&nodes, 1).open("a").await.unwrap(), kind(&nodes, 1).open("b").await.unwrap());
    stamp(&a, "1").await;
    let cursor = within_limit(a.changes(1).next()).await.unwrap().unwrap().position;
    for key in 0..5 {
        stamp(&b, &key.to_string()).await;
    }
    let next = within_limit(b.changes(cursor).next()).await.unwrap();
    assert!(matches!(next, Err(ChangesError::Missed(_))));
}

#[simulated(multi_thread)]
async fn r50_a_lookup_on_a_node_that_has_missed_the_delete_follows_the_name() {
    let nodes = start(3, 3, config()).await;
    let (current, behind) = (kind(&nodes, 1), kind(&nodes, 3));
    for name in ["again", "gone", "new"] {
        stamp(&behind.open(name).await.unwrap(), "1").await;
    }
    let used = behind.open("again").await.unwrap();
    stamp(&used, "2").await;
    nodes.partition(&[&[1, 2], &[3]]);
    for name in ["again", "gone", "new"] {
        current.delete(name).await.unwrap();
    }
    let again = current.open("again").await.unwrap();
    stamp(&again, "1").await;
    let (live, gone) = (behind.get("again").await.unwrap(), behind.get("gone").await.unwrap());
    let (live, new) = (live.unwrap(), behind.open("new").await.unwrap());
    nodes.heal();

    assert_eq!((live.query(()).await.unwrap(), live.id()), (1, again.id()));
    assert_err!(gone.unwrap().query(()).await, Error::NoSuchGroup { .. });
    assert_err!(used.query(()).await, Error::NoSuchGroup { .. });
    nodes.mailbox(3).unwrap().read_index().await.unwrap();
    assert_eq!(stamp(&new, "2").await.count, 1);
}

#[simulated(multi_thread)]
async fn r50_an_unused_handle_from_before_the_delete_does_not_bring_the_group_back() {
    let nodes = start(1, 1, config()).await;
    kind(&nodes, 1).open("a").await.unwrap();
    let unused = kind(&nodes, 1).open("a").await.unwrap();
    kind(&nodes, 1).delete("a").await.unwrap();
    assert_err!(unused.propose(0).await, Error::NoSuchGroup { .. });
}

#[simulated(multi_thread)]
async fn r50_a_group_is_not_gone_before_its_delete_is_complete() {
    let nodes = start(3, 1, config()).await;
    stamp(&kind(&nodes, 1).open("a").await.unwrap(), "1").await;
    let (holders, outside) = placement(&nodes, "k/a").await;
    let (kind, cluster) = nodes.handle(outside).unwrap();
    let (group, short) = (kind.open("a").await.unwrap(), Duration::from_millis(300));
    stamp(&group, "2").await;
    nodes.partition(&[&holders, &[outside, 6 - outside - holders[0]]]);
    assert_times_out(short, async |t| kind.with_timeout(t).delete("a").await, "being deleted")
        .await;
    assert_times_out(short, async |t| group.with_timeout(t).query(()).await, "being deleted").await;
    assert_eq!(kind.list().await.unwrap(), ["a"]);
    assert!(cluster.groups(Selection::Unhealthy, "", 9).await[0].is_deleting);
    nodes.heal();
    assert_err!(group.query(()).await, Error::NoSuchGroup { .. });
    assert!(kind.list().await.unwrap().is_empty());
}

#[simulated(multi_thread)]
async fn r50_the_cursor_of_a_read_is_valid_only_until_its_group_is_deleted() {
    let nodes = start(1, 1, config()).await;
    let old = kind(&nodes, 1).open("a").await.unwrap();
    stamp(&old, "1").await;
    let (_, index) = old.query_with((), Consistency::Linearizable).await.unwrap();
    let cursors = [old.cursor(index), old.local().unwrap().mailbox().cursor(index)];
    let stored = cursors.map(|cursor| cursor.to_string().parse::<Cursor>().unwrap());
    let second = stamp(&old, "2").await;
    for cursor in stored {
        let next = within_limit(old.changes(cursor).next()).await.unwrap().unwrap();
        assert_eq!(next.context.token(), second.token);
    }

    kind(&nodes, 1).delete("a").await.unwrap();
    let new = kind(&nodes, 1).open("a").await.unwrap();
    while new.propose_indexed(0).await.unwrap().1 <= index {}
    for cursor in stored {
        let next = within_limit(new.changes(cursor).next()).await.unwrap();
        assert!(matches!(next, Err(ChangesError::Missed(_))));
    }
}
