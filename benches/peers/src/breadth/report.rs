//! Prints the table: a line for each measure of a row, with the ratios to the floor and the growth.

use super::meter::Cost;
use super::rows::Row;

pub const HEAD: &str = "\
| row | sizes | measure | raftline | beside | floor | ratio | growth | remark |
| --- | --- | --- | --- | --- | --- | --- | --- | --- |";

/// A row gets a remark if it costs more than this many times its floor at either size.
const RATIO_GOAL: f64 = 3.0;
/// It also gets one if its cost grows this many times faster than its work.
const GROWTH_MARGIN: f64 = 1.5;

/// A figure of a [`Cost`].
#[derive(Clone, Copy)]
pub enum Measure {
    Cpu,
    Elapsed,
    Io,
    WriteCalls,
}

impl Measure {
    /// Its name, its unit, and how to read it.
    fn parts(self) -> (&'static str, &'static str, fn(&Cost) -> f64) {
        match self {
            Self::Cpu => ("CPU", "s", |cost| cost.cpu_seconds),
            Self::Elapsed => ("elapsed", "s", |cost| cost.elapsed_seconds),
            Self::Io => ("IO", "B", |cost| cost.io_bytes),
            Self::WriteCalls => ("write calls", "", |cost| cost.write_calls),
        }
    }
}

/// Both sides of a row at one size.
pub struct Pair {
    pub size: u64,
    pub raftline: Cost,
    pub floor: Cost,
}

pub fn print(row: &Row, pairs: &[Pair]) {
    let each = |cell: &dyn Fn(&Pair) -> String| Vec::from_iter(pairs.iter().map(cell)).join(" / ");
    let sizes = match row.unit.strip_prefix("bytes ") {
        Some(of) => format!("{} {of}", each(&|pair| amount(pair.size as f64, "B"))),
        None => format!("{} {}", each(&|pair| pair.size.to_string()), row.unit),
    };

    for measure in row.measures {
        let (name, unit, figure) = measure.parts();
        let ratio = |pair: &Pair| figure(&pair.raftline) / figure(&pair.floor);
        let growth = match pairs {
            [small, large] => Some(figure(&large.raftline) / figure(&small.raftline)),
            _ => None,
        };

        let mut remarks = Vec::new();
        if pairs.iter().any(|pair| ratio(pair) > RATIO_GOAL) {
            remarks.push("above the goal");
        }
        if growth.is_some_and(|growth| growth > GROWTH_MARGIN * f64::from(row.work)) {
            remarks.push("grows faster than its work");
        }
        println!(
            "| {} | {sizes} | {name} | {} | {} | {} | {} | {} | {} |",
            row.name,
            each(&|pair| amount(figure(&pair.raftline), unit)),
            row.beside,
            each(&|pair| amount(figure(&pair.floor), unit)),
            each(&|pair| rounded(ratio(pair))),
            growth.map_or_else(String::new, |growth| format!(
                "{} of {}",
                rounded(growth),
                row.work
            )),
            remarks.join("; "),
        );
    }
}

/// Prints the line of a row without figures.
pub fn print_remark(row: &Row, remark: &str) {
    let remark = remark.replace('\n', " ").replace('|', "\\|");
    println!("| {} | | | | {} | | | | {remark} |", row.name, row.beside);
}

/// At least two significant digits from 0.1 on.
fn rounded(value: f64) -> String {
    let digits = usize::from(value < 9.95) + usize::from(value < 0.995);
    format!("{value:.digits$}")
}

fn amount(value: f64, unit: &str) -> String {
    let prefixes: &[(f64, &str)] = match unit {
        "s" => &[(1.0, ""), (1e-3, "m"), (1e-6, "µ")],
        "B" => &[(1e9, "G"), (1e6, "M"), (1e3, "k"), (1.0, "")],
        _ => return rounded(value),
    };
    let fitting = prefixes.iter().find(|(factor, _)| value >= *factor).or(prefixes.last());
    let (factor, prefix) = fitting.unwrap_or(&(1.0, ""));
    format!("{} {prefix}{unit}", rounded(value / factor))
}
