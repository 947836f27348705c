//! Checks a program against a recording. For each log that the program may meet:
//!
//! 1. It decodes each command to the recorded value.
//! 2. It restores each snapshot to the recorded state.
//! 3. It replays the log, and gets the recorded replies, their digests, and the states of step 2.
//! 4. An older program only: the fields that it drops in step 2 never change.
//! 5. It does step 3 from each snapshot.
//! 6. It does steps 2 to 4 for the wakes that follow the log, also from its last snapshot.
//!
//! Steps 1 and 2 compare two programs, so the newer one may have more fields. Step 3 compares a
//! program with itself, so its states must be equal: a node that replays the log and a node that
//! restores a snapshot are replicas of each other.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::compare::{Difference, Path, compare, compare_exactly};
use super::file::{Checkpoint, Data, Entry, Log, Recorded, Reply, Wakes};
use super::program::{Fault, Part, Program, Replica, Session, View};
use super::remedy::{Direction, FILLED_EARLY, LOSSY_RESTORE, OTHER_FORM, UNDECLARED};
use super::value::Value;
use crate::testing::text::{Answer, shown};
use crate::types::Index;

/// Checks a program against a file.
pub(super) fn run(program: &Program, recorded: Arc<Recorded>) -> Result<(), Fault> {
    let is_older = program.version < recorded.version;
    let newer = Direction::Downgrade(recorded.version);
    run_as(program, recorded, if is_older { newer } else { Direction::Upgrade })
}

/// Checks a program against what it has just recorded.
pub(super) fn run_own(program: &Program, recorded: Arc<Recorded>) -> Result<(), Fault> {
    run_as(program, recorded, Direction::Own)
}

fn run_as(program: &Program, recorded: Arc<Recorded>, direction: Direction) -> Result<(), Fault> {
    program.run(async move |session| {
        let takes_keys = session.open().await?.takes_keys();
        let mut snapshots = recorded.logs.iter().flat_map(|log| &log.snapshots);
        let has_types =
            session.program.types.is_some() && snapshots.any(|s| s.state.value.is_some());
        let has_same_format = session.program.reply_format == recorded.reply_format;
        for version in versions(session.program, &recorded, direction) {
            let queries = &recorded.queries;
            let check = Check { session, queries, direction, version, has_types, has_same_format };
            let note = |f: Fault| f.and(format!("The cluster was at program version {version}"));
            // Before release 0.6 no program saw the version, so a log also stands for higher ones.
            let needs = recorded.version_up_to(version);
            for log in recorded.logs.iter().filter(|log| log.needs == needs) {
                // The first command with a key waits for the version of the program that proposes it.
                let waits = log.has_keys && !takes_keys;
                if !(waits && check.is_older()) {
                    check.log(log, takes_keys).await.map_err(note)?;
                }
            }
        }
        Ok(())
    })
}

/// The versions of the cluster at which the program is checked. Earlier ones are left to the files
/// of their time, so that an old rule can be deleted with those.
fn versions(program: &Program, recorded: &Recorded, direction: Direction) -> BTreeSet<u32> {
    match direction {
        Direction::Own => recorded.logs.iter().map(|log| log.needs).collect(),
        Direction::Upgrade => [recorded.version.saturating_sub(1), recorded.version].into(),
        Direction::Downgrade(_) => [recorded.version_up_to(program.version)].into(),
    }
}

struct Check<'a> {
    session: Session<'a>,
    /// The queries of the recording.
    queries: &'a [Vec<u8>],
    direction: Direction,
    /// The agreed version of the program, with which the commands are applied.
    version: u32,
    /// Whether both programs know their types. Only then are the replies of wakes compared.
    has_types: bool,
    /// Whether both have the same format of replies, so that a node compares their contents.
    has_same_format: bool,
}

/// A recorded snapshot, as this program sees it after a restore.
struct Restored {
    index: Index,
    view: View,
    /// The fields that only the newer of the two programs has.
    added: Vec<(Path, Value)>,
}

