//! Tests of durable Stores whose captured state is serialized while they keep applying commands.

use std::io::Read as _;

use super::*;
use crate::store::durable::{Durable, DurableStore, Mark};
use crate::store::stream::{BoxError, Capture, Snapshot};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slip {
    None,
    /// The captured state changes with later commands.
    LiveView,
    /// Snapshots include the `Mark`, so a restore adopts the mark of another Store.
    ForeignMark,
    /// Serializing the captured state fails.
    NoView,
    /// `holds_no_data` is always true.
    HidesData,
}

/// What a database has committed.
#[derive(Clone, Default)]
struct Committed {
    bytes: Vec<u8>,
    mark: Option<Mark>,
}

struct Bytes {
    slip: Slip,
    held: Arc<Mutex<Committed>>,
}

impl DurableStore for Bytes {
    fn mark(&self) -> Result<Option<Mark>, BoxError> {
        Ok(self.held.lock().unwrap().mark)
    }

    fn apply(
        &mut self,
        batch: &[Command<'_>],
        mark: Mark,
    ) -> Result<Vec<Result<Vec<u8>, String>>, BoxError> {
        let mut held = self.held.lock().unwrap();
        let mut answers = Vec::new();
        for command in batch {
            held.bytes.extend(command.data);
            answers.push(match command.data {
                [_, 0] => Err("nothing".to_owned()),
                _ => Ok(held.bytes.len().to_string().into_bytes()),
            });
        }
        held.mark = Some(mark);
        Ok(answers)
    }

    fn query(&self, _query: &[u8]) -> Result<Vec<u8>, BoxError> {
        Ok(self.held.lock().unwrap().bytes.clone())
    }

    fn holds_no_data(&self) -> Result<bool, BoxError> {
        Ok(self.slip == Slip::HidesData || self.held.lock().unwrap().bytes.is_empty())
    }

    fn capture(&self) -> Result<Capture, BoxError> {
        let (slip, held) = (self.slip, self.held.clone());
        let view = held.lock().unwrap().clone();
        Ok(Capture::new(move |out| {
            match slip {
                Slip::None | Slip::HidesData => out.write_all(&view.bytes)?,
                Slip::LiveView => out.write_all(&held.lock().unwrap().bytes)?,
                Slip::ForeignMark => {
                    out.write_all(&view.mark.map_or([0; Mark::SIZE], Mark::to_bytes))?;
                    out.write_all(&view.bytes)?;
                }
                Slip::NoView => return Err("no view".into()),
            }
            Ok(())
        }))
    }

    fn restore(&mut self, snapshot: &mut Snapshot, mut mark: Mark) -> Result<(), BoxError> {
        let mut bytes = Vec::new();
        if self.slip == Slip::ForeignMark {
            let mut found = [0; Mark::SIZE];
            snapshot.read_exact(&mut found)?;
            if found != [0; Mark::SIZE] {
                mark = Mark::from_bytes(&found)?;
            }
        }
        snapshot.read_to_end(&mut bytes)?;
        *self.held.lock().unwrap() = Committed { bytes, mark: Some(mark) };
        Ok(())
    }
}

fn found(slip: Slip) -> std::result::Result<(), Broken> {
    let mut disks = BTreeMap::<usize, Arc<Mutex<Committed>>>::new();
    let open = move |replica| {
        let held = disks.entry(replica).or_default().clone();
        Durable::new(Bytes { slip, held }).unwrap()
    };
    find_durable(open, command, query, 0..20)
}

#[test]
fn a_store_in_a_database_passes_and_its_slips_are_caught() {
    found(Slip::None).unwrap();
    for (slip, law) in [
        (Slip::LiveView, Law::ViewStaysAsItIs),
        (Slip::ForeignMark, Law::KeepsItsDirectory),
        (Slip::NoView, Law::Total),
        (Slip::HidesData, Law::DataIsReported),
    ] {
        let broken = found(slip).expect_err("a slip");
        assert_eq!(broken.law, law, "{slip:?}: {broken}");
    }
}
