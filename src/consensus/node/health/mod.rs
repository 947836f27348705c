//! What a node knows about its own health and that of its peers, and the status that it reports.

pub(super) mod apply_progress;
pub(crate) mod failure_detector;
pub(super) mod mesh;
pub(super) mod report;
pub(super) mod vitals;
