//! Wakes the event loop for a tick.
//!
//! A timer of tokio wakes its thread twice for one heartbeat interval, and once more when it is set. That is a third of
//! what an idle node costs. So on Linux the kernel keeps this one deadline.

use tokio::time::Instant;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Timer {
    /// None: the kernel has refused, so tokio's timer serves.
    #[cfg(all(target_os = "linux", not(test)))]
    kernel: Option<kernel::Timer>,
}

impl Timer {
    /// Must be called in the node's runtime.
    pub(super) fn new() -> Self {
        Self {
            #[cfg(all(target_os = "linux", not(test)))]
            kernel: kernel::Timer::new().ok(),
        }
    }

    /// Waits until this time. Cancel safe.
    pub(super) async fn sleep_until(&mut self, deadline: Instant) {
        // The unit tests pause tokio's clock.
        #[cfg(all(target_os = "linux", not(test)))]
        if let Some(timer) = &mut self.kernel
            && timer.sleep_until(deadline).await.is_ok()
        {
            return;
        }
        tokio::time::sleep_until(deadline).await;
    }
}

#[cfg(all(target_os = "linux", not(test)))]
mod kernel {
    use std::io;
    use std::os::fd::OwnedFd;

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
        /// The deadline at which the kernel will ring.
        set: Option<Instant>,
    }

    impl Timer {
        #[allow(
            deprecated,
            reason = "it is sound for an `OwnedFd`, and older versions of tokio have no other"
        )]
        pub(super) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK;
            let fd = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            Ok(Self { fd: AsyncFd::with_interest(fd, Interest::READABLE)?, set: None })
        }

        pub(super) async fn sleep_until(&mut self, deadline: Instant) -> io::Result<()> {
            loop {
                if self.set != Some(deadline) {
                    let left = deadline.saturating_duration_since(Instant::now());
                    if left.is_zero() {
                        return Ok(());
                    }
                    let it_value = Timespec::try_from(left).map_err(io::Error::other)?;
                    let once = Itimerspec { it_interval: Timespec::default(), it_value };
                    timerfd_settime(&self.fd, TimerfdTimerFlags::empty(), &once)?;
                    self.set = Some(deadline);
                }
                // It may have rung for an earlier deadline, so the clock decides.
                self.fd.readable().await?.clear_ready();
                self.set = None;
            }
        }
    }
}
