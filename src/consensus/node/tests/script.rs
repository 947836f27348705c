//! Runs a script and records what happened.
//!
//! A script is a text file. It begins with `#` lines that state the rule. Then come blocks:
//! commands, `---`, and their outcome, up to an empty line. `RAFTLINE_BLESS=1` writes the outcome
//! into the file. The commands are those of [`Script::run`], [`Script::run_on`] and [`change`].
//! They name nodes by node id.

use std::fmt::Write as _;
use std::mem::take;

use super::calls::Answer;
use super::cluster::{Cluster, Load, Packet};
use super::text;
use crate::consensus::node::event::{Change, DiskEvent, Event, Freshness, SnapshotEvent};
use crate::storage::log::FreeSpace;
use crate::testing::stepped::disk::{addr, incarnation};
use crate::types::{NodeId, Progress};

struct Script {
    cluster: Cluster,
    out: String,
    reads: usize,
    durable: bool,
}

/// Runs a whole script. Returns its text with the outcome of this run.
pub(super) fn play(script: &str) -> String {
    let mut s = Script { cluster: Cluster::new(1), out: String::new(), reads: 0, durable: false };
    let mut blocks = script.split("\n\n");
    let head = blocks.next().unwrap_or_default().trim_end();
    assert!(head.starts_with('#'), "a script begins with its rule in words");
    let mut whole = format!("{head}\n");
    for block in blocks.filter(|b| !b.trim().is_empty()) {
        let commands: Vec<&str> =
            block.lines().take_while(|l| *l != "---").filter(|l| !l.is_empty()).collect();
        for command in commands.iter().filter(|c| !c.starts_with('#')) {
            s.run(command);
            s.report_answers();
        }
        let _ = write!(whole, "\n{}\n---\n", commands.join("\n"));
        let out = take(&mut s.out);
        whole.push_str(if out.is_empty() { "ok\n" } else { &out });
    }
    whole
}

/// The number at this position in a command.
fn number(words: &[&str], i: usize) -> u64 {
    words.get(i).and_then(|w| w.parse().ok()).unwrap_or_else(|| panic!("no number in {words:?}"))
}

/// The value of `key=value` in a command.
fn option<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
}

fn parse(number: &str) -> u64 {
    number.parse().expect("a number")
}

/// Whether a packet matches the selectors of a command: `from=1 to=2 type=Append`.
fn is_selected(words: &[&str], packet: &Packet) -> bool {
    words.iter().filter_map(|word| word.split_once('=')).all(|(key, value)| match key {
        "from" => packet.from == parse(value),
        "to" => packet.to == parse(value),
        "type" => text::kind(&packet.load) == value,
        "n" => true,
        _ => panic!("no selector {key}"),
    })
}

/// The membership change of a command such as `promote 1 4`, which asks node 1 to promote node 4.
fn change(words: &[&str]) -> Change {
    let ids = |key| option(words, key).map_or_else(Vec::new, text::ids);
    if words[0] == "set" {
        return Change::SetMembers { voters: ids("voters"), learners: ids("learners") };
    }
    assert!(words.len() > 2, "no command {}, or it lacks a node", words[0]);
    let (node_id, new_addr) = (number(words, 2), option(words, "addr").map(str::to_owned));
    let addr = new_addr.clone().unwrap_or_else(|| addr(node_id));
    let incarnation = incarnation(node_id, option(words, "generation").map_or(0, parse));
    let metadata = option(words, "metadata").map(|text| text.to_owned().into());
    let (voter, added) = (!words.contains(&"learner-only"), words.contains(&"added"));
    match words[0] {
        "join" => Change::Join { node_id, incarnation, addr, voter },
        "update" => Change::Announce { node_id, incarnation, addr },
        "add-learner" => Change::AddLearner { node_id, addr },
        "add-voter" => Change::AddVoter { node_id, addr, added },
        "leave" => Change::Leave { node_id, incarnation },
        "promote" => Change::Promote { node_id },
        "demote" => Change::Demote { node_id },
        "replace" => Change::Replace { old: node_id, new: number(words, 3) },
        "describe" => Change::UpdateMember { node_id, addr: new_addr, metadata },
        "remove" => Change::Remove { node_id },
        _ => panic!("no command {words:?}"),
    }
}

impl Script {
    fn line(&mut self, text: impl std::fmt::Display) {
        let _ = writeln!(self.out, "{text}");
    }

