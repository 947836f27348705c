//! Assertions for the tests named `released`, which pin the bytes of private types.
//!
//! Those bytes are in stored data, or the nodes of the last release send and read them. If such a
//! test fails, fix the code. The fields of a message have distinct values, so two that swap their
//! numbers are noticed. Each flag is set in a message of its own, for the same reason.

/// Above 32 bits, so that a narrower type changes the bytes.
pub(crate) const BIG: u64 = 1 << 40;

#[track_caller]
pub(crate) fn assert_bytes(bytes: &[u8], released: &str) {
    assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), released);
}

/// Asserts that these messages, each behind its length, are the released bytes, and decode again.
#[track_caller]
pub(crate) fn assert_messages<M: prost::Message + Default + PartialEq>(all: &[M], released: &str) {
    let bytes: Vec<u8> = all.iter().flat_map(M::encode_length_delimited_to_vec).collect();
    assert_bytes(&bytes, released);
    let mut rest = &bytes[..];
    for message in all {
        assert!(M::decode_length_delimited(&mut rest).is_ok_and(|decoded| decoded == *message));
    }
}
