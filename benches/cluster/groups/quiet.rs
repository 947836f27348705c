//! The rows about groups that were written and now sleep: their cost, failover and restart. Most
//! rows share one cluster, because filling it takes most of the time.

use std::time::{Duration, Instant};

use raftline::{Config, NodeId};

use super::cluster::Cluster;
use super::node::{Command, State};
use super::{FEWER, Goal, GroupsArgs, NODES, Row, Table, worst};
use crate::control::Proc;

/// The figures that must not grow faster than the number of groups.
struct Growing {
    mib: f64,
    failover: f64,
    restart: f64,
}

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Freeze,
    Stall,
}

pub(super) fn run(args: &GroupsArgs, table: &mut Table) {
    let many = measure(args, args.groups, |row| args.wants(row), table);
    if !args.wants(Row::Growth) {
        return;
    }
    let fewer = args.groups / FEWER;
    let few = measure(args, fewer, |_| false, table);
    println!("growth: {} groups against {fewer}", args.groups);
    let goal = Goal::AtMost(args.groups as f64 / fewer as f64);
    for (what, unit, many, few) in [
        ("memory", "MiB", many.mib, few.mib),
        ("restart", "s", many.restart, few.restart),
        ("failover after a kill", "s", many.failover, few.failover),
    ] {
        let ratio = if few.is_finite() { many / few } else { f64::NAN };
        table.figure(&format!("{what}, {many:.2} {unit} against {few:.2}"), ratio, 1, goal);
    }
}

/// Measures a cluster with this many groups, and prints the rows that `shows` selects.
fn measure(
    args: &GroupsArgs,
    groups: u64,
    shows: impl Fn(Row) -> bool,
    table: &mut Table,
) -> Growing {
    let mut cluster = Cluster::start(groups, args.flags(false));
    cluster.fill("filled", args.writes - 1);
    cluster.settle();
    let mib = worst(cluster.nodes.iter().map(Proc::resident_mib));
    if shows(Row::Quiet) {
        println!("quiet: {groups} groups that were each written {} times", args.writes);
        cost(&mut cluster, args.seconds, table);
    }
    let (killed, first) = fail(&mut cluster, Fault::Kill);
    if shows(Row::Quiet) {
        cluster.settle();
        println!("quiet: the same with one node down");
        cost(&mut cluster, args.seconds, table);
    }
    cluster.spawn(killed);
    cluster.settle();
    let failover = first.seconds;
    if shows(Row::Failover) {
        let mut all = vec![first];
        for fault in [Fault::Freeze, Fault::Stall] {
            all.push(fail(&mut cluster, fault).1);
            cluster.settle();
        }
        println!("failover: election timeouts until each of {groups} groups has a leader");
        all.iter().for_each(|failover| failover.show(table));
    }
    let restart = restart(&mut cluster);
    if shows(Row::Restart) {
        println!("restart: all nodes are killed and started");
        let what = format!("seconds until each of {groups} groups has taken a write");
        table.figure(&what, restart, 2, Goal::AtMost(10.0));
    }
    Growing { mib, failover, restart }
}

/// Compares two clusters with the same writes. In one cluster, the tasks would reuse the memory that
/// was freed before them.
pub(super) fn tasks(args: &GroupsArgs, table: &mut Table) {
    let filled = |commands: &[Command]| {
        let mut cluster = Cluster::start(args.groups, args.flags(false));
        commands.iter().for_each(|command| drop(cluster.ask::<()>(command)));
        cluster.fill("filled", args.writes - 1);
        cluster.settle();
        cluster
    };
    let mib = |cluster: &Cluster| worst(cluster.nodes.iter().map(Proc::resident_mib));
    let plain = mib(&filled(&[]));
    let mut cluster = filled(&[Command::Lead, Command::Subscribe]);
    let sleep = cluster.wait("all tasks wait", |s| s.waiting_tasks == s.leads && s.sleeps());
    let with_tasks = if sleep { mib(&cluster) } else { f64::NAN };
    println!("tasks: {} groups that were each watched once, and have a leader task", args.groups);
    let what = format!("memory, {with_tasks:.0} MiB against {plain:.0}");
    table.figure(&what, with_tasks / plain, 2, Goal::AtMost(1.2));
    cpu(&mut cluster, args.seconds, table);
}

