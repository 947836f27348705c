//! The program that is deployed: it sells seats, in memory, in SQLite or in redb.
//!
//! One executable holds all releases, and [`BUILD`] selects the code that a process has.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::SystemTime;

use ::redb::{TypeName, Value};
use raftline::redb::{self, AnyTable, ReadableTable, TableDefinition};
use raftline::{Context, Index, Queries, Result, StateMachine, sqlite};
use serde::{Deserialize, Serialize};

/// The seats of a row have consecutive numbers. The changed rule keeps one of them free.
pub(super) const ROW: u32 = 3;
const SALES: TableDefinition<u32, Sale> = TableDefinition::new("sales");
const CREATE: &str = "CREATE TABLE sales(seat INTEGER PRIMARY KEY, sold_at INTEGER NOT NULL)";
const ADD_PRICE: &str = "ALTER TABLE sales ADD COLUMN price INTEGER";

pub(super) static BUILD: OnceLock<Build> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
pub(crate) struct Build {
    pub(crate) release: Release,
    pub(crate) forgets_if: bool,
}

/// Each release includes the changes of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
#[value(rename_all = "verbatim")]
pub(crate) enum Release {
    First,
    Rebuild,
    RewordedReply,
    NewField,
    ChangedRule,
    /// Keeps the changed rule for the entries of its version, and has the old rule after them.
    UndoneRule,
    NewCommand,
}

impl Release {
    pub(super) fn version(self) -> u32 {
        match self {
            Self::First | Self::Rebuild => 1,
            Self::RewordedReply => 2,
            Self::NewField => 3,
            Self::ChangedRule => 4,
            Self::UndoneRule => 5,
            Self::NewCommand => 6,
        }
    }

    fn is_built_in(self) -> bool {
        BUILD.get().is_some_and(|build| build.release >= self)
    }