impl Check<'_> {
    fn is_older(&self) -> bool {
        matches!(self.direction, Direction::Downgrade(_))
    }

    async fn log(&self, log: &Log, takes_keys: bool) -> Result<(), Fault> {
        if log.has_keys && !takes_keys {
            let text = "the log holds commands with keys: remembers_answers must stay true";
            return Err(Fault::at(0, text));
        }
        for (entry, _) in &log.entries {
            let value = self.decode(Part::Command, entry.index, &entry.command)?;
            self.same_value(Part::Command, entry.index, &entry.command, value.as_ref())?;
        }
        let mut states = self.restore_all(&log.snapshots).await?;
        let mut replica = self.initial(log).await?;
        self.replay(&mut replica, None, &log.entries, &states).await?;
        if self.is_older() {
            dropped_fields_are_constant(&states)?;
        }
        for snapshot in &log.snapshots {
            self.replay_from(snapshot, &log.entries, &states).await?;
        }

        let Some((Wakes { entries, snapshots }, last)) =
            log.wakes.as_ref().zip(log.snapshots.last())
        else {
            return Ok(());
        };
        let late = self.restore_all(snapshots).await?;
        self.replay(&mut replica, None, entries, &late).await?;
        // Only one snapshot is replayed, because a timer may take long to catch up.
        self.replay_from(last, entries, &late).await?;
        if self.is_older() {
            states.extend(late);
            dropped_fields_are_constant(&states)?;
        }
        Ok(())
    }

    async fn restore_all(&self, snapshots: &[Checkpoint]) -> Result<Vec<Restored>, Fault> {
        // The last snapshot comes first, because it shows best what a lost field held.
        let mut states = Vec::new();
        for snapshot in snapshots.iter().rev() {
            states.push(self.restore(snapshot).await?);
        }
        states.reverse();
        Ok(states)
    }

    /// Restores a snapshot, and applies the entries after it.
    async fn replay_from(
        &self,
        snapshot: &Checkpoint,
        entries: &[(Entry, Reply)],
        states: &[Restored],
    ) -> Result<(), Fault> {
        let mut replica = self.session.restore(snapshot).await?;
        let from = snapshot.index;
        let replayed = self.replay(&mut replica, Some(from), entries, states).await;
        replayed.map_err(|fault| {
            fault.and(format!(
                "This happens only after restoring the snapshot of entry {from}: apply depends on \
                 something that the snapshot does not hold, or is not deterministic"
            ))
        })
    }

    /// The Store before the first entry. A new SQLite database has all of today's migrations, but in
    /// a cluster the later ones run only after this log. So a database gets the recorded schema.
    async fn initial(&self, log: &Log) -> Result<Replica<'_>, Fault> {
        let new = self.session.open().await?;
        match log.snapshots.first().filter(|first| first.index == 0 && new.is_database()) {
            Some(first) => self.session.restore(first).await,
            None => Ok(new),
        }
    }

    fn unreadable(&self, part: Part, fault: Fault) -> Fault {
        let is_typed = self.session.program.types.is_some();
        fault.and(fix(self.direction.unreadable(part, is_typed)))
    }

    /// Decodes recorded bytes with this program's types.
    fn decode(&self, part: Part, index: Index, data: &Data) -> Result<Option<Value>, Fault> {
        self.session.decode(part, &data.bytes).map_err(|reason| {
            let text = format!("this program cannot decode the recorded {}: {reason}", part.root());
            self.unreadable(part, Fault::at(index, text).and(format!("recorded: {}", show(data))))
        })
    }

    /// Compares a recorded value with one of this program, and returns the added fields.
    fn compare(
        &self,
        part: Part,
        recorded: &Value,
        ours: &Value,
    ) -> Result<Vec<(Path, Value)>, Difference> {
        let (old, new) = if self.is_older() { (ours, recorded) } else { (recorded, ours) };
        let added = compare(part.root(), old, new, &self.session.program.ignored)?;
        Ok(added.into_iter().map(|(path, value)| (path, value.clone())).collect())
    }

    fn differs(&self, index: Index, difference: Difference) -> Fault {
        let Difference { path, old, new } = difference;
        let (recorded, ours) = if self.is_older() { (new, old) } else { (old, new) };
        at_path(index, path).and(format!("recorded:     {recorded}\n  this program: {ours}"))
    }

    /// Checks that this program has decoded `recorded` to what the other program encoded.
    fn same_value(
        &self,
        part: Part,
        index: Index,
        recorded: &Data,
        decoded: Option<&Value>,
    ) -> Result<Vec<(Path, Value)>, Fault> {
        let Some((recorded, decoded)) = recorded.value.as_ref().zip(decoded) else {
            return Ok(Vec::new());
        };
        self.compare(part, recorded, decoded).map_err(|difference| {
            let remedy = self.direction.changed_type(&difference.path.field);
            self.differs(index, difference).and(fix(remedy))
        })
    }

    async fn restore(&self, snapshot: &Checkpoint) -> Result<Restored, Fault> {
        let index = snapshot.index;
        self.decode(Part::State, index, &snapshot.state)?;
        let replica = self.session.restore(snapshot).await;
        let view = replica.map_err(|fault| self.unreadable(Part::State, fault))?.view().await?;
        let added = self.same_value(Part::State, index, &snapshot.state, view.value.as_ref())?;
        self.keeps_fields(snapshot)?;
        for (query, ours) in self.session.program.queries.iter().zip(&view.answers) {
            let mut recorded = self.queries.iter().zip(&snapshot.answers);
            let recorded = recorded.find(|(asked, _)| *asked == query);
            if let Some((recorded, ours)) = recorded.and_then(|(_, r)| unequal(r, ours)) {
                let text = format!(
                    "after restoring the snapshot, the query {} has another answer\n  \
                     recorded:     {recorded}\n  this program: {ours}",
                    shown(query)
                );
                return Err(Fault::at(index, text).and(fix(LOSSY_RESTORE)));
            }
        }
        Ok(Restored { index, view, added })
    }

    /// Checks that a snapshot would not hold this program, whatever the recording ignores (R77). An
    /// older program may drop the fields of a newer snapshot.
    fn keeps_fields(&self, snapshot: &Checkpoint) -> Result<(), Fault> {
        let types = self.session.program.types.filter(|_| !self.is_older());
        let Some(lost) = types.and_then(|types| (types.lost)(&snapshot.state.bytes)) else {
            return Ok(());
        };
        let text = format!("a node would be held, because this program does not know {lost}");
        Err(Fault::at(snapshot.index, text).and(fix(UNDECLARED)))
    }

    /// Applies the entries after the snapshot `from`, or all. A replay from a snapshot compares
    /// only the next and the final state, which bounds the cost of a long log.
    async fn replay(
        &self,
        replica: &mut Replica<'_>,
        from: Option<Index>,
        entries: &[(Entry, Reply)],
        states: &[Restored],
    ) -> Result<(), Fault> {
        // The last index at which the state was equal, and the number of entries since then.
        let (mut equal_at, mut unchecked) = (from.unwrap_or(0), 0);
        let mut entries = entries.iter().filter(|(e, _)| Some(e.index) > from).peekable();
        let later: Vec<_> = states.iter().filter(|state| Some(state.index) > from).collect();
        for (n, state) in later.iter().enumerate() {
            let mut last = None;
            while let Some((entry, reply)) = entries.next_if(|(e, _)| e.index <= state.index) {
                self.apply(replica, entry, reply).await?;
                (last, unchecked) = (Some(entry), unchecked + 1);
            }
            if from.is_none() || n == 0 || n + 1 == later.len() {
                let view = replica.view().await?;
                let context = match (last, unchecked) {
                    (Some(entry), 1) => cause(entry),
                    (Some(_), _) => format!("the states were equal after entry {equal_at}"),
                    (None, _) => "this is the initial state".to_owned(),
                };
                self.same_state(state, &view, &context)?;
                (equal_at, unchecked) = (state.index, 0);
            }
        }
        Ok(())
    }

    async fn apply(
        &self,
        replica: &mut Replica<'_>,
        entry: &Entry,
        recorded: &Reply,
    ) -> Result<(), Fault> {
        let index = entry.index;
        let with_command = |fault: Fault| fault.and(cause(entry));
        // A node would list the defaults of a command for an older program. Without the types, the
        // recording cannot do that.
        replica.may_drop = self.is_older() && !self.has_types;
        let ours = replica.apply(entry, self.version).await.map_err(with_command);
        let ours = ours.map_err(|fault| match self.session.program.types {
            Some(_) => fault.and(fix(self.direction.changed_apply())),
            None => self.unreadable(Part::Command, fault),
        })?;
        // A reply may be decoded on another node than the one that encoded it.
        if let Ok(recorded) = recorded
            && (!entry.is_wake || recorded.value.is_some())
        {
            let decoded = self.decode(Part::Reply, index, recorded)?;
            self.same_value(Part::Reply, index, recorded, decoded.as_ref())?;
        }
        let ignores_replies = self.session.program.ignored.iter().any(|f| f == Part::Reply.root());
        let fault = match (recorded, &ours) {
            (Ok(Data { value: Some(recorded), .. }), Ok(Data { value: Some(ours), .. })) => {
                self.compare(Part::Reply, recorded, ours).err().map(|d| self.differs(index, d))
            }
            // A node compares which commands were rejected in any case.
            _ if ignores_replies && recorded.is_ok() == ours.is_ok() => None,
            _ if entry.is_wake && !self.has_types => None,
            _ => unequal(recorded, &ours).map(|(recorded, ours)| {
                let both = format!("recorded:     {recorded}\n  this program: {ours}");
                Fault::at(index, "the reply differs").and(both)
            }),
        };
        if let Some(fault) = fault {
            return Err(with_command(fault).and(fix(self.direction.changed_apply())));
        }

        let digests = entry.digest.zip(replica.reply_digest()).filter(|_| self.has_same_format);
        if digests.is_some_and(|(recorded, ours)| recorded != ours) {
            let [recorded, ours] =
                [recorded, &ours].map(|r| r.as_ref().map_or_else(Clone::clone, show));
            let fault =
                Fault::at(index, "a node would be held, because the reply has another form");
            let fault = fault.and(format!("recorded:     {recorded}\n  this program: {ours}"));
            return Err(with_command(fault).and(fix(OTHER_FORM)));
        }
        Ok(())
    }

    /// Checks that the log has led to the same state as the snapshot.
    fn same_state(&self, restored: &Restored, view: &View, context: &str) -> Result<(), Fault> {
        let Program { queries, ignored, .. } = self.session.program;
        let report = |fault: Fault, (snapshot, log): (String, String), remedy: &str| {
            let both = format!("from the recorded snapshot: {snapshot}\n  from the log: {log}");
            Err(fault.and(both).and(context).and(fix(remedy)))
        };
        let (index, remedy) = (restored.index, self.direction.changed_apply());
        if let Some((expected, found)) = restored.view.value.as_ref().zip(view.value.as_ref()) {
            // Only the digest knows which lists are built from a `HashMap` during serialization.
            if view.digest.is_some() && view.digest == restored.view.digest {
                return Ok(());
            }
            let Err(d) = compare_exactly(Part::State.root(), expected, found, ignored) else {
                return Ok(());
            };
            let is_new = restored.added.iter().any(|(added, _)| d.path.is_within(added));
            let remedy = if is_new { FILLED_EARLY } else { &remedy };
            return report(at_path(index, d.path), (d.old, d.new), remedy);
        }
        for (query, (expected, found)) in
            queries.iter().zip(restored.view.answers.iter().zip(&view.answers))
        {
            if let Some(both) = unequal(expected, found) {
                let text = format!("the answer to the query {} differs", shown(query));
                return report(Fault::at(index, text), both, &remedy);
            }
        }
        match restored.view.digest.zip(view.digest) {
            Some((expected, found)) if expected != found => {
                let fault = Fault::at(index, "Store::digest differs; a query may show where");
                report(fault, (format!("{expected:016x}"), format!("{found:016x}")), &remedy)
            }
            _ => Ok(()),
        }
    }
}

