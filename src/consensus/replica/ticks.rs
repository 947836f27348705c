//! Decides when the node ticks.
//!
//! Ticks keep the period and the phase that they had at the start. The phase differs between nodes,
//! so followers that lose their leader do not campaign at the same moment. A pause counts as one
//! tick: if missed ticks were made up for, every node would campaign (H15).
//!
//! `Replica::step` calls it. Example: the period is 100 ms, and a follower's tick is due at 100.
//! Its timer is set to 250. If a heartbeat arrives at 130, the tick runs then, just before the
//! heartbeat. If none arrives, the timer fires at 250, and the ticks of 100 and 200 run.

use std::time::Duration;

use super::Uptime;

/// The tick schedule of one node.
///
/// A leader ticks on time, because its heartbeats depend on it. Any other node delays its timer by
/// one and a half periods, and normally runs a due tick just before the next message that it
/// receives. So an idle follower wakes up only once per heartbeat, and still counts every tick. If
/// the timer does fire, the leader is silent: the delayed ticks run at once, and later ones run on
/// time.
#[derive(Debug)]
pub(super) struct Ticks {
    period: Duration,
    next: Uptime,
    /// No message has arrived since the timer last fired.
    silence: bool,
}

impl Ticks {
    pub(super) fn new(period: Duration, now: Uptime) -> Self {
        Self { period, next: now + period, silence: true }
    }

    /// The time at which the timer wakes a node that nothing else has woken.
    pub(super) fn timer(&self, leads: bool) -> Uptime {
        if leads || self.silence { self.next } else { self.next + self.period * 3 / 2 }
    }

    /// How many overdue ticks to run before the messages of this step, two at most. Called once for
    /// each step with messages. Returns 0 after the process was paused, so that the leader's
    /// messages are handled before an election can time out.
    pub(super) fn overdue(&mut self, now: Uptime, leads: bool) -> u32 {
        let mut count = 0;
        if !leads && !self.silence && now < self.next + self.period * 2 {
            while self.next <= now {
                self.next += self.period;
                count += 1;
            }
        }
        self.silence = false;
        count
    }

    /// Whether a tick is due at the end of a step. Called once for each step.
    pub(super) fn is_due(&mut self, now: Uptime, leads: bool) -> bool {
        if now < self.timer(leads) {
            return false;
        }
        // If the delayed timer of a follower has fired, the next tick is overdue too, and stays on
        // the schedule. After a pause of the process, the missed ticks are dropped instead.
        let skipped = !leads && !self.silence && now < self.next + self.period * 2;
        self.next = if skipped { self.next + self.period } else { self.on_time(now) };
        self.silence = true;
        true
    }

