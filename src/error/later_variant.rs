//! Decides whether an error of bincode rejects a command, or stops the node (R76).
//!
//! A variant just beyond those of this program comes from a newer version of it. The nodes of that
//! version apply the command, so a rejection here would lose an acknowledged write. Any other
//! malformed bytes are rejected on every node alike.
//!
//! The conversion for `?` decides, so that the Store sees the same error as the node: a database
//! then does not commit the entry. It learns from a task-local value that a command is applied.

use crate::base::protocol::LATER_VARIANTS;

/// No rollout adds more variants to one enum.
const MOST_ADDED: u64 = 32;

tokio::task_local! {
    /// The protocol version of the commands that the Store is applying.
    static APPLIED: u32;
}

/// Runs a call of `Store::apply_commands` for commands of this protocol version.
pub(crate) fn scope<F: Future>(protocol: u32, apply: F) -> impl Future<Output = F::Output> {
    APPLIED.scope(protocol, apply)
}

/// The error that stops the node, if this text of serde calls for one.
pub(super) fn check(text: &str) -> Option<super::Error> {
    // Older entries were rejected when they were first applied, and their replay must do the same.
    APPLIED.try_get().ok().filter(|protocol| *protocol >= LATER_VARIANTS)?;

    // serde reports the index only in its text.
    let numbers = text.strip_prefix("invalid value: integer `")?;
    let (index, known) = numbers.split_once("`, expected variant index 0 <= i < ")?;
    let is_near = index.parse::<u64>().ok()? < known.parse::<u64>().ok()? + MOST_ADDED;
    is_near.then(|| {
        super::Error::fatal(format!(
            "the command has an unknown variant ({text}), so a newer version of the program has \
             probably written it: upgrade this node. If all nodes fail here, the bytes are \
             malformed, and Store::check should refuse them"
        ))
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::error::Error;

    #[derive(Debug, serde::Deserialize)]
    enum Known {
        First,
        Second,
    }

    fn stops(bytes: &[u8]) -> bool {
        let error = Error::from(bincode::deserialize::<Known>(bytes).unwrap_err());
        !matches!(error, Error::Rejected(_))
    }

    #[tokio::test]
    async fn r76_only_a_near_variant_in_a_command_stops_the_node() {
        let variant = |index: u32| stops(&index.to_le_bytes());
        let found = scope(8, async { [variant(2), variant(33), variant(34), stops(&[2])] }).await;
        assert!(!scope(7, async { variant(2) }).await);
        assert_eq!(found, [true, true, false, false]);
        assert!(!variant(2), "a query or a check stops nothing");
    }
}
