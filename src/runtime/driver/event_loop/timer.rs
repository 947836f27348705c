//! Wakes the event loop for a tick.
//!
//! A tokio timer wakes its thread twice per heartbeat interval, and once more when it is set. That
//! is a third of the CPU time of an idle node, so on Linux this one deadline uses a timerfd.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::base::tasks::Gate;
use crate::consensus::replica::Uptime;

/// A timer for one deadline at a time.
#[derive(Debug)]
pub(super) struct Timer {
    /// The Linux timerfd. None: tokio's timer is used instead.
    #[cfg(all(target_os = "linux", not(test)))]
    kernel: Option<kernel::Timer>,
    tokio: Pin<Box<Sleep>>,
    started: Instant,
    /// The deadline of the last poll. Most turns have the same deadline as the previous turn, and
    /// `gate` then skips the poll unless the timer has fired.
    deadline: Uptime,
    /// Lets a poll through only after the timer has woken the task, or after `Gate::open`.
    gate: Gate,
}

impl Timer {
    /// Must be called in the node's runtime. Uses a timerfd only on the node's own thread, because
    /// the user's runtime may have no IO driver, or a paused clock.
    #[cfg_attr(
        any(not(target_os = "linux"), test),
        expect(unused_variables, reason = "no kernel timer")
    )]
    pub(super) fn new(started: Instant, own_thread: bool) -> Self {
        Self {
            #[cfg(all(target_os = "linux", not(test)))]
            kernel: own_thread.then(kernel::Timer::new).and_then(Result::ok),
            tokio: Box::pin(sleep_until(started)),
            started,
            deadline: Uptime::ZERO,
            gate: Gate::new(),
        }
    }

    /// Ready once this much time has passed since the start.
    pub(super) fn poll(&mut self, deadline: Uptime, cx: &Context<'_>) -> Poll<()> {
        if std::mem::replace(&mut self.deadline, deadline) != deadline {
            self.gate.open();
        }
        self.gate.poll(cx, |cx| {
            let deadline = self.started + deadline;
            // Unit tests do not use the timerfd, because it ignores their paused tokio clock.
            #[cfg(all(target_os = "linux", not(test)))]
            if let Some(timer) = &mut self.kernel
                && std::task::ready!(timer.poll(deadline, cx)).is_ok()
            {
                return Poll::Ready(());
            }
            if self.tokio.deadline() != deadline {
                self.tokio.as_mut().reset(deadline);
            }
            self.tokio.as_mut().poll(cx)
        })
    }
}

#[cfg(all(target_os = "linux", not(test)))]
mod kernel {
    use std::io;
    use std::os::fd::OwnedFd;
    use std::task::{Context, Poll, ready};

    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use tokio::io::Interest;
    use tokio::io::unix::AsyncFd;
    use tokio::time::Instant;

    #[derive(Debug)]
    pub(super) struct Timer {
        fd: AsyncFd<OwnedFd>,
        /// The deadline for which the timerfd is armed.
        set: Option<Instant>,
    }

    impl Timer {
        #[allow(
            deprecated,
            reason = "this constructor is sound for an `OwnedFd`, and older tokio has no other"
        )]
        pub(super) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
            let fd = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            Ok(Self { fd: AsyncFd::with_interest(fd, Interest::READABLE)?, set: None })
        }

        pub(super) fn poll(
            &mut self,
            deadline: Instant,
            cx: &mut Context<'_>,
        ) -> Poll<io::Result<()>> {
            loop {
                if self.set != Some(deadline) {
                    let left = deadline.saturating_duration_since(Instant::now());
                    if left.is_zero() {
                        return Poll::Ready(Ok(()));
                    }
                    let it_value = Timespec::try_from(left).map_err(io::Error::other)?;
                    let once = Itimerspec { it_interval: Timespec::default(), it_value };
                    timerfd_settime(&self.fd, TimerfdTimerFlags::empty(), &once)
                        .map_err(io::Error::from)?;
                    self.set = Some(deadline);
                }
                // The timerfd may have fired for an earlier deadline, so check the clock again.
                ready!(self.fd.poll_read_ready(cx))?.clear_ready();
                self.set = None;
            }
        }
    }
}