    fn run(&mut self, command: &str) {
        let words: &[&str] = &Vec::from_iter(command.split_whitespace());
        let (c, first) = (&mut self.cluster, || number(words, 1));
        let ids: Vec<NodeId> = words.iter().filter_map(|word| word.parse().ok()).collect();
        match words[0] {
            "config" => self.config(words),
            "nodes" => {
                self.durable = words.contains(&"durable");
                *c = take(c).bootstrap(first(), self.durable);
            }
            "campaign" => c.campaign(first()),
            // The nodes campaign at the next tick, as if their leader had long been silent.
            "age" => ids.into_iter().for_each(|id| c.core(id).raw.raft.election_elapsed = 19),
            "tick" => {
                let ids = if words[1] == "all" { c.up() } else { vec![first()] };
                for _ in 0..words.get(2).map_or(1, |count| parse(count)) {
                    ids.iter().for_each(|id| c.tick(*id));
                }
            }
            "run" => c.tick_all(first() as usize),
            "beat" => {
                c.tick(first());
                c.tick(first());
                c.stabilize();
            }
            "crash" => ids.into_iter().for_each(|id| c.crash(id)),
            "wipe" => c.wipe(first()),
            "lose-log" => c.at(first()).disk.durable.entries.retain(|e| e.index < ids[1]),
            "restart" | "restart-held" | "restart-store-held" => self.restart(words[0], ids),
            "give-up" => c.calls.retain(|call| call.name != command["give-up ".len()..]),
            // The proposal is handled together with the next event.
            "queue" => c.propose(first(), words[2]),
            "stabilize" => c.stabilize(),
            "reverse" => c.net.make_contiguous().reverse(),
            "heal" => c.cut.clear(),
            "isolate" => c.isolate(first()),
            "cut" => match words[1].split_once('>') {
                Some((from, to)) => drop(c.cut.insert((parse(from), parse(to)))),
                None => c.cut.extend([(ids[0], ids[1]), (ids[1], ids[0])]),
            },
            "dup" => {
                // A forwarded request is never duplicated.
                let copies = c.net.iter().filter(|p| !matches!(p.load, Load::Forward(..)));
                let copies = Vec::from_iter(copies.filter(|p| is_selected(words, p)).cloned());
                c.net.extend(copies);
            }
            "deliver" | "drop" | "batch" => self.hand_over(words),
            "net" if c.net.is_empty() => self.line("nothing is under way"),
            "net" => self.out.extend(c.net.iter().map(|packet| text::packet(packet) + "\n")),
            "status" | "log" | "disk" | "store" | "members" | "peers" | "health" => {
                self.show(words[0], ids);
            }
            "hostile" => self.hostile(words),
            _ => self.run_on(first(), command, words),
        }
    }

    /// Runs a command for one node, and then drives that node.
    fn run_on(&mut self, id: NodeId, command: &str, words: &[&str]) {
        let c = &mut self.cluster;
        let count = || words.get(2).map_or(usize::MAX, |count| parse(count) as usize);
        let space = || FreeSpace { free: number(words, 2), reserve: number(words, 3) };
        match words[0] {
            "propose" => words[2..].iter().for_each(|data| c.propose(id, data)),
            "persist" => c.persist(id, words[2]),
            "read" => {
                self.reads += 1;
                let freshness = match option(words, "at-least") {
                    _ if words.contains(&"stale") => Freshness::Stale,
                    Some(index) => Freshness::AtLeast(parse(index)),
                    None => Freshness::Linearizable,
                };
                c.read(id, freshness, &format!("read {}", self.reads));
            }
            "resign" => c.resign(id, command),
            "transfer" => c.transfer(id, words[2].parse().ok(), command),
            "stop" => c.push(id, Event::Stop),
            "hold-disk" | "release-disk" => c.at(id).disk_held = words[0] == "hold-disk",
            "hold-store" | "release-store" => c.at(id).store_held = words[0] == "hold-store",
            "sync" => c.at(id).sync(count()),
            "apply" => c.run_store(id, count()),
            "rot" => c.rot(id),
            "room" => c.push(id, Event::Disk(DiskEvent::FreeSpace(space()))),
            "snapshot-fails" => {
                c.push(
                    id,
                    Event::Snapshot(SnapshotEvent::Failed {
                        reason: "no space left on device".to_owned(),
                    }),
                );
            }
            _ => c.change(id, change(words), command),
        }
        c.drive(id);
    }

