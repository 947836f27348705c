//! The factors of R69. The comment of each one names a test that fails without it.
//!
//! Times are in seconds. A factor whose name ends in `_SHARE` is a share of
//! `Config::request_timeout`, unless its comment says otherwise.

// The estimate of the Store's speed: `cost`.

/// The weight that the earlier batches keep when another one is measured.
pub(super) const DECAY: f64 = 0.75;
/// The time of a command until the first batch is measured.
pub(super) const FIRST_GUESS: f64 = 100e-6;
/// At least this part of a batch's time is put down to its commands. Otherwise a Store that has only
/// had lone commands would seem to take any number of them for free.
pub(super) const LEAST_COMMAND_PART: f64 = 0.25;
/// The sizes of the batches show a slope only if they deviate by more than this part of their mean.
/// Otherwise noise would decide it.
pub(super) const LEAST_SPREAD: f64 = 1. / 3.;
/// Batches below this size cannot shrink enough to show their fixed time, so a larger one is tried.
pub(super) const SMALL_BATCH: f64 = 4.;
/// That batch is this many times as large, and one command more.
pub(super) const TRIAL_GROWTH: f64 = 2.;

// The work that the log may hold for the Stores: `pacing`.

/// The work in a portion. The replies of a batch come at its end, so a portion can add this much to
/// the wait of a caller.
pub(super) const PORTION: f64 = 0.125;
/// With a short timeout, a portion has at most this much work instead.
pub(super) const PORTION_SHARE: f64 = 1. / 40.;
/// A portion grows by this many times the fixed time of a batch, so that the Store spends most of its
/// time on commands.
pub(super) const BATCH_FACTOR: f64 = 8.;
/// It grows to this at most.
pub(super) const LONGEST_PORTION_SHARE: f64 = 0.25;
/// The Store applies one portion, and finds the next one ready.
pub(super) const PORTIONS_IN_LOG: f64 = 2.;
/// A follower has applied this many heartbeats of work more than it has reported.
pub(super) const REPORT_HEARTBEATS: f64 = 2.;

// The bytes that may wait for their commit: `window`.

/// The longest time that a commit should take.
pub(super) const COMMIT_SHARE: f64 = 0.5;
/// In bytes. The commit of a small entry shows the round trip, and not the speed of the link.
pub(super) const LEAST_WINDOW: f64 = 1e6;

// The wait of a held command: `forecast`.

/// Once an entry has waited this long for its commit, the network or the disks count as the limit.
pub(super) const SLOW_COMMIT_SHARE: f64 = 0.25;
/// The fixed time of this many batches passes before a reply: the running one, and the command's own.
pub(super) const BATCHES_TO_REPLY: f64 = 2.;
/// An estimate of a wait may be wrong by this factor, in either direction.
pub(super) const TOLERANCE: f64 = 1.25;
/// A command that is not refused may be appended a tick later, and behind this many further portions.
pub(super) const SLACK_PORTIONS: f64 = 2.;

// Lists: `passing` and `shedding`.

/// A list has time to spare if it could wait this many times for the whole queue, because further
/// parts of it may follow.
pub(super) const LIST_MARGIN: f64 = 2.;
/// It must also keep this reserve, for a pause of the Store or an election.
pub(super) const LIST_RESERVE_SHARE: f64 = 0.5;
/// A deadline is earlier than another one only by more than this many heartbeats, because that of a
/// forwarded command also depends on the delay of its request.
pub(super) const JITTER_HEARTBEATS: f64 = 1.;
/// A list with more work is an *import*. The forecast for it may be far off, so it needs time for
/// only this much work in order to begin.
pub(super) const IMPORT_SHARE: f64 = 0.5;
