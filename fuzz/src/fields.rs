//! The list of defaults, and the search for unknown fields.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| raftline::testing::fuzz::fields(data));
