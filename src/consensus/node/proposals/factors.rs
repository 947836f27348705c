//! The factors of R69. The comment of each one names a test that fails without it, which
//! means with the value that removes its effect: 0, 1 or infinity.
//!
//! Times are in seconds. A factor whose name ends in `_SHARE` is a share of
//! `Config::request_timeout`, unless its comment says otherwise.

// The estimate of the Store's speed: `cost`.

/// The weight that the earlier batches keep when another one is measured.
/// Without it, `r69_a_sync_that_becomes_slow_is_not_put_down_to_the_commands` fails.
pub(super) const DECAY: f64 = 0.75;
/// The time of a command until the first batch is measured.
/// Without it, `r69_a_store_that_was_never_measured_gets_a_burst_in_parts` fails.
pub(super) const FIRST_GUESS: f64 = 100e-6;
/// At least this part of a batch's time is put down to its commands. Otherwise a Store that has
/// only had lone commands would seem to take any number of them for free.
/// Without it, `r69_a_store_that_has_had_only_lone_commands_does_not_get_a_whole_import` fails.
pub(super) const LEAST_COMMAND_PART: f64 = 0.25;
/// The sizes of the batches show a slope only if they deviate by more than this part of their mean.
/// Otherwise noise would decide it.
/// Without it, `r69_an_overloaded_store_whose_speed_varies_replies_in_time` fails.
pub(super) const LEAST_SPREAD: f64 = 1. / 3.;
/// Batches below this size cannot shrink enough to show their fixed time, so a larger one is tried.
/// Without it, `r69_slow_syncs_neither_keep_the_batches_small_nor_shed_a_burst` fails.
pub(super) const SMALL_BATCH: f64 = 4.;
/// That batch is this many times as large, and one command more.
/// Without it, `r69_batches_of_a_few_commands_grow_quickly_once_syncs_have_become_slow` fails.
pub(super) const TRIAL_GROWTH: f64 = 2.;

// The work that the log may hold for the Stores: `pacing`.

/// The work in a portion. The replies of a batch come at its end, so a portion can add this much to
/// the wait of a caller.
/// Without it, `r69_a_long_request_timeout_does_not_lengthen_the_wait_beside_an_import` fails.
pub(super) const PORTION: f64 = 0.125;
/// With a short timeout, a portion has at most this much work instead.
/// Without it, `r69_a_short_request_timeout_shortens_the_wait_beside_an_import` fails.
pub(super) const PORTION_SHARE: f64 = 1. / 40.;
/// A portion grows by this many times the fixed time of a batch, so that the Store spends most of
/// its time on commands.
/// Without it, `r69_an_overloaded_store_with_syncs_spends_most_of_its_time_on_commands` fails.
pub(super) const BATCH_FACTOR: f64 = 8.;
/// It grows to this at most.
/// Without it, `r69_the_batches_of_a_store_with_slow_syncs_end_in_time_for_most_callers` fails.
pub(super) const LONGEST_PORTION_SHARE: f64 = 0.25;
/// The Store applies one portion, and finds the next one ready.
/// Without it, `r69_a_burst_waits_before_the_log_and_is_applied_although_its_callers_have_gone`
/// fails.
pub(super) const PORTIONS_IN_LOG: f64 = 2.;
/// A follower has applied this many heartbeats of work more than it has reported.
/// Without it, `r69_the_fastest_voter_sets_the_pace` fails.
pub(super) const REPORT_HEARTBEATS: f64 = 2.;

// The bytes that may wait for their commit: `window`.

/// The longest time that a commit should take.
/// Without it, `r69_an_overloaded_link_stays_useful_and_recovers` fails.
pub(super) const COMMIT_SHARE: f64 = 0.5;
/// In bytes. The commit of a small entry shows the round trip, and not the speed of the link.
/// Without it, `r69_the_commit_of_a_small_entry_does_not_delay_a_moderate_burst` fails.
pub(super) const LEAST_WINDOW: f64 = 1e6;
/// In bytes. Only a commit with fewer can show that the round trip has grown.
/// Without it, `r69_the_time_of_many_bytes_is_not_taken_for_the_round_trip` fails.
pub(super) const LIGHT_COMMIT: u64 = 125_000;

// The wait of a held command: `forecast`.

/// Once an entry has waited this long for its commit, the network or the disks count as the limit.
/// Without it, `r69_an_overloaded_link_stays_useful_and_recovers` fails.
pub(super) const SLOW_COMMIT_SHARE: f64 = 0.25;
/// The fixed time of this many batches passes before a reply: the running one, and the command's
/// own.
/// Without it, `r69_the_forecast_of_a_reply_includes_slow_syncs` fails.
pub(super) const BATCHES_TO_REPLY: f64 = 2.;
/// An estimate of a wait may be wrong by this factor, in either direction.
/// Without it, `r69_a_store_that_is_briefly_a_little_slower_causes_no_refusal` fails.
pub(super) const TOLERANCE: f64 = 1.25;
/// A command that is not refused may be appended a tick later, and behind this many further
/// portions.
/// Without it, `r69_an_overloaded_store_whose_speed_varies_replies_in_time` fails.
pub(super) const SLACK_PORTIONS: f64 = 2.;

// Lists: `passing` and `shedding`.

/// A list has time to spare if it could wait this many times for the whole queue, because further
/// parts of it may follow.
/// Without it, `r69_other_commands_pass_a_list_unless_it_needs_all_its_time` fails.
pub(super) const LIST_MARGIN: f64 = 2.;
/// It must also keep this reserve, for a pause of the Store or an election.
/// Without it, `r69_other_commands_pass_a_list_unless_it_needs_all_its_time` fails.
pub(super) const LIST_RESERVE_SHARE: f64 = 0.5;
/// A deadline is earlier than another one only by more than this many heartbeats, because that of a
/// forwarded command also depends on the delay of its request.
/// Without it, `r69_a_deadline_that_is_only_a_moment_earlier_passes_no_list` fails.
pub(super) const JITTER_HEARTBEATS: f64 = 1.;
/// A list with more work is an *import*. The forecast for it may be far off, so it needs time for
/// only this much work in order to begin.
/// Without it, `r69_an_import_that_looks_hopeless_begins_and_is_only_cut` fails.
pub(super) const IMPORT_SHARE: f64 = 0.5;
