//! The calls of the scenario, and the route by which a node serves them, with or without groups.

use std::ops::Range;
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use raftline::typed::Queryable;
use raftline::{Consistency, Error, Handle, Kind, Outcome, TypedHandle};
use serde::{Deserialize, Serialize};
use support::client::Client;

use super::rows::{Command, Found, value};
use crate::Failure;

/// The timeout of calls that are large or are not retried.
const PATIENCE: Duration = Duration::from_secs(9);
/// The timeout of a command that fills the disk of each replica.
const FILL_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Call {
    Insert(u32),
    Generate(Range<u32>),
    Delete(Range<u32>),
    Read(Range<u32>),
    /// Like the next two, it uses the node's own replica, so it fails if that one has ended.
    ReadStale(Range<u32>),
    /// A linearizable read of all rows.
    List,
    /// Fails unless the replica is healthy.
    Health,
}

/// An error of the library, with its text.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Failed {
    DiskFull(String),
    NotReady(String),
    NotApplied(String),
    MaybeApplied(String),
}

pub(super) type Reply = Result<Found, Failed>;

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        let text = error.to_string();
        match error {
            _ if error.outcome() != Outcome::NotApplied => Self::MaybeApplied(text),
            Error::DiskFull { .. } => Self::DiskFull(text),
            Error::NotReady { .. } => Self::NotReady(text),
            _ => Self::NotApplied(text),
        }
    }
}

/// The table in either database.
pub(crate) trait Table:
    Queryable<Command = Command, Reply = (), Query = Range<u32>, Answer = Found>
{
}

impl<M: Queryable<Command = Command, Reply = (), Query = Range<u32>, Answer = Found>> Table for M {}

impl Call {
    /// Fails if the node does not answer. A node without groups ignores `group`.
    pub(super) async fn send(&self, http: &str, group: usize) -> Result<Reply, Failure> {
        let body = serde_json::to_vec(&(group, self))?;
        let mut client = Client::new(http);
        client.timeout += FILL_TIMEOUT;
        let response = client.request("POST", "/rows", &body).await?;
        Ok(serde_json::from_slice(&response.body)?)
    }

    async fn serve<M: Table>(
        self,
        any: impl TypedHandle<State = M>,
        own: Result<Handle<M>, Error>,
    ) -> Reply {
        let own = own.map(|own| own.with_timeout(PATIENCE));
        let patient = any.with_timeout(PATIENCE);
        match self {
            Self::Insert(id) => any.propose(Command::Insert(id, value(id))).await?,
            Self::Generate(ids) => {
                any.with_timeout(FILL_TIMEOUT).propose(Command::Generate(ids)).await?
            }
            Self::Delete(ids) => patient.propose(Command::Delete(ids)).await?,
            Self::Read(ids) => return Ok(any.query(ids).await?),
            Self::ReadStale(ids) => return Ok(own?.query_with(ids, Consistency::Stale).await?.0),
            Self::List => return Ok(own?.query(0..u32::MAX).await?),
            Self::Health => {
                let health = own?.mailbox().status().await?.health;
                if !health.starts_with("healthy") {
                    return Err(Failed::NotReady(health));
                }
            }
        }
        Ok(Found::new())
    }
}

pub(crate) fn alone<M: Table>(handle: Handle<M>) -> Router {
    route(move |_, call| call.serve(handle.clone(), Ok(handle.clone())))
}

/// The first call to a group creates it.
pub(crate) fn in_groups<M: Table>(kind: Kind<M>) -> Router {
    route(async move |group, call| {
        let group = kind.open(&format!("g{group}")).await?;
        call.serve(group.clone(), group.local()).await
    })
}

fn route<F: Future<Output = Reply> + Send>(
    serve: impl FnOnce(usize, Call) -> F + Clone + Send + Sync + 'static,
) -> Router {
    let handler = move |body: String| async move {
        let (group, call) = serde_json::from_str(&body).map_err(|e| e.to_string())?;
        Ok::<_, String>(Json(serve(group, call).await))
    };
    Router::new().route("/rows", post(handler))
}
