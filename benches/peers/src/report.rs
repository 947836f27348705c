//! Formats results: as lines during the run, and as a Markdown table at the end.

use std::fmt::Write as _;

use clap::ValueEnum;
use peers::results::{CeilingRow, Ceilings, Cell, Measured, Op};

use crate::cluster::NODES;
use crate::run::Found;
use crate::variants::Variant;

/// The header above the rows of a variant.
pub const HEAD: &str = "op  clients      ops/s   p50 us   p99 us  p99.9 us   max us  errors  \
                        CPU us/op: leader, others  peak MiB";

/// If a window ends later than this, the machine stalled and the measurement is suspect.
const LATE_MS: u64 = 50;

/// One cell as a line.
pub fn row(cell: &Cell) -> String {
    let m = &cell.measured;
    let joined = |values: &[f64], digits: usize| {
        values.iter().map(|v| format!("{v:.digits$}")).collect::<Vec<_>>().join(" / ")
    };
    let mut line = format!(
        "{} {:>8} {:>10.0} {:>8} {:>8} {:>9} {:>8} {:>7}  {:>25}  {}",
        cell.op,
        cell.clients,
        m.ops_s,
        m.p50_us,
        m.p99_us,
        m.p999_us,
        m.max_us,
        m.errors,
        joined(&m.cpu_us_per_op, 1),
        joined(&m.peak_mib, 0),
    );
    for remark in remarks(&cell.measured, cell.elected) {
        let _ = write!(line, "\n    {remark}");
    }
    line
}

/// Warnings that make the figures of a cell unreliable.
pub fn remarks(m: &Measured, elected: bool) -> Vec<String> {
    let mut remarks = Vec::new();
    if elected {
        remarks.push("ELECTED: leader or term changed meanwhile".to_owned());
    }
    if m.late_ms > LATE_MS {
        remarks.push(format!(
            "LATE: the end was noticed {} ms late; was the machine halted?",
            m.late_ms
        ));
    }
    if m.errors > 0 {
        remarks.push(format!("ERRORS: {}, the first: {}", m.errors, m.first_error));
    }
    remarks
}

/// Prints the version of etcd, or why it is skipped. Returns whether it is installed.
pub fn announce_etcd() -> bool {
    let title = Variant::Etcd.title();
    match &title {
        Ok(title) => println!("beside {title}"),
        Err(why) => println!("SKIPPED: etcd: {why}"),
    }
    title.is_ok()
}

/// Formats p50 and p99 in milliseconds.
pub fn latency(m: &Measured) -> String {
    let ms = |us: u64| {
        let digits = usize::from(us < 10_000) + usize::from(us < 1000);
        format!("{:.digits$}", us as f64 / 1e3)
    };
    format!("{} / {}", ms(m.p50_us), ms(m.p99_us))
}

/// Formats a rate with up to three significant digits.
pub fn rate(ops_s: f64) -> String {
    let digits = |value: f64| usize::from(value < 10.0);
    match ops_s {
        v if v >= 999_500.0 => format!("{:.2} M", v / 1e6),
        v if v >= 1000.0 => format!("{:.*} k", digits(v / 1e3), v / 1e3),
        v => format!("{v:.0}"),
    }
}

fn ratio(of: f64, to: f64) -> String {
    match of / to {
        r if !r.is_finite() => "-".to_owned(),
        r if r >= 9.95 => format!("{r:.0}x"),
        r => format!("{r:.1}x"),
    }
}

impl Found {
    fn cell(&self, variant: Variant, op: Op, clients: usize) -> Option<&Cell> {
        let name = variant.to_string();
        let is = |c: &&Cell| c.variant == name && c.op == op && c.clients == clients;
        self.cells.iter().find(is)
    }

    fn ops_s(&self, variant: Variant, op: Op, clients: usize) -> Option<f64> {
        self.cell(variant, op, clients).map(|cell| cell.measured.ops_s)
    }

    fn ceiling(&self, clients: usize) -> Option<&CeilingRow> {
        self.ceilings.rows.iter().find(|row| row.clients == clients)
    }
}

/// A row of a Markdown table. None if every column is empty.
fn line(
    label: &str,
    clients: &[usize],
    column: impl Fn(usize) -> Option<String>,
) -> Option<String> {
    let columns: Vec<_> = clients.iter().map(|n| column(*n)).collect();
    columns.iter().any(Option::is_some).then(|| {
        let columns: Vec<_> = columns.into_iter().map(|c| c.unwrap_or("-".into())).collect();
        format!("| {label} | {} |", columns.join(" | "))
    })
}

