//! Silent corruption: every single bit of the files in a data directory is flipped in turn.
//!
//! Each flip must be reported as corruption with file and offset, be harmless, or lose only the
//! last write of a log that was not closed cleanly. Such a loss must be reported, and must not
//! include a vote.

use std::path::{Path, PathBuf};

use super::life::{Allowed, End, LOG_DIR, Life, SNAPSHOT_DIR, body, load};
use super::report::{Counts, Outcome, run_cases};
use super::script::{Step, scripts};
use super::{Options, Report, SEGMENTS};
use crate::error::StorageError;
use crate::storage::log::wal::newer::with_unknown_record;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::testing::vfs::FaultyVfs;
use crate::testing::vfs::disk::{Disk, Op};

/// The files of a data directory, and its contents before and after the last write.
struct Image {
    name: String,
    segment: u64,
    disk: Disk,
    /// The state before the last step, then every state that the step passes through.
    allowed: Allowed,
    sealed: bool,
}

impl Image {
    fn new(name: &str, segment: u64, steps: &[Step]) -> Result<Self, String> {
        let vfs = FaultyVfs::recording(Disk::default());
        let mut life = Life::new(&vfs, segment, Allowed::nothing());
        life.open().map_err(End::describe)?;
        for step in steps {
            life.live_through(step)?;
        }
        // The states that were allowed during the last step, together with its result.
        let last = life.allowed.clone();
        let in_flight = life.marks.iter().rev().find(|(_, a)| !a.is_idle());
        let logs = in_flight.map_or_else(|| last.logs.clone(), |(_, a)| a.logs.clone());
        let mut allowed = Allowed { logs, ..last };
        // The final state comes first, because a harmless flip leaves that one.
        allowed.logs.reverse();
        Ok(Self { name: name.to_owned(), segment, disk: vfs.disk(), allowed, sealed: false })
    }

    /// The log after these steps and a clean shutdown. Only the seal shows that its last write was
    /// complete.
    fn closed(name: &str, segment: u64, steps: &[Step]) -> Result<Self, String> {
        let vfs = FaultyVfs::recording(Disk::default());
        let mut life = Life::new(&vfs, segment, Allowed::nothing());
        life.open().map_err(End::describe)?;
        for step in steps {
            life.live_through(step)?;
        }
        life.close().map_err(End::describe)?;
        let allowed = life.allowed.clone();
        drop(life);
        Ok(Self {
            name: format!("{name}, closed"),
            segment,
            disk: vfs.disk(),
            allowed,
            sealed: true,
        })
    }

    /// The log after these steps, a kill, a restart and a clean shutdown.
    fn restarted(name: &str, segment: u64, steps: &[Step]) -> Result<Self, String> {
        let mut image = Self::new(name, segment, steps)?;
        let vfs = FaultyVfs::on(image.disk);
        let end = image.allowed.log().clone();
        let mut life = Life::new(&vfs, segment, image.allowed.with_log(end));
        life.open().map_err(End::describe)?;
        life.close().map_err(End::describe)?;
        image.allowed = life.allowed.clone();
        image.name.push_str(", restarted and closed");
        drop(life);
        Ok(Self { disk: vfs.disk(), sealed: true, ..image })
    }

    fn files(&self) -> Vec<PathBuf> {
        self.disk.paths().map(|p| p.to_path_buf()).collect()
    }

    /// A copy of the files, in which one has other contents.
    fn with_file(&self, path: &Path, bytes: Vec<u8>) -> FaultyVfs {
        let vfs = FaultyVfs::on(self.disk.clone());
        vfs.set_contents(path, bytes);
        vfs
    }

