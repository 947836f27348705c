//! The rows of the default table, and the cells that a command line selects.

use std::str::FromStr;

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Row {
    Curve,
    Paths,
    Costs,
    Retries,
    Queries,
    Mixed,
    Patient,
    Uneven,
    Unequal,
    Timeouts,
    Transfer,
    Link,
    Disk,
}

impl Row {
    /// Lines of settings, as on the command line.
    fn lines(self) -> &'static [&'static str] {
        match self {
            Self::Curve => &["load=0.5,0.9,1.2,5"],
            Self::Paths => &["path=leader,follower,client,group load=2,10"],
            Self::Costs => {
                &["command-ms=1,20 load=2,10", "store=bytes,durable batch-ms=20", "store=sqlite"]
            }
            Self::Retries => &["tries=3 keyed=false,true", "tries=3 path=follower,client,group"],
            Self::Queries => &[
                "store=durable query-ms=20 load=0 query-load=2",
                "store=sqlite query-ms=200 load=0 query-load=2",
            ],
            Self::Mixed => &[
                "store=bytes command-ms=1 load=0.2 reads=200 query-ms=20",
                "store=bytes command-ms=1 load=0.1 reads=100 query-ms=50",
                "store=bytes command-ms=1 load=0.1 reads=100 batch-ms=50",
            ],
            Self::Patient => &["arrivals=closed,burst share=0.8,0.94 reads=0"],
            Self::Uneven => &["command-ms=4 rare-ms=400 load=0.5,2"],
            Self::Unequal => &["slow=leader,follower load=0.8,2", "slow=follower path=follower"],
            Self::Timeouts => &["timeout-s=1 load=2,10", "timeout-s=30 load=10 seconds=70"],
            Self::Transfer => &["transfer=true path=leader,client"],
            Self::Link => &["limit=link mb-s=4 store=bytes load=3 seconds=40"],
            Self::Disk => &["limit=disk mb-s=8 store=bytes load=3 seconds=40"],
        }
    }
}

/// A name with one or more values.
#[derive(Clone)]
pub(super) struct Setting {
    name: String,
    values: Vec<String>,
}

impl FromStr for Setting {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, values) = text.split_once('=').ok_or("expected NAME=VALUES, as in load=2,10")?;
        Ok(Self { name: name.into(), values: values.split(',').map(Into::into).collect() })
    }
}

/// The `name=value` pairs of each selected cell.
pub(super) fn cells(rows: &[Row], given: &[Setting]) -> Vec<Vec<String>> {
    let rows = match (rows, given) {
        ([], []) => Row::value_variants(),
        ([], _) => return combinations(given),
        _ => rows,
    };
    let mut cells = Vec::new();
    for line in rows.iter().flat_map(|row| row.lines()) {
        let mut settings: Vec<Setting> = line.split(' ').map(|s| s.parse().unwrap()).collect();
        settings.retain(|setting| given.iter().all(|other| other.name != setting.name));
        settings.extend_from_slice(given);
        cells.extend(combinations(&settings));
    }
    cells
}

fn combinations(settings: &[Setting]) -> Vec<Vec<String>> {
    let Some((Setting { name, values }, others)) = settings.split_last() else {
        return vec![Vec::new()];
    };
    let mut cells = Vec::new();
    for cell in combinations(others) {
        cells.extend(values.iter().map(|value| [&cell[..], &[format!("{name}={value}")]].concat()));
    }
    cells
}

pub(super) fn help() -> String {
    let mut text = "Rows:\n".to_owned();
    for row in Row::value_variants() {
        let name = format!("{row:?}").to_lowercase();
        text += &format!("  {name:<18}{}\n", row.lines().join("; "));
    }
    text
}
