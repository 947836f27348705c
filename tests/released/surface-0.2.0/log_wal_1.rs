//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn WalOptions_literal() -> raftline::log::wal::WalOptions {
    raftline::log::wal::WalOptions { segment_size: any(), prepare_ahead: any() }
}