    /// Flips one bit of a file and checks the result.
    fn flip(&self, path: &Path, bit: usize, counts: &mut Counts) -> Result<(), String> {
        let mut bytes = self.disk.contents(path).ok_or("the file is missing")?.to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        let vfs = self.with_file(path, bytes);
        let verdict = if path.starts_with(SNAPSHOT_DIR) {
            self.check_snapshots(&vfs, path)
        } else {
            self.check_log(&vfs, path)
        };
        let name = verdict.map_err(|e| {
            format!("{}: bit {bit} (byte {}) of {}: {e}", self.name, bit / 8, path.display())
        })?;
        counts.add(name, 1);
        Ok(())
    }

    fn check_log(&self, vfs: &FaultyVfs, path: &Path) -> Result<&'static str, String> {
        let end = self.allowed.log().clone();
        let opened = load(vfs, self.segment);
        let is_identity = path.ends_with("identity");
        match opened {
            Err(StorageError::Corrupt { path: named, offset, reason, remedy }) => {
                let length = vfs.contents(&named).map_or(0, |bytes| bytes.len() as u64);
                if remedy.is_empty() || reason.is_empty() || !named.starts_with(LOG_DIR) {
                    return Err(format!("refused without remedy or file: {}", named.display()));
                }
                if offset > length {
                    return Err(format!("refused at offset {offset} of {length}"));
                }
                Ok(match (is_identity, named == path) {
                    (true, _) => "identity: refused",
                    (false, true) => "log: refused in its file",
                    (false, false) => "log: refused by its neighbour",
                })
            }
            Err(StorageError::Foreign { path: named, .. }) if named == path => Ok(if is_identity {
                "identity: refused as foreign"
            } else {
                "log: refused as foreign"
            }),
            Err(other) => Err(format!("unexpected: {other}")),
            Ok(_) if is_identity => Err("a damaged identity was accepted".to_owned()),
            Ok((found, tail)) => {
                if (found.hard_state.term, found.hard_state.vote)
                    != (end.hard_state.term, end.hard_state.vote)
                {
                    return Err(format!("a vote changed: {:?}", found.hard_state));
                }
                if found == end {
                    return Ok("log: harmless");
                }
                if self.sealed {
                    return Err(format!("a closed log lost something: {found:?}"));
                }
                self.allowed.check(&found)?;
                tail.map(|_| "log: last write dropped, reported")
                    .ok_or_else(|| "the last write was dropped silently".to_owned())
            }
        }
    }

    /// Replaces the last record of each segment with an unknown one, as a newer release might
    /// write. The log must refuse to open unless it does not need that record.
    fn meet_newer_release(&self, counts: &mut Counts) -> Result<(), String> {
        for path in self.files() {
            let Some(bytes) = self.disk.contents(&path).and_then(with_unknown_record) else {
                continue;
            };
            match load(&self.with_file(&path, bytes), self.segment) {
                Err(StorageError::Foreign { .. }) => {
                    counts.add("log: record of a newer release, refused", 1);
                }
                Ok((found, _)) if found == *self.allowed.log() => {}
                other => {
                    let (image, file) = (&self.name, path.display());
                    return Err(format!("{image}: {file} ends with a newer record: {other:?}"));
                }
            }
        }
        Ok(())
    }

    /// Removes one file of the log at a time, and cuts it in half. The log must be refused or whole.
    /// Only in a log that was not closed may the cut stay unnoticed (R73).
    fn lose_each_segment(&self, counts: &mut Counts) -> Result<(), String> {
        for path in self.files().iter().filter(|p| p.extension().is_some_and(|e| e == "seg")) {
            let mut without = self.disk.clone();
            without.apply(&Op::Remove(path.as_path().into()));
            let bytes = self.disk.contents(path).unwrap_or_default();
            let used = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
            let cut = self.sealed.then(|| self.with_file(path, bytes[..used / 2].to_vec()));

            for vfs in cut.into_iter().chain([FaultyVfs::on(without)]) {
                match load(&vfs, self.segment) {
                    Err(StorageError::Corrupt { .. }) => {
                        counts.add("log: a lost segment, refused", 1)
                    }
                    Ok((found, _)) if found == *self.allowed.log() => {}
                    other => {
                        return Err(format!(
                            "{}: {} is lost: {other:?}",
                            self.name,
                            path.display()
                        ));
                    }
                }
            }
        }
        Ok(())
    }

    /// Removes all segments. The log must not be taken for an empty one.
    fn lose_segments(&self, counts: &mut Counts) -> Result<(), String> {
        let mut disk = self.disk.clone();
        for path in self.files().iter().filter(|p| p.extension().is_some_and(|e| e == "seg")) {
            disk.apply(&Op::Remove(path.as_path().into()));
        }
        let vfs = FaultyVfs::on(disk);
        match load(&vfs, self.segment) {
            Err(StorageError::Corrupt { .. }) => {
                counts.add("log: all segments missing, refused", 1);
                Ok(())
            }
            other => Err(format!("{}: all segments are missing: {other:?}", self.name)),
        }
    }

    fn check_snapshots(&self, vfs: &FaultyVfs, path: &Path) -> Result<&'static str, String> {
        let vfs = std::sync::Arc::new(vfs.clone());
        let dir = SnapshotDir::open(vfs, SNAPSHOT_DIR).map_err(|e| e.to_string())?;
        for position in &self.allowed.kept {
            match dir.open_snapshot(*position).and_then(|reader| reader.read_all()) {
                Ok(bytes) if bytes == body(*position) => {}
                Ok(_) => return Err("other bytes were believed".to_owned()),
                Err(StorageError::Corrupt { path: named, .. }) if named == path => {
                    return Ok("snapshot: refused");
                }
                Err(StorageError::Foreign { path: named, .. }) if named == path => {
                    return Ok("snapshot: refused as foreign");
                }
                Err(other) => return Err(format!("unexpected: {other}")),
            }
        }
        Err("a damaged snapshot was accepted".to_owned())
    }
}

