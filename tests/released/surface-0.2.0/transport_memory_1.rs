//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Faults_literal() -> raftline::transport::memory::Faults {
    raftline::transport::memory::Faults {
        min_delay: any(),
        max_delay: any(),
        drop_percent: any(),
        duplicate_percent: any(),
        reorder_percent: any(),
    }
}
