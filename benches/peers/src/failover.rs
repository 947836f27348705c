//! Kills the leader's process repeatedly, and measures the time to the first write after each kill.

use std::num::NonZeroUsize;
use std::time::Duration;

use peers::Result;
use peers::machine::Machine;

use crate::cluster::{Cluster, Layout};
use crate::variants::Variant;

/// Pause before each kill, in which the node that was killed last catches up.
const SETTLE: Duration = Duration::from_secs(1);

/// The options of `failover`.
#[derive(Clone, Debug, clap::Args)]
pub struct FailoverArgs {
    /// How often the leader of each variant is killed.
    #[arg(long, default_value = "20")]
    kills: NonZeroUsize,
    /// The variants. Their nodes must resume after a kill.
    #[arg(long, value_delimiter = ',', value_enum)]
    #[arg(default_value = "raftline-typed,raftline-client,etcd")]
    only: Vec<Variant>,
}

/// Measures each variant, and prints its times.
pub fn run(args: &FailoverArgs) -> Result<()> {
    if let Some(variant) = args.only.iter().find(|variant| !variant.resumes()) {
        return Err(format!(
            "{variant} does not resume after a kill: choose from raftline-durable, raftline-typed, \
             raftline-client, raftline-sqlite and etcd"
        )
        .into());
    }
    println!("{}\n\nmilliseconds from the kill of the leader to the first write", Machine::look());
    for &variant in &args.only {
        match variant.title() {
            Ok(title) => println!("\n{variant} ({title})\n{}", summary(measure(variant, args)?)),
            Err(why) => println!("\nSKIPPED: {variant}: {why}"),
        }
    }
    Ok(())
}

fn measure(variant: Variant, args: &FailoverArgs) -> Result<Vec<Duration>> {
    let mut cluster = Cluster::start(variant, Layout::default())?;
    let kill = |_| {
        std::thread::sleep(SETTLE);
        cluster.fail_over()
    };
    (0..args.kills.get()).map(kill).collect()
}

/// The median, the worst, and all times in ascending order.
fn summary(mut times: Vec<Duration>) -> String {
    times.sort();
    let all: Vec<_> = times.iter().map(Duration::as_millis).collect();
    let at = |index: usize| all.get(index).copied().unwrap_or(0);
    let last = all.len().saturating_sub(1);
    let median = (at(last / 2) + at(all.len() / 2)) / 2;
    format!("median {median}, worst {}, all {all:?}", at(last))
}
