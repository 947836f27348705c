//! Written by `tests/released/surface`. Do not edit.

use crate::*;

fn Context_with_program_version(a0: raftline::Context, a1: u32) -> Is<raftline::Context> {
    <raftline::Context>::with_program_version(a0, a1).exactly()
}

fn Context_program_version(a0: &raftline::Context) -> Is<u32> {
    <raftline::Context>::program_version(a0).exactly()
}