    /// The next time on this node's tick schedule that is at least a quarter period away.
    fn on_time(&self, now: Uptime) -> Uptime {
        let late = now.saturating_sub(self.next).as_nanos() % self.period.as_nanos();
        let left = self.period - Duration::from_nanos(u64::try_from(late).unwrap_or(0));
        now + left + if left < self.period / 4 { self.period } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    /// A timer is late, never early.
    const LATE: Duration = Duration::from_micros(250);

    #[test]
    fn a_leaders_ticks_keep_their_pace_and_a_pause_is_one_tick() {
        let mut ticks = Ticks::new(MS * 50, Uptime::ZERO);
        let mut is_due = |at: Duration| {
            assert_eq!(ticks.overdue(at, true), 0);
            ticks.is_due(at, true)
        };
        assert!(!is_due(MS * 49));
        assert!(is_due(MS * 52));
        assert!(!is_due(MS * 99));
        assert!(is_due(MS * 100), "a late tick does not shift the next");
        assert!(is_due(MS * 60_000), "a pause");
        assert!(!is_due(MS * 60_001), "missed ticks are not made up for");
        assert!(is_due(MS * 60_050));
    }

    #[derive(Debug, Default)]
    struct Life {
        /// Times of all ticks.
        ticks: Vec<Duration>,
        /// Times of the ticks after the last message.
        silent: Vec<Duration>,
        /// How often the timer woke it.
        woken: usize,
    }

    /// Simulates a follower until `end`. A message arrives half a millisecond after each of these
    /// times, which are in milliseconds.
    fn live(phase: u32, messages: &[u32], end: u32) -> Life {
        let (mut ticks, mut life) = (Ticks::new(MS * 100, MS * phase), Life::default());
        let mut messages = messages.iter().map(|ms| MS * *ms + MS / 2).peekable();
        let mut now = Uptime::ZERO;
        loop {
            let timer = now.max(ticks.timer(false) + LATE);
            let heard = messages.next_if(|at| *at < timer);
            now = heard.unwrap_or(timer);
            if now > MS * end {
                return life;
            }
            life.woken += usize::from(heard.is_none());
            if heard.is_some() {
                let before = ticks.overdue(now, false);
                life.ticks.extend((0..before).map(|_| now));
                life.silent.clear();
            }
            if ticks.is_due(now, false) {
                life.ticks.push(now);
                life.silent.push(now);
            }
        }
    }

    /// Several patterns of message arrivals over four seconds, in milliseconds.
    fn messages() -> [Vec<u32>; 6] {
        let even = |n: u32| n * 100 + n * 7 % 11;
        [
            (1..=40).map(even).collect(),
            // Two are lost, one after the other; then one.
            (1..=40).filter(|n| ![20, 21, 30].contains(n)).map(even).collect(),
            // The leader's clock is slower, and faster.
            (1..=39).map(|n| n * 102).collect(),
            (1..=40).map(|n| n * 98).collect(),
            (1..=13).map(|n| n * 300).collect(),
            (1..=4_000).collect(),
        ]
    }

    #[test]
    fn an_idle_follower_wakes_up_once_per_heartbeat() {
        for phase in 0..100 {
            let [heartbeats, ..] = messages();
            let life = live(phase, &heartbeats, 4_040);
            assert!(life.woken <= 1, "{} times by the timer, phase {phase}", life.woken);
            assert!((39..=41).contains(&life.ticks.len()), "{life:?}, phase {phase}");
        }
    }

    /// After the leader's last message, ticks follow the node's own schedule; only the first two
    /// may be late. So no election starts early, and nodes keep their different phases.
    #[test]
    fn silence_is_measured_in_ticks_at_its_own_times() {
        for phase in 0..100 {
            for (i, messages) in messages().into_iter().enumerate() {
                let at = format!("phase {phase}, messages {i}");
                let last = messages.last().copied().unwrap_or(0);
                let own: Vec<_> =
                    (0..=90).map(|n| phase + n * 100).filter(|ms| *ms > last).collect();
                let had = live(phase, &messages, 9_099).silent;
                assert!(had.len() >= own.len() - 1, "{had:?}, {own:?}, {at}");
                for (n, (had, own)) in had.iter().zip(own).enumerate() {
                    let (had, on_time) = (*had, MS * own + LATE);
                    let late = n < 2 && had > on_time;
                    assert!(had == on_time || late, "the {n}th: {had:?}, {on_time:?}, {at}");
                }
            }
        }
    }

    #[test]
    fn a_pause_of_a_follower_is_one_tick_and_keeps_its_times() {
        let mut ticks = Ticks::new(MS * 100, MS * 10);
        assert_eq!(ticks.overdue(MS * 50, false), 0, "not yet");
        assert_eq!(ticks.overdue(MS * 150, false), 1, "before the message");
        assert!(!ticks.is_due(MS * 150, false));
        let late = MS * 60_000;
        assert_eq!(ticks.overdue(late, false), 0, "what was sent meanwhile counts first");
        assert!(ticks.is_due(late, false));
        assert!(!ticks.is_due(late, false), "not made up for");
        assert_eq!(ticks.timer(false), MS * 60_110, "not so soon");
    }
}
