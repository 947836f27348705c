//! Writes to the databases, in lists of commands. The floor commits each list as one transaction.

use peers::Result;

use super::cell::Cell;
use super::expect_count;
use super::meter::{Cost, Meter};
use super::nodes::{self, all_applied};
use super::plain::Plain;
use super::records::{Keys, NOTE_BYTES, Record, Sort};

/// How the rows are divided.
pub struct Shape {
    replicas: u64,
    lists: u64,
    commands_per_list: u64,
    rows_per_command: u64,
    note_bytes: u64,
}

/// Three replicas, and commands with one row of this many bytes.
pub fn by_bytes(note_bytes: u64) -> Shape {
    let commands_per_list = (1_000_000 / note_bytes).clamp(1, 100);
    let lists = (20_000_000 / (commands_per_list * note_bytes)).clamp(1, 100);
    Shape { replicas: 3, lists, commands_per_list, rows_per_command: 1, note_bytes }
}

/// One replica, and commands with this many small rows.
pub fn by_rows(rows_per_command: u64) -> Shape {
    let commands_per_list = 2000 / rows_per_command;
    Shape { replicas: 1, lists: 20, commands_per_list, rows_per_command, note_bytes: NOTE_BYTES }
}

impl Shape {
    fn rows(&self) -> u64 {
        self.lists * self.commands_per_list * self.rows_per_command
    }

    fn list(&self, number: u64) -> Vec<Vec<Record>> {
        let ids = |command| command * self.rows_per_command..(command + 1) * self.rows_per_command;
        let record = |id| Record::new(id, Keys::Random, self.note_bytes);
        let commands = number * self.commands_per_list..(number + 1) * self.commands_per_list;
        commands.map(|command| ids(command).map(record).collect()).collect()
    }
}

/// The cost of one row.
pub async fn replicated<S: Sort>(cell: &Cell, shape: fn(u64) -> Shape) -> Result<Cost> {
    let shape = shape(cell.size);
    let nodes = nodes::cluster(cell, shape.replicas, S::open).await?;
    nodes[0].handle.propose(Vec::new()).await?;

    let meter = Meter::start();
    for number in 0..shape.lists {
        all_applied(nodes[0].handle.propose_many(shape.list(number)).await)?;
    }
    for node in &nodes {
        node.handle.query(0..0).await?;
    }
    let cost = meter.stop();

    for node in &nodes {
        let bytes = node.handle.query(0..shape.rows()).await?;
        expect_count("bytes of notes", bytes, shape.rows() * shape.note_bytes)?;
    }
    Ok(cost.per(shape.rows()))
}

/// The cost of one row in as many plain databases as there are replicas.
pub async fn plain<P: Plain>(cell: &Cell, shape: fn(u64) -> Shape) -> Result<Cost> {
    let shape = shape(cell.size);
    let open = |number: u64| P::with_table(&cell.dir.join(number.to_string()));
    let mut databases = (0..shape.replicas).map(open).collect::<Result<Vec<_>>>()?;

    let meter = Meter::start();
    for number in 0..shape.lists {
        for db in &mut databases {
            db.insert_all(shape.list(number).into_iter().flatten())?;
        }
    }
    let cost = meter.stop();

    for db in &databases {
        expect_count("rows", db.rows()?, shape.rows())?;
    }
    Ok(cost.per(shape.rows()))
}
