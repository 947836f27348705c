//! The calls of every handle behind one object-safe trait, so that the cases compile once.

use std::time::Duration;

use futures::stream::{BoxStream, StreamExt, TryStreamExt};
use raftline::groups::Raw;
use raftline::{
    Change, ChangesError, ClientGroup, Consistency, Cursor, Error, Group, Index, Locator, Mailbox,
    Result, TypedHandle, async_trait, typed,
};

use crate::model::{Command, Reply, Typed, decode, encode};

/// The name of the group.
pub(crate) const NAME: &str = "one";

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Seen {
    /// None for a wake.
    pub(crate) command: Option<Command>,
    pub(crate) reply: Reply,
    pub(crate) key: Option<Vec<u8>>,
    pub(crate) position: Cursor,
    pub(crate) version: u32,
}

pub(crate) type Feed = BoxStream<'static, Result<Seen, ChangesError>>;

/// A refusal is `Error::Rejected`, also where the state has it in its reply.
#[async_trait]
pub(crate) trait Calls: Send + Sync {
    fn with_timeout(&self, timeout: Duration) -> Box<dyn Calls>;
    async fn propose(&self, command: Command) -> Result<usize>;
    async fn propose_once(&self, key: &str, command: Command) -> Result<usize>;
    async fn propose_indexed(&self, command: Command) -> Result<(usize, Index)>;
    async fn propose_many(&self, commands: Vec<Command>) -> Vec<Result<usize>>;
    async fn query(&self) -> Result<Vec<u32>>;
    async fn query_with(&self, consistency: Consistency) -> Result<(Vec<u32>, Index)>;
    fn changes(&self, after: Cursor) -> Feed;
}

/// Opens the group through any locator.
pub(crate) async fn locate<L>(locator: &L) -> Result<Box<dyn Calls>>
where
    L: Locator<Handle: TypedHandle<State: Typed>>,
{
    let handle = locator.open(NAME).await?;
    assert!(locator.get(NAME).await?.is_some());
    Ok(Box::new(InTypes(handle)))
}

pub(crate) struct InTypes<H>(pub(crate) H);

fn flatten(reply: Result<Reply>) -> Result<usize> {
    reply?.map_err(Error::Rejected)
}

#[async_trait]
impl<H: TypedHandle<State: Typed>> Calls for InTypes<H> {
    fn with_timeout(&self, timeout: Duration) -> Box<dyn Calls> {
        Box::new(Self(self.0.with_timeout(timeout)))
    }

    async fn propose(&self, command: Command) -> Result<usize> {
        flatten(self.0.propose(command).await)
    }

    async fn propose_once(&self, key: &str, command: Command) -> Result<usize> {
        flatten(self.0.propose_once(key.to_owned(), command).await)
    }

    async fn propose_indexed(&self, command: Command) -> Result<(usize, Index)> {
        let (reply, index) = self.0.propose_indexed(command).await?;
        Ok((flatten(Ok(reply))?, index))
    }

    async fn propose_many(&self, commands: Vec<Command>) -> Vec<Result<usize>> {
        self.0.propose_many(commands).await.into_iter().map(flatten).collect()
    }

    async fn query(&self) -> Result<Vec<u32>> {
        self.0.query(()).await
    }

    async fn query_with(&self, consistency: Consistency) -> Result<(Vec<u32>, Index)> {
        self.0.query_with((), consistency).await
    }

    fn changes(&self, after: Cursor) -> Feed {
        let seen =
            |typed::Change::<H::State> { command, reply, key, position, context, .. }| Seen {
                command,
                reply: reply.and_then(|reply| reply),
                key,
                position,
                version: context.program_version(),
            };
        self.0.changes(after).map_ok(seen).boxed()
    }
}

/// The handles of a `Store`. They share their method names, but no trait.
pub(crate) enum Bytewise {
    Mailbox(Mailbox),
    Group(Group<Raw>),
    Client(ClientGroup<Raw>),
}

macro_rules! each {
    ($bytewise:expr, $handle:ident => $call:expr) => {
        match $bytewise {
            Bytewise::Mailbox($handle) => $call,
            Bytewise::Group($handle) => $call,
            Bytewise::Client($handle) => $call,
        }
    };
}

#[async_trait]
impl Calls for Bytewise {
    fn with_timeout(&self, timeout: Duration) -> Box<dyn Calls> {
        Box::new(match self {
            Self::Mailbox(mailbox) => Self::Mailbox(mailbox.with_timeout(timeout)),
            Self::Group(group) => Self::Group(group.with_timeout(timeout)),
            Self::Client(group) => Self::Client(group.with_timeout(timeout)),
        })
    }

    async fn propose(&self, command: Command) -> Result<usize> {
        Ok(decode(&each!(self, handle => handle.propose(encode(&command)).await?)))
    }

    async fn propose_once(&self, key: &str, command: Command) -> Result<usize> {
        let command = encode(&command);
        Ok(decode(&match self {
            Self::Mailbox(mailbox) => mailbox.propose_once(key, command).await?.data,
            Self::Group(group) => group.propose_once(key, command).await?,
            Self::Client(group) => group.propose_once(key, command).await?,
        }))
    }

    async fn propose_indexed(&self, command: Command) -> Result<(usize, Index)> {
        let answer = each!(self, handle => handle.propose_indexed(encode(&command)).await?);
        Ok((decode(&answer.data), answer.index))
    }

    async fn propose_many(&self, commands: Vec<Command>) -> Vec<Result<usize>> {
        let commands: Vec<_> = commands.iter().map(encode).collect();
        let replies = each!(self, handle => handle.propose_many(commands).await);
        replies.into_iter().map(|reply| Ok(decode(&reply?))).collect()
    }

    async fn query(&self) -> Result<Vec<u32>> {
        Ok(decode(&each!(self, handle => handle.query(vec![0u8]).await?)))
    }

    async fn query_with(&self, consistency: Consistency) -> Result<(Vec<u32>, Index)> {
        let answer = each!(self, handle => handle.query_with(vec![0u8], consistency).await?);
        Ok((decode(&answer.data), answer.index))
    }

    /// A feed of bytes resumes only after a whole entry.
    fn changes(&self, after: Cursor) -> Feed {
        let seen = |Change { command, answer, context, key, .. }| Seen {
            command: Some(decode(&command)),
            reply: answer.map(|reply| decode(&reply)),
            key,
            position: context.index.into(),
            version: context.program_version(),
        };
        each!(self, handle => handle.changes(after.index()).map_ok(seen).err_into().boxed())
    }
}
