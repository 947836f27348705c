//! Runs work on a whole state away from the user's runtime, whose other tasks it would block.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use crate::base::{system, tasks};
use crate::error::{Error, Result};

/// Runs `work` on a blocking thread if the state `is_large`, and otherwise at once. A panic
/// continues in the caller.
pub(super) async fn run<T: Send + 'static>(
    is_large: bool,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    // A test may call a Store on another executor.
    if !is_large || system::is_simulated() || tokio::runtime::Handle::try_current().is_err() {
        return Ok(work());
    }
    let done = tasks::blocking(|| catch_unwind(AssertUnwindSafe(work))).await;
    Ok(done.map_err(Error::fatal)?.unwrap_or_else(|panic| resume_unwind(panic)))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Mutex;
    use std::thread::{ThreadId, current};

    use serde::{Deserialize, Deserializer, Serialize};

    use crate::base::lock::lock;
    use crate::state::typed::{Machine, StateMachine};
    use crate::store::{Context, Store};

    /// The threads that have reached the end of a large state, or freed one.
    static THREADS: Mutex<Vec<ThreadId>> = Mutex::new(Vec::new());

    #[derive(Serialize, Deserialize)]
    struct Large(Vec<String>, End);

    struct End;

    impl Serialize for End {
        fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            lock(&THREADS).push(current().id());
            serializer.serialize_unit()
        }
    }

    impl<'de> Deserialize<'de> for End {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            <()>::deserialize(deserializer).map(|()| Self)
        }
    }

    impl Drop for End {
        fn drop(&mut self) {
            lock(&THREADS).push(current().id());
        }
    }

    impl StateMachine for Large {
        type Command = ();
        type Reply = ();

        fn apply(&mut self, (): (), _: &Context) {}
    }

    #[tokio::test]
    async fn r41_a_large_state_is_not_encoded_hashed_decoded_or_freed_on_the_runtime() {
        let mut machine = Machine::<Large>::new(Large(vec!["a".repeat(100); 2000], End));
        let capture = machine.capture().await.unwrap();
        let write = || {
            let mut bytes = Vec::new();
            capture.write_to(&mut bytes).map(|()| bytes).unwrap()
        };
        let bytes = tokio::task::spawn_blocking(write).await.unwrap();
        assert!(machine.digest().await.unwrap().is_some());
        machine.restore(&bytes).await.unwrap();

        let threads = lock(&THREADS).clone();
        assert!(threads.len() >= 3 && !threads.contains(&current().id()), "{threads:?}");
    }
}
