//! Replaces the crate of the same name, which spends many minutes compiling `protoc` from C++. This
//! one uses the `PROTOC` environment variable, which `.cargo/config.toml` sets.

use std::path::PathBuf;

/// The compiler to run.
pub fn protoc() -> PathBuf {
    std::env::var_os("PROTOC").map_or_else(|| "protoc".into(), PathBuf::from)
}
