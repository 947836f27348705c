//! Admission control: bounds the number and the size of the requests in flight.
//!
//! Each replica has an `Admission`. The `Mailbox` admits the calls of this process with it, and the
//! handler of requests admits the commands that other nodes forward.
//!
//! A request gets a [`Permit`] before it enters the node, and counts towards the limits until that
//! permit is dropped. A request above a limit fails with `Overloaded`, and does not wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::{Error, Result};

/// Extra slots for status and administrative requests, which remain available when proposals and
/// reads have reached their limit.
const RESERVED: u64 = 1024;
/// Reads may exceed each limit by the limit divided by this number. They take at most half of the
/// [`RESERVED`] slots.
const LIMIT_PER_EXTRA: u64 = 128;
/// What one abandoned request adds to [`AdmissionState::count`]. A count of `3 + 2 * ABANDONED`
/// means three requests in flight, of which two are abandoned. So `count % ABANDONED` gives the
/// requests in flight, and `count / ABANDONED` the abandoned ones.
const ABANDONED: u64 = 1 << 32;

/// Limits the number and the size of the requests in flight. Clones share the limits and are cheap.
#[derive(Clone, Debug)]
pub(crate) struct Admission {
    shared: Arc<AdmissionState>,
}

#[derive(Debug, Default)]
struct AdmissionState {
    /// The lower half counts the requests in flight. The upper half counts the *abandoned* ones
    /// among them, whose callers have gone away. The two share a word, so one load sees both.
    count: AtomicU64,
    bytes: AtomicU64,
    max_count: u64,
    max_bytes: u64,
    /// The limits of the node, if these are the limits of one of its many groups.
    node: Option<Arc<AdmissionState>>,
}

impl AdmissionState {
    /// Counts a request. Returns the count and the bytes before it.
    fn add(&self, bytes: u64) -> (u64, u64) {
        let count = self.count.fetch_add(1, Ordering::AcqRel) % ABANDONED;
        (count, self.bytes.fetch_add(bytes, Ordering::AcqRel))
    }

    /// Counts a request here and in the node. The request is counted even if this returns an error,
    /// so the caller must always call [`AdmissionState::leave`].
    #[inline]
    fn enter(&self, bytes: u64, max_count: u64, max_bytes: u64) -> Result<()> {
        let (mut count_before, mut bytes_before) = self.add(bytes);
        if let Some(node) = &self.node {
            // The node's counts include those of this group, so the group's requests count twice in
            // the sums. A group can therefore hold only as much as is still free in the node. With
            // a limit of 100 and no other group, 50 requests give a sum of 100, and the next is
            // refused.
            let (node_count, node_bytes) = node.add(bytes);
            count_before += node_count;
            bytes_before += node_bytes;
        }

        if count_before >= max_count {
            return Err(Error::Overloaded { what: "requests in flight", bound: max_count });
        }
        // A request without bytes always passes. So does the only request with bytes, which could
        // otherwise never be admitted if it is larger than the limit.
        if bytes > 0 && bytes_before > 0 && bytes_before + bytes > max_bytes {
            return Err(Error::Overloaded { what: "bytes in flight", bound: max_bytes });
        }
        Ok(())
    }

    /// Stops counting requests, here and in the node. `count` includes their abandoned half.
    #[inline]
    fn leave(&self, count: u64, bytes: u64) {
        self.remove(count, bytes);
        if let Some(node) = &self.node {
            node.remove(count, bytes);
        }
    }

    fn remove(&self, count: u64, bytes: u64) {
        self.count.fetch_sub(count, Ordering::AcqRel);
        self.bytes.fetch_sub(bytes, Ordering::AcqRel);
    }
}

/// Requests that count towards an [`Admission`] until this is dropped.
#[derive(Debug)]
pub(crate) struct Permit {
    shared: Arc<AdmissionState>,
    /// What this permit has added to [`AdmissionState::count`].
    count: u64,
    bytes: u64,
    /// The permit of the same request in a second `Admission`, which bounds the share of the node
    /// that external clients may use. It is only kept here to be dropped with this permit.
    pub(super) share: Option<Box<Permit>>,
}

impl Admission {
    /// Allows at most this many requests and bytes at a time.
    pub(crate) fn new(max_count: u64, max_bytes: u64) -> Self {
        Self { shared: Arc::new(AdmissionState { max_count, max_bytes, ..Default::default() }) }
    }

    /// Creates the limits of one of many groups. The group's requests also count in the node. A
    /// group may hold no more than is still free in the node, which is half of the limit at most.
    #[cfg(feature = "groups")]
    pub(crate) fn for_group(&self) -> Self {
        let AdmissionState { max_count, max_bytes, .. } = *self.shared;
        let node = Some(self.shared.clone());
        Self {
            shared: Arc::new(AdmissionState { max_count, max_bytes, node, ..Default::default() }),
        }
    }

    /// Admits one proposal of this size.
    ///
    /// # Errors
    /// `Overloaded` if a limit is reached. The size of a single request is not limited.
    pub(crate) fn admit(&self, bytes: u64) -> Result<Permit> {
        self.admit_within(bytes, self.shared.max_count, self.shared.max_bytes)
    }

    /// As [`Admission::admit`], for a read. It may use a few extra slots and bytes, because the
    /// commands that wait for an overloaded Store can take all others (R69).
    pub(crate) fn admit_read(&self, bytes: u64) -> Result<Permit> {
        let AdmissionState { max_count, max_bytes, .. } = *self.shared;
        let extra_slots = (max_count / LIMIT_PER_EXTRA).min(RESERVED / 2);
        let max_bytes = max_bytes.saturating_add(max_bytes / LIMIT_PER_EXTRA);
        self.admit_within(bytes, max_count.saturating_add(extra_slots), max_bytes)
    }