fn images() -> Result<Vec<Image>, String> {
    let mut images = Vec::new();
    for (number, (name, steps)) in scripts().into_iter().enumerate() {
        let segment = SEGMENTS[number % SEGMENTS.len()];
        images.push(Image::new(name, segment, &steps)?);
        images.push(Image::restarted(name, segment, &steps)?);
        // Half of each script is tried as well, because the end of a script may have little that
        // can go wrong.
        let half = &steps[..steps.len() / 2 + 1];
        if half.iter().any(|step| matches!(step, Step::LimitSpace(_))) {
            // The last call may have failed, so its intermediate states do not describe a last
            // write that may be dropped.
            continue;
        }
        let name = format!("half of {name}");
        images.push(Image::new(&name, segment, half)?);
        images.push(Image::closed(&name, segment, half)?);
    }
    Ok(images)
}

/// Flips every bit, or one in `stride`, in the files of several data directories: logs of several
/// segments, closed or not, with reused files; identities; snapshots. Each directory is a case.
pub fn flips(options: &Options) -> Report {
    let images = match images() {
        Ok(images) => images,
        Err(what) => {
            let failure = Some(super::Failure { case: 0, what });
            return Report { failure, ..Report::default() };
        }
    };
    let stride = options.stride.max(1);
    run_cases(options.jobs, options.cases(images.len() as u64), u64::MAX, |case| {
        let mut outcome = Outcome::default();
        let image = usize::try_from(case).ok().and_then(|case| images.get(case));
        let Some(image) = image else { return outcome };
        let counts = &mut outcome.counts;
        let lost = image.lose_segments(counts).and_then(|()| image.lose_each_segment(counts));
        let newer = lost.and_then(|()| image.meet_newer_release(counts));
        let result = newer.and_then(|()| {
            image.files().iter().try_for_each(|path| {
                let bits = image.disk.contents(path).map_or(0, <[u8]>::len) * 8;
                (0..bits).step_by(stride).try_for_each(|bit| {
                    counts.add("bits", 1);
                    image.flip(path, bit, counts)
                })
            })
        });
        outcome.failure = result.err();
        outcome
    })
}