fn heading(clients: &[usize]) -> Vec<String> {
    let numbers: Vec<_> = clients.iter().map(usize::to_string).collect();
    let dashes = vec!["---"; clients.len() + 1].join(" | ");
    vec![format!("| | {} clients |", numbers.join(" | ")), format!("| {dashes} |")]
}

/// The comparisons: our variant, the other variant, the operation and the label.
const PAIRS: [(Variant, Variant, Op, &str); 21] = [
    (Variant::RaftlineTyped, Variant::Ezraft, Op::Put, "our `StateMachine`, durable"),
    (Variant::RaftlineTyped, Variant::EzraftDefault, Op::Put, "our `StateMachine`, *durable*"),
    (Variant::RaftlineTyped, Variant::EzraftMemory, Op::Put, "our `StateMachine`, *durable*"),
    (Variant::RaftlineTyped, Variant::Ezraft, Op::Get, "linearizable reads"),
    (Variant::RaftlineDurable, Variant::Rmqtt, Op::Put, "our log *durable*"),
    (Variant::RaftlineMemory, Variant::Rmqtt, Op::Put, "our log in memory"),
    (Variant::RaftlineMemory, Variant::Openraft, Op::Put, "our log in memory"),
    (Variant::RaftlineMemory, Variant::Omnipaxos, Op::Put, "our log in memory"),
    (Variant::RaftlineMemory, Variant::Sorock, Op::Put, "our log in memory"),
    (Variant::RaftlineShared, Variant::Openraft, Op::Put, "our log in memory, caller's runtime"),
    (Variant::RaftlineShared, Variant::Omnipaxos, Op::Put, "our log in memory, caller's runtime"),
    (Variant::RaftlineMemory, Variant::Openraft, Op::Get, "linearizable reads"),
    (Variant::RaftlineShared, Variant::Openraft, Op::Get, "linearizable reads, caller's runtime"),
    (Variant::RaftlineDurable, Variant::Etcd, Op::Put, "our log durable"),
    (Variant::RaftlineTyped, Variant::Etcd, Op::Put, "our `StateMachine`, durable"),
    (Variant::RaftlineClient, Variant::Etcd, Op::Put, "our `Client`, durable"),
    (Variant::RaftlineClient, Variant::Etcd, Op::Get, "linearizable reads of our `Client`"),
    (Variant::RaftlineSqlite, Variant::Hiqlite, Op::Put, "our SQLite, durable"),
    (Variant::RaftlineSqlite, Variant::HiqliteDefault, Op::Put, "our SQLite, *durable*"),
    (Variant::RaftlineSqlite, Variant::HiqliteTuned, Op::Put, "our SQLite, *durable*"),
    (Variant::RaftlineSqlite, Variant::Hiqlite, Op::Get, "linearizable reads of SQLite"),
];

/// The durable paths whose rates are also given as a share of that of `raftline-durable`.
const PATHS: [(Variant, Op, &str); 8] = [
    (Variant::RaftlineTyped, Op::Put, "`StateMachine`, writes/s"),
    (Variant::RaftlineFollower, Op::Put, "`StateMachine` on a follower, writes/s"),
    (Variant::RaftlineVec, Op::Put, "`StateMachine` with `Vec<u8>`, writes/s"),
    (Variant::RaftlineClient, Op::Put, "`Client`, writes/s"),
    (Variant::RaftlineSqlite, Op::Put, "SQLite, writes/s"),
    (Variant::RaftlineTyped, Op::Get, "`StateMachine`, reads/s"),
    (Variant::RaftlineClient, Op::Get, "`Client`, reads/s"),
    (Variant::RaftlineSqlite, Op::Get, "SQLite, reads/s"),
];

/// Compares the reads of the two durable variants.
const DURABLE_READS: (Variant, Variant, Op, &str) =
    (Variant::RaftlineDurable, Variant::Etcd, Op::Get, "linearizable reads");