/// An old node gets the default of a dropped field back when it is upgraded. The old program does
/// not know that default, but a field with two values cannot always have had it.
fn dropped_fields_are_constant(states: &[Restored]) -> Result<(), Fault> {
    let mut first = BTreeMap::new();
    for state in states {
        for (path, value) in &state.added {
            let (earlier, before) = *first.entry(&path.field).or_insert((path, value));
            if before != value {
                let (value, before, earlier) = (value.shown(), before.shown(), &earlier.exact);
                let both = format!(
                    "recorded:     {value}, and before that {before} at {earlier}\n  \
                     this program: no such field"
                );
                return Err(at_path(state.index, path.clone()).and(both).and(fix(FILLED_EARLY)));
            }
        }
    }
    Ok(())
}

fn at_path(entry: Index, path: Path) -> Fault {
    Fault { entry, text: format!("{} differs", path.exact), field: Some(path.field) }
}

fn fix(remedy: impl AsRef<str>) -> String {
    format!("Fix: {}", remedy.as_ref())
}

/// The line of a report that names an entry.
fn cause(entry: &Entry) -> String {
    match entry.is_wake {
        true => "this entry is the wake for a timer that was pending after the last command".into(),
        false => format!("command: {}", show(&entry.command)),
    }
}

fn show(data: &Data) -> String {
    data.value.as_ref().map_or_else(|| shown(&data.bytes), Value::shown)
}

