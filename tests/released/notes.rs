//! A program that uses what protocol version 5 added. `states_5.rs` writes a directory with it, and
//! the tests read that. Its types and formats must not change.

use std::path::Path;

use raftline::{Config, Context, Handle, Raft, Result, StateMachine};
use serde::{Deserialize, Serialize};

use super::books::{Task, logger, row};

pub(crate) const STATE: &str = "format-4";

/// `Some(None)` needs format 4.
pub(crate) type Note = Option<Option<usize>>;

/// Each command, with its token, its seed and its time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Notes(pub(crate) Vec<(Note, String)>);

impl Notes {
    pub(crate) fn rows(&self) -> Vec<String> {
        self.0.iter().map(|(note, row)| format!("{row} {note:?}")).collect()
    }
}

impl StateMachine for Notes {
    type Command = Note;
    type Reply = Note;
    const REFUSES_REUSED_KEYS: bool = true;

    fn apply(&mut self, note: Note, context: &Context) -> Note {
        self.0.push((note, row("note", context)));
        note
    }
}

/// Starts a cluster of one node on `root/1`.
pub(crate) fn lead(root: &Path, config: Config) -> Result<(Task, Handle<Notes>)> {
    let config = Config { data_dir: Some(root.join("1")), ..config };
    let (raft, handle) = Raft::typed("127.0.0.1:0", Notes::default(), logger(), config)?;
    Ok((Task(raft.mailbox(), tokio::spawn(raft.lead(1))), handle))
}
