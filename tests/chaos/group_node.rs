//! The routes of a node with many groups. They are those of the kv example, and each key belongs to
//! the group that [`group_of`] names. A group is created by the first call to it.

use std::collections::{BTreeMap, HashMap};

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method};
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Json, Router};
use raftline::groups::{Kind, Stats};
use raftline::{
    Comparison, Context, Error, Groups, Index, NodeId, Queries, Result, Role, StateMachine,
};
use raftline::{Term, VotingRole};
use serde::{Deserialize, Serialize};

use crate::clients::KEYS;
use crate::machine::{Change, Written};
use crate::node::{change_of, read_response, write_response};

/// The name of the group that holds a key: the part before its `-`.
pub(crate) fn group_of(key: &str) -> &str {
    key.split_once('-').map_or(key, |(group, _)| group)
}

/// The groups that the clients call.
pub(crate) fn names() -> impl Iterator<Item = String> {
    (0..KEYS).map(|slot| format!("k{slot}"))
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Pairs {
    values: BTreeMap<String, String>,
    /// The index of the last command, in the log of this group.
    index: Index,
    /// Makes the snapshots of some groups too large for the log, so that they have files.
    ballast: String,
}

impl StateMachine for Pairs {
    type Command = (String, Change);
    type Reply = Written;

    fn apply(&mut self, (key, change): Self::Command, context: &Context) -> Written {
        let (new, written) = change.apply(self.values.remove(&key), context);
        self.values.extend(new.map(|value| (key, value)));
        self.index = context.index;
        written
    }
}

impl Queries for Pairs {
    type Query = String;
    type Answer = (Option<String>, Index);

    fn query(&self, key: String) -> Self::Answer {
        // Clients take 0 for a missing index. No command has the index 1.
        (self.values.get(&key).cloned(), self.index.max(1))
    }
}

/// The answer to `GET /replicas`, which wakes no group.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Replicas {
    pub(crate) running: u64,
    pub(crate) awake: u64,
    pub(crate) groups: BTreeMap<String, Replica>,
}

/// What a replica knows of its group.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Replica {
    pub(crate) term: Term,
    pub(crate) leader: NodeId,
    /// The number of members, if it follows or leads, and all of them vote. Otherwise 0.
    pub(crate) voters: usize,
}

/// Registers the kind of the groups, and returns the routes to them.
pub(crate) fn routes(node: &mut Groups) -> Router {
    let ballast = |name: &str| "b".repeat(if name.ends_with("07") { 40_000 } else { 0 });
    let kind =
        node.typed("pairs", move |name| Pairs { ballast: ballast(name), ..Pairs::default() });
    Router::new()
        .route("/kv/{key}", get(read).put(write).post(write).delete(write))
        .route("/compare/{group}", post(compare))
        .route("/replicas", get(replicas).with_state((kind.clone(), node.stats())))
        .with_state(kind)
}

async fn write(
    State(kind): State<Kind<Pairs>>,
    method: Method,
    Path(key): Path<String>,
    Query(flags): Query<HashMap<String, String>>,
    headers: HeaderMap,
    value: String,
) -> Result<Response> {
    let group = kind.open(group_of(&key)).await?;
    let command = (key, change_of(method, &flags, value));
    Ok(write_response(match headers.get("idempotency-key") {
        Some(once) => group.propose_once(once, command).await?,
        None => group.propose(command).await?,
    }))
}

/// With `?stale`, a node that has a replica answers from that one, once it has caught up.
async fn read(
    State(kind): State<Kind<Pairs>>,
    Path(key): Path<String>,
    Query(flags): Query<HashMap<String, String>>,
) -> Result<Response> {
    let group = kind.open(group_of(&key)).await?;
    Ok(read_response(match group.local() {
        Ok(own) if flags.contains_key("stale") => own.read(|pairs| pairs.query(key)).await?,
        _ => group.query(key).await?,
    }))
}

async fn compare(
    State(kind): State<Kind<Pairs>>,
    Path(name): Path<String>,
) -> Result<Json<Comparison>> {
    let group = kind.get(&name).await?.ok_or(Error::NoSuchGroup { name })?;
    Ok(Json(group.mailbox()?.compare().await?))
}

async fn replicas(State((kind, stats)): State<(Kind<Pairs>, Stats)>) -> Result<Json<Replicas>> {
    let mut groups = BTreeMap::new();
    for name in names() {
        let Some(Ok(mailbox)) = kind.get(&name).await?.map(|group| group.mailbox()) else {
            continue;
        };
        let status = mailbox.watch().borrow().clone();
        let is_settled = matches!(status.role, Role::Leader | Role::Follower)
            && status.members.iter().all(|member| member.role == VotingRole::Voter);
        let voters = if is_settled { status.members.len() } else { 0 };
        groups.insert(name, Replica { term: status.term, leader: status.leader_id, voters });
    }
    Ok(Json(Replicas { running: stats.replicas(), awake: stats.awake(), groups }))
}
