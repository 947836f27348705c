//! Generates the wire messages and the gRPC services from the files in `proto`, without protoc.
//!
//! `cargo run -p raftline-generator [DIR]` writes them beside those files, or into DIR.

use std::path::{Path, PathBuf};

use protox::prost_reflect::prost::Message;
use protox::prost_reflect::prost_types::DescriptorProto;
use protox::prost_reflect::prost_types::field_descriptor_proto::Label;
use tonic_prost_build::{Config, FileDescriptorSet};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The feature `groups` uses the messages for clients without their service.
const ONLY_FOR_CLIENTS: &str = r#"#[cfg(feature = "client")]"#;

fn main() -> Result<()> {
    let proto = Path::new(env!("CARGO_MANIFEST_DIR")).parent().ok_or("not below `proto`")?;
    let out = std::env::args_os().nth(1).map_or_else(|| proto.to_owned(), PathBuf::from);
    let parse = |file: &str| protox::compile([file], [proto]);
    let generator =
        || tonic_prost_build::configure().out_dir(&out).emit_rerun_if_changed(false).bytes(".");
    generator()
        // Rare and large: every other request would be as large.
        .boxed(".raftline.v1.Request.kind.found")
        .boxed(".raftline.v1.Request.restore")
        .codec_path("crate::transport::grpc::codec::Codec")
        .compile_fds(parse("raft.proto")?)?;
    generator()
        .build_transport(false)
        .client_mod_attribute(".", ONLY_FOR_CLIENTS)
        .server_mod_attribute(".", ONLY_FOR_CLIENTS)
        .compile_fds(parse("client.proto")?)?;
    for file in ["health.proto", "reflection.proto"] {
        generator().build_client(false).compile_fds(parse(file)?)?;
    }
    // Reflection returns these descriptors.
    for name in ["client", "health"] {
        let mut file = parse(&format!("{name}.proto"))?.file.pop().ok_or("no file")?;
        file.source_code_info = None;
        std::fs::write(out.join(format!("{name}.binpb")), file.encode_to_vec())?;
    }
    Config::new()
        .out_dir(&out)
        .extern_path(".raftline.v1", "crate::base::pb")
        .bytes(["."])
        .boxed(".raftline.internal.Frame.kind.snapshot")
        .boxed(".raftline.internal.Frame.kind.response")
        .type_attribute(".raftline.internal.RoundId", "#[derive(PartialOrd, Ord)]")
        .compile_fds(require(parse("internal.proto")?, &[("Answer", "origin")])?)?;
    // The catalogue may hold 100,000 entries. So a move is boxed, and bytes are a `Vec`, which is
    // smaller than `Bytes` and does not keep the buffer of a snapshot alive.
    let required = [("Pin", "order"), ("Recover", "recovery")];
    Config::new()
        .out_dir(&out)
        .btree_map(["."])
        .boxed(".raftline.internal.groups.Entry.moving")
        .compile_fds(require(parse("internal_groups.proto")?, &required)?)?;
    archive(&out, parse("archive.proto")?)
}

fn archive(out: &Path, mut files: FileDescriptorSet) -> Result<()> {
    for message in files.file.iter_mut().flat_map(|file| &mut file.message_type) {
        require_messages(message);
    }
    Ok(Config::new()
        .out_dir(out)
        .btree_map(["."])
        .bytes(["."])
        .type_attribute(".raftline.archive.Id", "#[derive(PartialOrd, Ord)]")
        .type_attribute(".raftline.archive.Mark", "#[derive(PartialOrd, Ord)]")
        .compile_fds(files)?)
}

/// As [`require`], for every single message in this one that is neither `optional` nor in a `oneof`.
fn require_messages(message: &mut DescriptorProto) {
    for field in message.field.iter_mut().filter(|field| field.oneof_index.is_none()) {
        if field.type_name.is_some() && field.label() == Label::Optional {
            field.set_label(Label::Required);
        }
    }
    message.nested_type.iter_mut().for_each(require_messages);
}

/// Labels these fields of messages as required, for which proto3 has no syntax. prost then always
/// writes them, and decodes a missing one as the default.
fn require(mut files: FileDescriptorSet, fields: &[(&str, &str)]) -> Result<FileDescriptorSet> {
    // A file comes after those that it imports.
    let messages = &mut files.file.last_mut().ok_or("no file")?.message_type;
    for (message, field) in fields {
        let parent = messages.iter_mut().find(|m| m.name() == *message);
        let found = parent.and_then(|m| m.field.iter_mut().find(|f| f.name() == *field));
        found.ok_or_else(|| format!("no field {message}.{field}"))?.set_label(Label::Required);
    }
    Ok(files)
}