/// The whole comparison.
pub fn table(clients: &[usize], found: &Found) -> String {
    let mut lines = heading(clients);
    let ours = [
        (Variant::RaftlineMemory, Op::Put, "memory log, writes/s"),
        (Variant::RaftlineShared, Op::Put, "memory log, caller's runtime, writes/s"),
        (Variant::RaftlineDurable, Op::Put, "durable (fsync), writes/s"),
        (Variant::RaftlineDurable, Op::Get, "linearizable reads/s"),
    ];
    for (variant, op, label) in ours {
        lines.extend(line(label, clients, |n| found.ops_s(variant, op, n).map(rate)));
    }
    for (variant, op, label) in PATHS {
        lines.extend(line(label, clients, |n| {
            let own = found.ops_s(variant, op, n)?;
            let share = found.ops_s(Variant::RaftlineDurable, op, n).map(|store| own / store);
            Some(rate(own) + &share.map_or(String::new(), |share| format!(" ({share:.2})")))
        }));
    }
    for (ours, theirs, op, what) in PAIRS.into_iter().chain([DURABLE_READS]) {
        let rates: Vec<_> =
            clients.iter().map(|n| found.ops_s(theirs, op, *n).map_or("-".into(), rate)).collect();
        let title = found.cells.iter().find(|c| c.variant == theirs.to_string());
        let title = title.map_or("", |cell| &cell.title);
        let label = format!("ratio to {title} ({}), {what}", rates.join(" / "));
        lines.extend(line(&label, clients, |n| {
            Some(ratio(found.ops_s(ours, op, n)?, found.ops_s(theirs, op, n)?))
        }));
    }
    lines.extend(memory_lines(clients, found));
    lines.extend(ceiling_lines(clients, &found.ceilings));
    let fraction = |variant| {
        move |n| {
            let percent =
                100.0 * found.ops_s(variant, Op::Put, n)? / found.ceiling(n)?.engine_ops_s;
            Some(format!("{percent:.0} %"))
        }
    };
    let memory = "memory log, of the bare engine";
    lines.extend(line(memory, clients, fraction(Variant::RaftlineMemory)));
    let durable = "durable, of the bare engine";
    lines.extend(line(durable, clients, fraction(Variant::RaftlineDurable)));
    let mut out = lines.join("\n");
    out.push_str("\n\n");
    out.push_str(&notes(found));
    out
}

/// The peak memory of each variant's largest node. A client's own process does not count.
fn memory_lines(clients: &[usize], found: &Found) -> Vec<String> {
    let row = |&variant: &Variant| {
        line(&format!("peak MiB of a node during writes: {variant}"), clients, |n| {
            let peaks = &found.cell(variant, Op::Put, n)?.measured.peak_mib;
            let largest = peaks.iter().take(NODES as usize).copied().reduce(f64::max)?;
            Some(format!("{largest:.0}"))
        })
    };
    Variant::value_variants().iter().filter_map(row).collect()
}

fn ceiling_lines(clients: &[usize], ceilings: &Ceilings) -> Vec<String> {
    let row = |n| ceilings.rows.iter().find(|row| row.clients == n);
    let echo = |n| row(n).map(|row| rate(row.echo.ops_s));
    let echo_p50 = |n| row(n).map(|row| row.echo.p50_us.to_string());
    let engine = |n| row(n).map(|row| rate(row.engine_ops_s));
    let sqlite = |n| row(n).map(|row| rate(row.sqlite_ops_s));
    [
        line("ceiling: tonic stream echo, messages/s", clients, echo),
        line("ceiling: the same, p50 in us", clients, echo_p50),
        line("ceiling: bare RawNode, three in one thread, writes/s", clients, engine),
        line("ceiling: three bare SQLite writers, writes/s of each", clients, sqlite),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn sync_line(ceilings: &Ceilings) -> String {
    format!(
        "fdatasync p50: {} us alone, {} us with three files at once.\n",
        ceilings.sync_alone_us, ceilings.sync_of_three_us
    )
}

/// The ceilings alone.
pub fn ceilings(clients: &[usize], ceilings: &Ceilings) -> String {
    let mut lines = heading(clients);
    lines.extend(ceiling_lines(clients, ceilings));
    format!("{}\n\n{}", lines.join("\n"), sync_line(ceilings))
}

/// The notes below the table: fdatasync latency, warnings and skipped variants.
fn notes(found: &Found) -> String {
    let mut out = sync_line(&found.ceilings);
    let alone = found.cell(Variant::RaftlineDurable, Op::Put, 1);
    if let (Some(cell), Some(row)) = (alone, found.ceiling(1)) {
        let floor = found.ceilings.sync_of_three_us + row.echo.p50_us;
        let _ = writeln!(
            out,
            "One client, durable: p50 {} us = {:.2} x (fdatasync of three + stream echo).",
            cell.measured.p50_us,
            cell.measured.p50_us as f64 / floor.max(1) as f64
        );
    }
    for cell in &found.cells {
        for remark in remarks(&cell.measured, cell.elected) {
            let _ =
                writeln!(out, "{} {}, {} clients: {remark}", cell.variant, cell.op, cell.clients);
        }
    }
    for (variant, why) in &found.missing {
        let _ = writeln!(out, "SKIPPED: {variant}: {why}");
    }
    out
}