    fn is_agreed(self, context: &Context) -> bool {
        self.is_built_in() && context.program_version() >= self.version()
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Command {
    Buy(u32),
    Refund(u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Sale {
    sold_at: Index,
    #[serde(default, skip_serializing_if = "is_unknown")]
    pub(super) price: Option<u32>,
}

fn is_unknown<T>(_: &T) -> bool {
    !Release::NewField.is_built_in()
}

pub(super) type Sales = BTreeMap<u32, Sale>;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Outcome {
    Sold(Sale),
    Taken,
    TooMany,
    Refunded,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Receipt {
    pub(super) outcome: Outcome,
    pub(super) version: u32,
    pub(super) time: SystemTime,
    text: String,
}

impl Command {
    pub(super) fn seat(self) -> u32 {
        let (Self::Buy(seat) | Self::Refund(seat)) = self;
        seat
    }

    fn row(self) -> Range<u32> {
        let first = self.seat() / ROW * ROW;
        first..first + ROW
    }

    fn needs(self) -> u32 {
        match self {
            Self::Buy(_) => 0,
            Self::Refund(_) => Release::NewCommand.version(),
        }
    }

    /// The rules of all three states. `row` has the sales in the row of this seat.
    fn decide(self, row: &Sales, has_price: bool, context: &Context) -> Receipt {
        let has_limit = match BUILD.get().is_some_and(|build| build.forgets_if) {
            true => Release::ChangedRule.is_built_in(),
            false if Release::UndoneRule.is_built_in() => {
                context.program_version() == Release::ChangedRule.version()
            }
            false => Release::ChangedRule.is_agreed(context),
        };
        let outcome = match self {
            Self::Buy(seat) if row.contains_key(&seat) => Outcome::Taken,
            Self::Buy(_) if has_limit && row.len() + 1 >= ROW as usize => Outcome::TooMany,
            Self::Buy(seat) => {
                let price = has_price.then_some(10 + seat % ROW);
                Outcome::Sold(Sale { sold_at: context.index, price })
            }
            Self::Refund(_) => {
                assert!(Release::NewCommand.is_built_in(), "this release cannot decode a refund");
                Outcome::Refunded
            }
        };
        let text = match outcome {
            Outcome::Taken if Release::RewordedReply.is_built_in() => "this seat is already sold",
            Outcome::Taken => "taken",
            Outcome::Sold(_) | Outcome::TooMany | Outcome::Refunded => "",
        };
        Receipt {
            outcome,
            version: context.program_version(),
            time: context.time,
            text: text.into(),
        }
    }
}

impl Outcome {
    pub(super) fn apply(self, seat: u32, sales: &mut Sales) {
        match self {
            Self::Sold(sale) => sales.insert(seat, sale),
            Self::Refunded => sales.remove(&seat),
            Self::Taken | Self::TooMany => None,
        };
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct InMemory {
    sales: Sales,
}

impl StateMachine for InMemory {
    type Command = Command;
    type Reply = Receipt;

    fn apply(&mut self, command: Command, context: &Context) -> Receipt {
        let row = self.sales.range(command.row()).map(|(seat, sale)| (*seat, *sale)).collect();
        let receipt = command.decide(&row, Release::NewField.is_agreed(context), context);
        receipt.outcome.apply(command.seat(), &mut self.sales);
        receipt
    }

    fn needs(command: &Command) -> u32 {
        command.needs()
    }
}

impl Queries for InMemory {
    type Query = ();
    type Answer = Sales;

    fn query(&self, (): ()) -> Sales {
        self.sales.clone()
    }
}

/// The new field is a column, so the releases with it have a second migration.
pub(super) struct InSqlite<const KNOWS_PRICE: bool>;

fn has_price(tx: &sqlite::Transaction) -> bool {
    tx.schema_version() >= Release::NewField.version()
}

fn select(tx: &sqlite::Transaction, seats: Range<u32>) -> Result<Sales> {
    let price = if has_price(tx) { "price" } else { "NULL" };
    let sql = format!("SELECT seat, sold_at, {price} FROM sales WHERE seat >= ? AND seat < ?");
    let mut select = tx.prepare(&sql)?;
    let sales = select.query_map([seats.start, seats.end], |row| {
        Ok((row.get(0)?, Sale { sold_at: row.get::<_, u32>(1)?.into(), price: row.get(2)? }))
    })?;
    sales.map(|sale| Ok(sale?)).collect()
}

impl<const KNOWS_PRICE: bool> sqlite::StateMachine for InSqlite<KNOWS_PRICE> {
    type Command = Command;
    type Reply = Receipt;
    const MIGRATIONS: &'static [(u32, &'static str)] = match KNOWS_PRICE {
        true => &[(1, CREATE), (3, ADD_PRICE)],
        false => &[(1, CREATE)],
    };

    fn apply(
        &self,
        tx: &sqlite::Transaction,
        command: Command,
        context: &Context,
    ) -> Result<Receipt> {
        let receipt = command.decide(&select(tx, command.row())?, has_price(tx), context);
        let seat = command.seat();
        match receipt.outcome {
            Outcome::Sold(Sale { sold_at, price: None }) => {
                tx.execute("INSERT INTO sales VALUES(?, ?)", (seat, sold_at as i64))?
            }
            Outcome::Sold(Sale { sold_at, price }) => {
                tx.execute("INSERT INTO sales VALUES(?, ?, ?)", (seat, sold_at as i64, price))?
            }
            Outcome::Refunded => tx.execute("DELETE FROM sales WHERE seat = ?", [seat])?,
            Outcome::Taken | Outcome::TooMany => 0,
        };
        Ok(receipt)
    }

    fn needs(command: &Command) -> u32 {
        command.needs()
    }
}

impl<const KNOWS_PRICE: bool> sqlite::Queries for InSqlite<KNOWS_PRICE> {
    type Query = ();
    type Answer = Sales;

    fn query(&self, tx: &sqlite::Transaction, (): ()) -> Result<Sales> {
        select(tx, 0..u32::MAX)
    }
}

pub(super) struct InRedb;

/// A release with the new field encodes it even if it is `None`. So during that rollout, old and new
/// nodes have different digests of equal rows.
impl Value for Sale {
    type SelfType<'a> = Self;
    type AsBytes<'a> = Vec<u8>;

    fn fixed_width() -> Option<usize> {
        None
    }

    fn from_bytes<'a>(bytes: &'a [u8]) -> Self
    where
        Self: 'a,
    {
        serde_json::from_slice(bytes).expect("every release decodes every sale")
    }

    fn as_bytes<'a, 'b: 'a>(sale: &'a Self) -> Vec<u8> {
        serde_json::to_vec(sale).expect("a sale has only numbers")
    }

    fn type_name() -> TypeName {
        TypeName::new("Sale")
    }
}

fn scan(table: &impl ReadableTable<u32, Sale>, seats: Range<u32>) -> Result<Sales> {
    let mut sales = Sales::new();
    for row in table.range(seats)? {
        let (seat, sale) = row?;
        sales.insert(seat.value(), sale.value());
    }
    Ok(sales)
}

impl redb::StateMachine for InRedb {
    type Command = Command;
    type Reply = Receipt;
    const TABLES: &[&dyn AnyTable] = &[&SALES];

    fn apply(
        &self,
        tx: &redb::Transaction,
        command: Command,
        context: &Context,
    ) -> Result<Receipt> {
        let mut table = tx.open_table(SALES)?;
        let row = scan(&*table, command.row())?;
        let receipt = command.decide(&row, Release::NewField.is_agreed(context), context);
        match receipt.outcome {
            Outcome::Sold(sale) => table.insert(command.seat(), sale)?,
            Outcome::Refunded => table.remove(command.seat())?,
            Outcome::Taken | Outcome::TooMany => None,
        };
        Ok(receipt)
    }

    fn needs(command: &Command) -> u32 {
        command.needs()
    }
}

impl redb::Queries for InRedb {
    type Query = ();
    type Answer = Sales;

    fn query(&self, tx: &redb::ReadTransaction, (): ()) -> Result<Sales> {
        scan(&tx.open_table(SALES)?, 0..u32::MAX)
    }
}
