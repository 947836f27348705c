//! Generates the wire messages and the gRPC services from the files in `proto`, without protoc.
//!
//! `cargo run -p raftline-generator [DIR]` writes them beside those files, or into DIR.

use std::path::{Path, PathBuf};

/// The feature `groups` uses the messages for clients without their service.
const ONLY_FOR_CLIENTS: &str = r#"#[cfg(feature = "client")]"#;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let proto = Path::new(env!("CARGO_MANIFEST_DIR")).parent().ok_or("not below `proto`")?;
    let out = std::env::args_os().nth(1).map_or_else(|| proto.to_owned(), PathBuf::from);
    let generator =
        || tonic_prost_build::configure().out_dir(&out).emit_rerun_if_changed(false).bytes(".");
    generator()
        // Rare and large: every other request would be as large.
        .boxed(".raftline.v1.Request.kind.found")
        .boxed(".raftline.v1.Request.restore")
        .codec_path("crate::transport::grpc::codec::Codec")
        .compile_fds(protox::compile(["raft.proto"], [proto])?)?;
    generator()
        .build_transport(false)
        .client_mod_attribute(".", ONLY_FOR_CLIENTS)
        .server_mod_attribute(".", ONLY_FOR_CLIENTS)
        .compile_fds(protox::compile(["client.proto"], [proto])?)?;
    Ok(())
}
