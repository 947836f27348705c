//! The settings of one cell.

use std::time::Duration;

use clap::{ArgAction, CommandFactory, Parser, ValueEnum, value_parser};

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Path {
    Leader,
    Follower,
    Client,
    Group,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum StoreKind {
    Typed,
    Sqlite,
    Bytes,
    Durable,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Arrivals {
    Poisson,
    Closed,
    Burst,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Slow {
    None,
    Leader,
    Follower,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Limit {
    Store,
    Link,
    Disk,
}

#[derive(Clone, Copy, Parser)]
#[command(no_binary_name = true, disable_help_flag = true, override_usage = "overload NAME=VALUES")]
pub(super) struct Cell {
    /// Where the calls go. A group is called through all nodes in turn
    #[arg(long, default_value = "leader")]
    pub(super) path: Path,
    /// The Store. `bytes` awaits, the others block. `client` and `group` need `typed` or `sqlite`
    #[arg(long, default_value = "typed")]
    pub(super) store: StoreKind,
    /// Writes come at random times, from callers that each wait for their reply, or all at once
    #[arg(long, default_value = "poisson")]
    pub(super) arrivals: Arrivals,
    /// The rate of `poisson`, as a multiple of the capacity
    #[arg(long, default_value_t = 2.0, value_parser = amount)]
    pub(super) load: f64,
    /// The share of the timeout that the Store needs for all calls of `closed` or `burst`
    #[arg(long, default_value_t = 0.8, value_parser = amount)]
    pub(super) share: f64,
    /// Reads a second, at random times
    #[arg(long, default_value_t = 20.0, value_parser = amount)]
    pub(super) reads: f64,
    /// Replaces `reads` by a multiple of the capacity for queries. Needs `durable` or `sqlite`
    #[arg(long, default_value_t = 0.0, value_parser = amount)]
    pub(super) query_load: f64,
    /// The reads are stale instead of linearizable
    #[arg(long, default_value_t = false, action = ArgAction::Set)]
    pub(super) stale: bool,
    /// The cost of a command
    #[arg(long, default_value_t = 8.0, value_parser = amount)]
    pub(super) command_ms: f64,
    /// The cost of one command in a hundred, unless it is 0
    #[arg(long, default_value_t = 0.0, value_parser = amount)]
    pub(super) rare_ms: f64,
    /// The further cost of a batch. Needs `bytes` or `durable`
    #[arg(long, default_value_t = 0.0, value_parser = amount)]
    pub(super) batch_ms: f64,
    /// The cost of a query
    #[arg(long, default_value_t = 0.0, value_parser = amount)]
    pub(super) query_ms: f64,
    /// The node whose Store is slower. `path=follower` calls the same follower
    #[arg(long, default_value = "none")]
    pub(super) slow: Slow,
    /// How many times as long that Store takes
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..))]
    pub(super) slow_factor: u32,
    /// What sets the capacity. With `link` or `disk`, the Stores cost nothing
    #[arg(long, default_value = "store")]
    pub(super) limit: Limit,
    /// Megabytes a second of the `link`, which all nodes share, or of each node's `disk`
    #[arg(long, default_value_t = 4.0, value_parser = amount)]
    pub(super) mb_s: f64,
    /// The size of a command with `link` or `disk`
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u32).range(1..))]
    pub(super) command_kb: u32,
    /// The timeout of each call, and `request_timeout`
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u64).range(1..))]
    pub(super) timeout_s: u64,
    /// Attempts of each call, 200 ms apart
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..))]
    pub(super) tries: u32,
    /// Writes use `propose_once`
    #[arg(long, default_value_t = false, action = ArgAction::Set)]
    pub(super) keyed: bool,
    /// Transfers leadership to a follower in the middle of the load
    #[arg(long, default_value_t = false, action = ArgAction::Set)]
    pub(super) transfer: bool,
    /// The duration of the load. Its first half should be long enough for calls to time out
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u64).range(1..))]
    pub(super) seconds: u64,
    /// The longest time for which `poisson` then goes on, at no more than half of the capacity
    #[arg(long, default_value_t = 45, value_parser = value_parser!(u64).range(2..))]
    pub(super) recovery_s: u64,
}

impl Cell {
    /// One command in so many costs `rare_ms`.
    pub(super) const RARE: u64 = 100;