    /// Admits a request that is neither a proposal nor a read. It may use the extra slots, so that
    /// a node can still be inspected and managed under full load.
    ///
    /// # Errors
    /// `Overloaded` if there are [`RESERVED`] requests more than the limit for proposals and reads.
    pub(crate) fn reserve(&self) -> Result<Permit> {
        // The request counts with 0 bytes, so the limit on bytes is not checked.
        self.admit_within(0, self.shared.max_count.saturating_add(RESERVED), 0)
    }

    /// As [`Admission::admit`], with these limits in place of its own.
    pub(crate) fn admit_within(
        &self,
        bytes: u64,
        max_count: u64,
        max_bytes: u64,
    ) -> Result<Permit> {
        // The permit comes first: if the request is refused, dropping the permit undoes the count.
        let permit = Permit { shared: self.shared.clone(), count: 1, bytes, share: None };
        self.shared.enter(bytes, max_count, max_bytes)?;
        Ok(permit)
    }

    /// Returns a permit that counts no request yet. The handler of a forwarded batch adds each
    /// command to it with [`Permit::extend`].
    pub(crate) fn empty_permit(&self) -> Permit {
        Permit { shared: self.shared.clone(), count: 0, bytes: 0, share: None }
    }

    /// How many requests and bytes are in flight.
    pub(crate) fn in_flight(&self) -> (u64, u64) {
        let count = self.shared.count.load(Ordering::Acquire) % ABANDONED;
        (count, self.shared.bytes.load(Ordering::Acquire))
    }

    /// Whether any request in flight is not abandoned. A graceful stop waits for such requests.
    pub(crate) fn has_callers(&self) -> bool {
        let count = self.shared.count.load(Ordering::Acquire);
        count % ABANDONED > count / ABANDONED
    }
}

impl Permit {
    /// As [`Admission::admit`], for one more request under this permit.
    pub(crate) fn extend(&mut self, bytes: u64) -> Result<()> {
        let shared = &self.shared;
        if let Err(error) = shared.enter(bytes, shared.max_count, shared.max_bytes) {
            shared.leave(1, bytes);
            return Err(error);
        }

        self.count += 1;
        self.bytes += bytes;
        Ok(())
    }

    /// The caller has gone away. The request still holds memory, so it still counts for the limits.
    pub(super) fn abandon(&mut self) {
        // Copy the lower half of the count into the upper half.
        let abandoned = self.count % ABANDONED * ABANDONED;
        self.count += abandoned;
        for state in self.shared.node.iter().chain([&self.shared]) {
            state.count.fetch_add(abandoned, Ordering::AcqRel);
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shared.leave(self.count, self.bytes);
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::call::reply::reply;

    #[test]
    fn a_request_without_a_caller_counts_only_for_the_limits() {
        let node = Admission::new(4, 100);
        let admissions = [
            node.clone(),
            #[cfg(feature = "groups")]
            node.for_group(),
        ];
        for admission in admissions {
            let (abandoned, _) = reply::<u8>(admission.admit(7).ok());
            assert_eq!((node.has_callers(), node.in_flight()), (false, (1, 7)));
            let (awaited, waiter) = reply::<u8>(admission.admit(1).ok());
            assert!(node.has_callers() && admission.has_callers());
            drop(abandoned);
            assert!(node.has_callers() && admission.has_callers());
            drop((awaited, waiter));
            assert_eq!((node.has_callers(), node.in_flight()), (false, (0, 0)));
        }
    }

    #[test]
    fn admission_refuses_at_its_bounds_and_recovers() {
        let admission = Admission::new(2, 100);
        let a = admission.admit(1000).unwrap();
        assert!(matches!(admission.admit(1), Err(Error::Overloaded { .. })));
        drop(a);
        let b = admission.admit(10).unwrap();
        let c = admission.admit(10).unwrap();
        assert!(matches!(admission.admit(1), Err(Error::Overloaded { .. })));
        drop((b, c));
        assert_eq!(admission.in_flight(), (0, 0));
    }

    #[test]
    fn r69_commands_leave_a_few_slots_for_reads() {
        let admission = Admission::new(256, 100);
        let commands = Vec::from_iter(std::iter::from_fn(|| admission.admit(0).ok()));
        let reads = Vec::from_iter(std::iter::from_fn(|| admission.admit_read(0).ok()));
        assert_eq!((commands.len(), reads.len()), (256, 2));
    }

    #[test]
    fn r69_commands_leave_a_few_bytes_for_reads() {
        let admission = Admission::new(256, 4096);
        let commands = Vec::from_iter(std::iter::from_fn(|| admission.admit(1024).ok()));
        let reads = Vec::from_iter(std::iter::from_fn(|| admission.admit_read(8).ok()));
        assert_eq!((commands.len(), reads.len()), (4, 4));
    }

    #[test]
    fn load_leaves_room_for_requests_of_another_kind() {
        let admission = Admission::new(2, 100);
        let load = (admission.admit(60).unwrap(), admission.admit(40).unwrap());
        assert!(matches!(admission.admit(1), Err(Error::Overloaded { .. })));
        let others: Vec<Permit> = (0..RESERVED).map(|_| admission.reserve().unwrap()).collect();
        assert!(matches!(admission.reserve(), Err(Error::Overloaded { .. })));
        drop((load, others));
        assert_eq!(admission.in_flight(), (0, 0));
    }
}
