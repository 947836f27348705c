//! Generates the wire messages and the gRPC services from the files in `proto`, without protoc:
//!
//! ```sh
//! RAFTLINE_GENERATE=proto cargo check -p raftline --features generate
//! ```
//!
//! The results are checked in, so that a user's build needs no generator. The feature brings the
//! generator, and the variable names the directory for the results. The feature alone writes
//! nothing, because `--all-features` must work on read-only sources.

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    // Without such a line, Cargo would run this again after a change of any file of the package.
    println!("cargo::rerun-if-env-changed=RAFTLINE_GENERATE");
    match std::env::var_os("RAFTLINE_GENERATE").filter(|out| !out.is_empty()) {
        None => Ok(()),
        #[cfg(feature = "generate")]
        Some(out) => wire::generate(out.as_ref()),
        #[cfg(not(feature = "generate"))]
        Some(_) => Err("RAFTLINE_GENERATE is set: add `--features generate`, or unset it".into()),
    }
}

#[cfg(feature = "generate")]
mod wire {
    use std::fs;
    use std::path::Path;

    use protox::prost_reflect::prost::Message;
    use protox::prost_reflect::prost_types::DescriptorProto;
    use protox::prost_reflect::prost_types::field_descriptor_proto::Label;
    use tonic_prost_build::{Config, FileDescriptorSet};

    use crate::Result;

    /// The feature `groups` uses the messages for clients without their service.
    const ONLY_FOR_CLIENTS: &str = r#"#[cfg(feature = "client")]"#;

    pub(crate) fn generate(out: &Path) -> Result<()> {
        // An edited or deleted result is written again, too.
        println!("cargo::rerun-if-changed=proto");
        println!("cargo::rerun-if-changed={}", out.display());
        fs::create_dir_all(out)?;
        let parse = |file: &str| protox::compile([file], ["proto"]);
        let generator =
            || tonic_prost_build::configure().out_dir(out).emit_rerun_if_changed(false).bytes(".");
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
            let (path, bytes) = (out.join(format!("{name}.binpb")), file.encode_to_vec());
            // Writing an unchanged file would rebuild the crate.
            if !fs::read(&path).is_ok_and(|old| old == bytes) {
                fs::write(path, bytes)?;
            }
        }
        Config::new()
            .out_dir(out)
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
            .out_dir(out)
            .btree_map(["."])
            .boxed(".raftline.internal.groups.Entry.moving")
            .compile_fds(require(parse("internal_groups.proto")?, &required)?)?;
        archive(out, parse("archive.proto")?)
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

    /// As [`require`], for every single message in this one that is neither `optional` nor in a
    /// `oneof`.
    fn require_messages(message: &mut DescriptorProto) {
        for field in message.field.iter_mut().filter(|field| field.oneof_index.is_none()) {
            if field.type_name.is_some() && field.label() == Label::Optional {
                field.set_label(Label::Required);
            }
        }
        message.nested_type.iter_mut().for_each(require_messages);
    }

    /// Labels these fields of messages as required, for which proto3 has no syntax. prost then
    /// always writes them, and decodes a missing one as the default.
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
}