/// Both replies as text, if their bytes differ or only one is a rejection.
fn unequal(one: &Reply, other: &Reply) -> Option<(String, String)> {
    let answer = |reply: &Reply| match reply {
        Ok(data) => Answer::Ok(data.bytes.clone()),
        Err(reason) => Answer::Rejected(reason.clone()),
    };
    let bytes = [one, other].map(|reply| reply.as_ref().ok().map(|data| &data.bytes));
    // A recording of an earlier release holds the lists of bytes in a typed reply as arrays.
    #[cfg(feature = "typed")]
    let bytes = bytes.map(|bytes| {
        bytes.map(|bytes| crate::state::typed::unpack(bytes).unwrap_or_else(|| bytes.clone()))
    });
    (bytes[0] != bytes[1]).then(|| answer(one).pair(&answer(other)))
}

#[cfg(all(test, feature = "typed"))]
mod tests {
    use super::*;

    #[test]
    fn a_packed_reply_equals_the_array_of_an_earlier_release() {
        let reply = |parts: &[&[u8]]| Ok(Data { bytes: parts.concat(), value: None });
        let array = reply(&[&[0xdc, 0, 64], &[7; 64]]);
        let packed = |byte| reply(&[&[0xc4, 64], &[byte; 64], &[0xc1, 3]]);
        assert!(unequal(&array, &packed(7)).is_none() && unequal(&array, &packed(8)).is_some());
    }
}
