//! Retries a call on Windows while another program holds the file.
//!
//! Virus scanners, indexers and backup programs open new files for a moment. A call that fails
//! because of them has changed nothing.

use std::io;
use std::time::Duration;

/// The pause before the first retry. Each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(1);
/// After this many retries, about two seconds in all, the error is returned.
const RETRIES: u32 = 11;

/// The transient errors of a call that takes a path: `ERROR_ACCESS_DENIED`,
/// `ERROR_SHARING_VIOLATION`, `ERROR_LOCK_VIOLATION`, `ERROR_DELETE_PENDING`. The first also means
/// a missing permission, which is therefore reported late.
pub(super) const BY_NAME: &[i32] = &[5, 32, 33, 303];
/// The transient errors of a call on an open file: `ERROR_LOCK_VIOLATION`,
/// `ERROR_USER_MAPPED_FILE`.
pub(super) const BY_HANDLE: &[i32] = &[33, 1224];

/// Repeats `call` while it fails with one of the `transient` error codes.
#[cfg(windows)]
pub(super) fn retry<T>(transient: &[i32], call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let sleep = |pause| {
        #[cfg(test)]
        drop(super::tests::SCANNER.take());
        std::thread::sleep(pause);
    };
    retry_with(sleep, transient, call)
}

fn retry_with<T>(
    mut sleep: impl FnMut(Duration),
    transient: &[i32],
    mut call: impl FnMut() -> io::Result<T>,
) -> io::Result<T> {
    for retry in 0..RETRIES {
        match call() {
            Err(e) if super::has_code(&e, transient) => sleep(FIRST_PAUSE * (1 << retry)),
            done => return done,
        }
    }
    call()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error code that is returned, and the milliseconds slept.
    fn run(transient: &[i32], code: i32, failures: usize) -> (Option<i32>, u128) {
        let (mut errors, mut slept) = (std::iter::repeat_n(code, failures), 0);
        let call = || errors.next().map(io::Error::from_raw_os_error).map_or(Ok(()), Err);
        let result = retry_with(|pause| slept += pause.as_millis(), transient, call);
        (result.err().and_then(|e| e.raw_os_error()), slept)
    }

    #[test]
    fn only_transient_errors_are_retried_and_for_two_seconds_at_most() {
        assert_eq!(run(BY_NAME, 32, 3), (None, 7));
        assert_eq!(run(BY_NAME, 5, 11), (None, 2047));
        assert_eq!(run(BY_NAME, 5, 12), (Some(5), 2047));
        assert_eq!(run(BY_NAME, 112, 1), (Some(112), 0));
        assert_eq!(run(BY_HANDLE, 1224, 1), (None, 1));
        assert_eq!(run(BY_HANDLE, 5, 1), (Some(5), 0));
    }
}
