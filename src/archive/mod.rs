//! Backups that take themselves, and restores to a point in time. See [`manual::archive`](crate::manual::archive).
//!
//! [`Raft::with_archive`] turns it on, and [`Mailbox::history`](crate::Mailbox::history) reads and
//! restores it. The archive never delays a write: if its destination fails for too long, the
//! history gets a gap.

// The words of this module. docs/internals/archive-format.md has the whole picture.
//
// - Each node (`member`) keeps the entries that it has applied, in a *tail* for each group.
// - The leader runs the *archiver*. In each *round* it polls the members, fetches their new
//   entries, and writes one *segment* to the *destination*.
// - A *piece* is the consecutive entries of one group in a segment.
// - A *base* is a backup of one group. It is written in *parts*. A *mark* is a term and an index.
// - A *chapter* is up to 256 segments of one archiver. Its *contents* list the *place* of each
//   piece.
// - The *ledger* describes all groups, bases and chapters. It is written when a chapter begins.
// - A *span* is a part of a group's history that has neither a gap nor a restore.
// - A *lineage* is the base and the pieces that lead to a point. `history` replays it.
//
// Times are milliseconds since 1970.

mod archiver;
pub(crate) mod destination;
mod format;
mod history;
pub(crate) mod journal;
mod ledger;
mod member;
mod point;
pub(crate) mod program;
mod reader;
mod service;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, Result};
use crate::raft::Raft;
use crate::store::Store;
use destination::{Destination, Objects};
pub use history::History;
pub use history::past::{Past, PastStore};
pub use history::rehearse::Rehearsed;
pub use history::reports::{
    ArchivedCommand, Gap, Range, RangeEnd, Restored, RestoredState, Verified,
};
pub use point::Point;

/// The range of [`Archive::interval`].
const INTERVALS: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(3600)];

/// Where a cluster keeps its history, and for how long. Give every node the same.
#[derive(Clone, Debug)]
#[doc(alias = "PITR", alias = "backup", alias = "S3")]
pub struct Archive {
    objects: Objects,
    keep: Duration,
    interval: Duration,
    max_backlog: usize,
    /// Why the destination may not be the intended one.
    doubt: Option<String>,
    /// The path of a directory, as it was written.
    written: Option<PathBuf>,
}

impl Archive {
    /// An archive that can restore every time within the last `keep`. It makes no request yet.
    ///
    /// `url` is a directory that all nodes share, as a path or as `file:///path`. With the feature
    /// `s3` it may be `s3://bucket/prefix`; the variables `AWS_*` then give keys and endpoint.
    ///
    /// # Destinations
    /// Health reports a directory that the nodes do not share, or that is inside a data directory.
    /// New files are private, unless the group of the directory may write to it. They then take that
    /// group and its permissions, so nodes with different user ids can share the directory after
    /// `chgrp -R GROUP DIR; chmod -R g+rwX DIR`.
    ///
    /// Files in `~/.aws` are not read. For another service than S3, set `AWS_ENDPOINT_URL`, and
    /// `AWS_ALLOW_HTTP=true` if it has no TLS.
    ///
    /// A private CA, or an image without CA certificates, needs a PEM file in `AWS_CA_BUNDLE`.
    /// Object Lock needs no setting. A bucket with it or with versioning keeps what retention
    /// deletes, so add a lifecycle rule that expires noncurrent versions and delete markers.
    ///
    /// A request to either destination times out after 60 s. One that sends up to 1 MiB to S3 does
    /// so after 30 s, unless its answer has begun. After a timeout, throttling, or an
    /// error of the network or the server, a restore retries it up to ten times, over about 40 s of
    /// pauses and for at most three minutes. A refusal, such as a denied access, fails at once.
    ///
    /// A cluster writes only below `cluster-ID/`, so other programs can use the destination too. A
    /// copy of a cluster that cannot reach its original may take over the history. The original
    /// reports that within seconds of its next write, or else within 15 minutes.
    ///
    /// # Errors
    /// `Config` for any other URL, for a path like `~/backups` or `nas:/export`, which only other
    /// programs understand, or if `keep` is less than a second.
    pub fn new(url: impl AsRef<str>, keep: Duration) -> Result<Self> {
        let invalid = |reason| Error::Config { field: "archive", reason };
        if keep < Duration::from_secs(1) {
            return Err(invalid("it must keep at least a second of history".to_owned()));
        }
        let (destination, doubt, written) = destination::open(url.as_ref()).map_err(invalid)?;
        Ok(Self { doubt, written, ..Self::at(destination, keep) })
    }

    pub(crate) fn at(destination: Arc<dyn Destination>, keep: Duration) -> Self {
        let objects = Objects::new(destination);
        Self {
            objects,
            keep,
            interval: Duration::from_secs(1),
            max_backlog: 64 << 20,
            doubt: None,
            written: None,
        }
    }

    /// Why the archive might not be found after a disaster, although its requests succeed.
    async fn flaw(&self, data_dir: Option<&Path>) -> Option<String> {
        if let Some(data_dir) = data_dir
            && self.objects.is_inside(data_dir).await
        {
            let flaw = "the archive is inside the data directory, and would be lost with it: move \
                it to another disk";
            return Some(flaw.to_owned());
        }
        self.doubt.clone()
    }

    /// Sets how often new commands are written, clamped to between 10 ms and an hour. A longer
    /// interval makes fewer objects, and loses more with the last disk. Default: 1 s.
    #[must_use]
    pub fn interval(self, interval: Duration) -> Self {
        Self { interval: interval.clamp(INTERVALS[0], INTERVALS[1]), ..self }
    }

    /// Sets how many bytes of commands a node keeps in memory until they are archived. Beyond that
    /// it drops the oldest, and the history gets a gap. Default: 64 MiB.
    #[must_use]
    pub fn max_backlog(self, bytes: usize) -> Self {
        Self { max_backlog: bytes, ..self }
    }
}

impl<S: Store> Raft<S> {
    /// Archives the history of this cluster. Call it once on every node.
    ///
    /// `empty` makes the Store in which a past state is rebuilt. It gets an empty directory for its
    /// files, and may block. **The Store must share nothing with the live one.**
    #[must_use]
    pub fn with_archive(
        self,
        archive: Archive,
        empty: impl Fn(&Path) -> Result<S> + Send + Sync + 'static,
    ) -> Self {
        archive.attach(&self.mailbox(), Box::new(program::OneGroup::new(empty)));
        self
    }
}
