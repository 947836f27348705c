//! What a node reports about its start, beside the fields of an `InfoAnswer`.
//!
//! That message is released and can get no field, so this travels as words in its `reason`, which no
//! release reads. A reader ignores the words that it does not know.

use std::fmt;

use crate::base::pb::InfoAnswer;

/// The first word.
const PREFIX: &str = "standing";

/// A fingerprint of what a Store holds before the log has changed it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    /// The length of its snapshot in bytes. 0 if that is known to hold nothing.
    pub(crate) size: u64,
    /// The hash of that snapshot.
    pub(crate) hash: u64,
    /// The Store's digest, which is the same if snapshots differ only in order; or else `hash`.
    pub(crate) digest: u64,
    /// Identifies the program. Only the digests and sizes of one program are comparable (R33).
    pub(crate) program: u64,
}

impl Contents {
    /// By how many bytes the snapshot of an empty Store may differ between versions of a program.
    pub(crate) const MARGIN: u64 = 1024;

    /// Whether both are known to be the same state.
    pub(crate) fn equals(&self, other: &Self) -> bool {
        (self.size, self.hash) == (other.size, other.hash)
            || (self.program, self.digest) == (other.program, other.digest)
    }

    /// Whether these contents win over `other` at a bootstrap (R48). False if either is unknown.
    pub(crate) fn exceed(these: Option<Self>, other: Option<Self>) -> bool {
        let exceeds =
            |(a, b): (Self, Self)| a.program == b.program && a.size > b.size && !a.equals(&b);
        these.zip(other).is_some_and(exceeds)
    }

    /// The inverse of `Display`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut numbers = text.split('-').map(|digits| u64::from_str_radix(digits, 16).ok());
        let mut next = || numbers.next().flatten();
        Some(Self { size: next()?, hash: next()?, digest: next()?, program: next()? })
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { size, hash, digest, program } = self;
        write!(f, "{size:x}-{hash:x}-{digest:x}-{program:x}")
    }
}

/// How far the start of a node is, and what it brings along.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Standing {
    /// Whether `own` is valid.
    pub(crate) is_measured: bool,
    /// Whether the node is a member, and `initial` is valid.
    pub(crate) is_settled: bool,
    /// The contents with which its Store has begun this run. A settled node reports them only if
    /// its program supplies them at every start.
    pub(crate) own: Option<Contents>,
    /// Whether that Store keeps its state across restarts.
    pub(crate) is_durable: bool,
    /// The initial contents of its cluster.
    pub(crate) initial: Option<Contents>,
    /// Whether it is meant not to vote (`Config::auto_promote`).
    pub(crate) is_learner: bool,
    /// Without a cluster: how many of the `places` in its answer are on its own list. They come first.
    pub(crate) listed: usize,
    /// Whether the address of the node that has asked is on its list.
    pub(crate) lists_sender: bool,
}

impl Standing {
    /// The standing in an answer. None if the node runs a release before 0.5.
    pub(crate) fn of(info: &InfoAnswer) -> Option<Self> {
        let words = info.reason.strip_prefix(PREFIX)?;
        let value =
            |name| words.split(' ').find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        let is_set = |name| value(name) == Some("true");
        Some(Self {
            is_measured: is_set("measured"),
            is_settled: is_set("settled"),
            own: value("own").and_then(Contents::parse),
            initial: value("initial").and_then(Contents::parse),
            is_durable: is_set("durable"),
            is_learner: is_set("learner"),
            listed: value("listed").and_then(|count| count.parse().ok()).unwrap_or(0),
            lists_sender: is_set("lists-sender"),
        })
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = [
            ("measured", self.is_measured),
            ("settled", self.is_settled),
            ("durable", self.is_durable),
            ("learner", self.is_learner),
            ("lists-sender", self.lists_sender),
        ];
        let Self { own, initial, listed, .. } = self;
        write!(f, "{PREFIX} listed={listed}")?;
        flags
            .iter()
            .filter(|(_, is_set)| *is_set)
            .try_for_each(|(name, _)| write!(f, " {name}=true"))?;
        own.iter().try_for_each(|own| write!(f, " own={own}"))?;
        initial.iter().try_for_each(|initial| write!(f, " initial={initial}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(reason: &str) -> Option<Standing> {
        Standing::of(&InfoAnswer { reason: reason.to_owned(), ..InfoAnswer::default() })
    }

    #[test]
    fn a_standing_keeps_its_form_and_ignores_unknown_words() {
        let text = "standing listed=3 measured=true learner=true own=10-2-3-4";
        let own = Some(Contents { size: 16, hash: 2, digest: 3, program: 4 });
        let standing =
            Standing { is_measured: true, is_learner: true, listed: 3, own, ..Standing::default() };
        assert_eq!(standing.to_string(), text);
        assert_eq!(read(&format!("{text} later=1 initial=1-x")), Some(standing));
        assert_eq!(read("it has agreed to bootstrap a cluster"), None);
    }
}