fn cpu(cluster: &mut Cluster, seconds: u64, table: &mut Table) {
    let (begin, before) = (Instant::now(), Vec::from_iter(cluster.nodes.iter().map(Proc::cpu)));
    std::thread::sleep(Duration::from_secs(seconds));
    let cpu = worst(cluster.nodes.iter().zip(before).map(|(node, before)| node.cpu() - before));
    let percent = 100.0 * cpu / begin.elapsed().as_secs_f64();
    let awake = cluster.ask::<State>(&Command::State).iter().map(|s| s.awake).max().unwrap();
    table.figure(&format!("% of a core, with {awake} groups awake"), percent, 1, Goal::Under(3.0));
}

fn cost(cluster: &mut Cluster, seconds: u64, table: &mut Table) {
    cpu(cluster, seconds, table);
    let most = |figure: fn(&Proc) -> f64| worst(cluster.nodes.iter().map(figure));
    table.figure("resident MiB", most(Proc::resident_mib), 0, Goal::Under(500.0));
    table.figure("threads", most(|node| node.threads() as f64), 0, Goal::Under(40.0));
    table.figure("descriptors", most(|node| node.descriptors() as f64), 0, Goal::Under(64.0));
}

struct Failover {
    fault: Fault,
    /// How many groups the node led, and how many got no other leader.
    led: u64,
    missing: u64,
    /// Until both other nodes knew a leader of every group. Infinite if they never did.
    seconds: f64,
}

impl Failover {
    fn show(&self, table: &mut Table) {
        let fault = match self.fault {
            Fault::Kill => "is killed",
            Fault::Freeze => "is frozen",
            Fault::Stall => "stalls in the sync of one write",
        };
        let mut what = format!("the leader of {} groups {fault}", self.led);
        if self.missing > 0 {
            what += &format!("; {} get no other", self.missing);
        }
        let Config { heartbeat, election_tick, .. } = Config::default();
        let timeouts = self.seconds / (heartbeat.as_secs_f64() * election_tick as f64);
        table.figure(&what, timeouts, 2, Goal::AtMost(3.0));
    }
}

/// Lets the node fail that leads the most groups. A killed node stays down, and the others resume.
fn fail(cluster: &mut Cluster, fault: Fault) -> (NodeId, Failover) {
    let (mut victim, led) = cluster.take_busiest();
    let id = victim.id;
    cluster.send(&Command::AwaitLeaders { without: id });
    let begin = Instant::now();
    match fault {
        Fault::Kill => victim.process.kill().unwrap(),
        Fault::Freeze => victim.process.set_paused(true).unwrap(),
        // A disk without work cannot stall, so one group gets a write. The others get no call.
        Fault::Stall => {
            cluster.stall(id, true);
            victim.ask(&Command::Touch);
        }
    }
    let missing = cluster.answers::<u64>().into_iter().max().unwrap();
    let seconds = if missing == 0 { begin.elapsed().as_secs_f64() } else { f64::INFINITY };
    let failover = Failover { fault, led, missing, seconds };
    match fault {
        Fault::Kill => return (id, failover),
        Fault::Freeze => victim.process.set_paused(false).unwrap(),
        Fault::Stall => cluster.stall(id, false),
    }
    // Until it has noticed, its groups look as if they slept under their old leader.
    victim.ask(&Command::AwaitLeaders { without: id });
    cluster.nodes.push(victim);
    (id, failover)
}

/// Returns the seconds from the start of the processes to the last acknowledged write.
fn restart(cluster: &mut Cluster) -> f64 {
    cluster.nodes.clear();
    let begin = Instant::now();
    (1..=NODES).for_each(|id| cluster.spawn(id));
    cluster.fill("restarted", 1);
    begin.elapsed().as_secs_f64()
}