    fn config(&mut self, words: &[&str]) {
        for (key, value) in words.iter().filter_map(|w| w.split_once('=')) {
            let (c, value) = (&mut self.cluster.config, parse(value));
            match key {
                "snapshot_entries" => c.snapshot_entries = value,
                "trailing" => c.snapshot_trailing_entries = value,
                "max_apply_lag" => c.max_apply_lag = value,
                "max_size_per_msg" => c.max_size_per_msg = value,
                "max_committed" => c.max_committed_size_per_ready = value,
                "min_members" => c.min_members = value as usize,
                "max_inflight_msgs" => c.max_inflight_msgs = value as usize,
                _ => panic!("no setting {key}"),
            }
        }
    }

    fn restart(&mut self, how: &str, ids: Vec<NodeId>) {
        for id in ids {
            let m = self.cluster.at(id);
            (m.disk_held, m.store_held) = (how == "restart-held", how == "restart-store-held");
            if let Err(error) = self.cluster.start(id) {
                self.line(format_args!("node {id} refuses to start: {error}"));
            }
        }
    }

    /// Takes the selected packets out of the network, with `n=2` only the first two. `deliver` and
    /// `drop` step both ends after each packet, `batch` steps them at the end.
    fn hand_over(&mut self, words: &[&str]) {
        let (c, most) = (&mut self.cluster, option(words, "n").map_or(u64::MAX, parse));
        let mut keys = words.iter().filter_map(|word| Some(word.split_once('=')?.0));
        assert!(keys.all(|key| ["from", "to", "type", "n"].contains(&key)), "{words:?}");
        let mut all = Vec::from(take(&mut c.net));
        let picked =
            Vec::from_iter(all.extract_if(.., |p| is_selected(words, p)).take(most as usize));
        c.net = all.into();
        let touched: Vec<NodeId> = picked.iter().flat_map(|p| [p.to, p.from]).collect();
        for p in picked {
            match words[0] {
                "drop" => c.transmit(p, Cluster::lose),
                "deliver" => c.transmit(p, Cluster::deliver),
                _ => c.deliver(p),
            }
        }
        touched.into_iter().for_each(|id| c.drive(id));
    }

    /// Shows these nodes, or all if there are no ids.
    fn show(&mut self, what: &str, ids: Vec<NodeId>) {
        let ids = if ids.is_empty() { self.cluster.ids() } else { ids };
        for id in ids {
            let m = &self.cluster.machines[&id];
            let health = || m.node().map_or("down".into(), |n| n.status().health);
            self.line(match what {
                "status" => text::status(id, m),
                "log" => text::log(id, m),
                "disk" => text::disk(id, m),
                "store" => {
                    format!("store {id}: applied {}: {}", m.store.applied, m.store.state.join(" "))
                }
                "health" => format!("node {id}: {}", health()),
                "peers" => text::peers(id, m),
                _ => text::members(id, m),
            });
        }
    }

    fn hostile(&mut self, words: &[&str]) {
        let (c, id) = (&mut self.cluster, number(words, 1));
        let message = text::hostile(&words[2..], id, c.core(id).term());
        let before = c.node(id).inbound.refused;
        c.event(id, Event::Message { from: message.from(), message: Box::new(message) });
        match c.at(id).node().map(|n| n.inbound.refused) {
            Some(n) if n > before => self.line(format_args!("refused, {n} so far")),
            Some(_) => self.line("not refused"),
            None => self.line("the node stopped"),
        }
    }

    /// Records the results of calls, and starts machines that were admitted.
    fn report_answers(&mut self) {
        for (call, answer) in self.cluster.answers() {
            let text = match &answer {
                Ok(Answer::Applied(a)) if call.name.starts_with("read") => {
                    format!("index {}: {}", a.index, String::from_utf8_lossy(&a.data))
                }
                Ok(Answer::Applied(a)) => format!("applied at {}", a.index),
                Ok(Answer::Members(m, progress)) => {
                    self.cluster.start_joiner(&call, m, self.durable);
                    let members = text::membership(m);
                    match progress {
                        Progress::Done => format!("done, {members}"),
                        Progress::Expected => format!("expected, {members}"),
                        Progress::CatchingUp { matched, last } => {
                            format!("catching up, {matched} of {last}, {members}")
                        }
                    }
                }
                Ok(Answer::Done) => "done".to_owned(),
                Err(error) => format!("{:?}: {error}", error.outcome()),
            };
            self.line(format_args!("{} -> {text}", call.name));
        }
        for id in self.cluster.ids() {
            if let Some(why) = self.cluster.at(id).fatal.take() {
                self.line(format_args!("node {id} stops: {why}"));
            }
        }
    }
}