    pub(super) fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout_s)
    }

    /// The size to which commands are padded.
    pub(super) fn command_bytes(&self) -> usize {
        match self.limit {
            Limit::Store => 0,
            Limit::Link | Limit::Disk => self.command_kb as usize * 1000,
        }
    }

    /// How long an ordinary command occupies the Store, the link or a disk.
    pub(super) fn cost_ms(&self) -> f64 {
        let copy_ms = f64::from(self.command_kb) / self.mb_s;
        match self.limit {
            Limit::Store => self.command_ms,
            // The link carries a copy to each follower.
            Limit::Link => 2.0 * copy_ms,
            Limit::Disk => copy_ms,
        }
    }

    /// Whether this cell overloads a link or disks, for which goodput and recovery have goals.
    pub(super) fn has_goals(&self) -> bool {
        self.limit != Limit::Store && self.arrivals == Arrivals::Poisson && self.load > 1.0
    }

    /// The commands a second that all three replicas can keep up with, if they do nothing else.
    pub(super) fn capacity(&self) -> f64 {
        let rare = if self.rare_ms > 0.0 { 1.0 / Self::RARE as f64 } else { 0.0 };
        1e3 / (rare * self.rare_ms + (1.0 - rare) * self.cost_ms())
    }

    fn conflict(&self) -> Option<&'static str> {
        let is_typed = matches!(self.store, StoreKind::Typed | StoreKind::Sqlite);
        let queues_queries = matches!(self.store, StoreKind::Durable | StoreKind::Sqlite);
        let is_throttled = self.limit != Limit::Store;
        let has_costs = self.rare_ms + self.batch_ms + self.query_ms > 0.0;
        if self.command_ms == 0.0 {
            Some("command-ms must be above 0; `flood` measures a Store that costs nothing")
        } else if matches!(self.path, Path::Client | Path::Group) && !is_typed {
            Some("this path needs store=typed or store=sqlite")
        } else if self.batch_ms > 0.0 && is_typed {
            Some("batch-ms needs store=bytes or store=durable: the others do not see batches")
        } else if self.keyed && self.store == StoreKind::Durable {
            Some("store=durable does not remember answers, so it takes no keys")
        } else if self.query_load > 0.0 && (self.query_ms == 0.0 || !queues_queries) {
            Some("query-load needs query-ms, and store=durable or store=sqlite")
        } else if is_throttled && (self.store != StoreKind::Bytes || self.mb_s == 0.0) {
            Some("this limit needs store=bytes, and mb-s above 0")
        } else if is_throttled && (has_costs || self.slow != Slow::None) {
            Some("rare-ms, batch-ms, query-ms and slow need limit=store")
        } else if self.limit == Limit::Link && self.path != Path::Leader {
            Some("limit=link needs path=leader: forwarded commands would lower the capacity")
        } else {
            None
        }
    }
}

fn amount(text: &str) -> Result<f64, &'static str> {
    let number = text.parse().ok().filter(|number| (0.0..=1e6).contains(number));
    number.ok_or("expected a number from 0 to 1000000")
}

pub(super) fn micros(ms: f64) -> u64 {
    (ms * 1e3).round() as u64
}

/// The command line of a [`Cell`] with these `name=value` pairs.
pub(super) fn flags(settings: &[String]) -> impl Iterator<Item = String> {
    settings.iter().map(|setting| format!("--{setting}"))
}

/// Exits with a message unless the settings describe a cell.
pub(super) fn parse(settings: &[String]) -> Cell {
    let cell = Cell::parse_from(flags(settings));
    if let Some(conflict) = cell.conflict() {
        let message = format!("{}: {conflict}", settings.join(" "));
        Cell::command().error(clap::error::ErrorKind::ArgumentConflict, message).exit();
    }
    cell
}

pub(super) fn help() -> String {
    let mut text = "Settings, with their defaults:\n".to_owned();
    for arg in Cell::command().get_arguments() {
        let default = arg.get_default_values()[0].display();
        let setting = format!("{}={default}", arg.get_long().unwrap());
        text += &format!("  {setting:<18}{}\n", arg.get_help().unwrap());
        let values = arg.get_possible_values();
        if values.len() > 2 {
            let names = Vec::from_iter(values.iter().map(|value| value.get_name()));
            text += &format!("  {:<18}[{}]\n", "", names.join(", "));
        }
    }
    text
}
