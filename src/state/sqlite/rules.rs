//! The rules by which an entry is applied. They change only with its protocol version.

use crate::base::protocol::DATABASE_RULES;
use crate::store::Context;

/// Decides the result of an entry (R53). Its number is the format of a file or a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rules {
    /// Those of 0.3.0.
    #[default]
    Original = 1,
    /// Those from the protocol version `DATABASE_RULES` on. They compare as greater than
    /// `Original`.
    Current = 2,
}

impl Rules {
    pub(super) fn of(context: &Context) -> Self {
        if context.protocol >= DATABASE_RULES { Self::Current } else { Self::Original }
    }

    pub(super) fn of_format(format: i64) -> Result<Self, String> {
        let known = [Self::Original, Self::Current].into_iter().find(|own| *own as i64 == format);
        known.ok_or_else(|| {
            format!(
                "it has format {format}, which this release of raftline cannot read: upgrade it"
            )
        })
    }
}
