//! Prepares the manual for rustdoc, and on request generates the wire code.
//!
//! # The manual
//! Cargo rebuilds the library whenever this script has run, so an edit of a page does not run the
//! script. To see such an edit in rustdoc, set `RAFTLINE_WATCH_MANUAL=1`, as `.ci/run docs` does.
//! Doctests always read the pages themselves.
//!
//! # The wire code
//! This generates the messages and the gRPC services from the files in `proto`, without protoc:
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
    manual::generate()?;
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

/// Copies the pages of the manual into `OUT_DIR`, with links that work in rustdoc.
mod manual {
    use std::path::Path;
    use std::{env, fs};

    use crate::Result;

    /// The pages outside of `docs`.
    const IN_ROOT: [&str; 3] = ["README.md", "CHANGELOG.md", "SECURITY.md"];

    pub(crate) fn generate() -> Result<()> {
        // This file lists the pages.
        println!("cargo::rerun-if-changed=src/lib.rs");
        println!("cargo::rerun-if-env-changed=RAFTLINE_WATCH_MANUAL");
        let watches = env::var_os("RAFTLINE_WATCH_MANUAL").is_some();
        let out = env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?;
        for folder in [".", "docs"] {
            // A container image may be built from sources without the manual.
            let Ok(files) = fs::read_dir(folder) else { continue };
            for file in files {
                let path = resolve(folder, &file?.file_name().to_string_lossy());
                let Some(module) = module_of(&path) else { continue };
                // An editor's lock file, for example, must not fail the build of the library.
                let Ok(page) = fs::read_to_string(&path) else { continue };
                fs::write(Path::new(&out).join(module + ".md"), convert(folder, &page))?;
                if watches {
                    println!("cargo::rerun-if-changed={path}");
                }
            }
        }
        Ok(())
    }

    /// The path from the root of the package, for a path that is relative to `folder`.
    fn resolve(folder: &str, relative: &str) -> String {
        match relative.strip_prefix("../") {
            Some(path) => path.to_owned(),
            None if folder == "." => relative.to_owned(),
            None => format!("{folder}/{relative}"),
        }
    }

    /// The name of the module that shows this file, if the file is a page of the manual.
    fn module_of(path: &str) -> Option<String> {
        let name = path.strip_suffix(".md")?;
        match name.strip_prefix("docs/") {
            Some("README") => Some("manual".to_owned()),
            Some(name) if !name.contains('/') => Some(name.replace('-', "_")),
            None if IN_ROOT.contains(&path) => Some(name.to_ascii_lowercase()),
            _ => None,
        }
    }

    /// Converts the inline links and images of a page, and leaves its code as it is.
    fn convert(folder: &str, page: &str) -> String {
        let mut converted = String::new();
        let mut link_start = None;
        // Code begins and ends with one backtick or three, so every second part is code.
        for (number, mut part) in page.split('`').enumerate() {
            if number > 0 {
                converted.push('`');
            }
            while number % 2 == 0 && !part.is_empty() {
                let (prose, rest) = part.split_at(part.find("](").unwrap_or(part.len()));
                if let Some(offset) = prose.rfind('[') {
                    link_start = Some(converted.len() + offset);
                }
                converted.push_str(prose);
                part = rest;
                let Some((target, rest)) = rest.split_once(')') else { break };
                let Some(start) = link_start.take() else { break };
                let label = converted.split_off(start);
                converted.push_str(&link(folder, &label[1..], &target[2..]));
                part = rest;
            }
            converted.push_str(part);
        }
        converted
    }

    fn link(folder: &str, label: &str, target: &str) -> String {
        let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
        if file.is_empty() || file.contains(':') {
            return format!("[{label}]({target})");
        }
        let path = resolve(folder, file);
        if let Some(url) = data_url(&path) {
            return format!("[{label}]({url})");
        }
        match module_of(&path).as_deref() {
            Some("manual") => format!("[{label}](crate::manual{anchor})"),
            Some(module) => format!("[{label}](crate::manual::{module}{anchor})"),
            // Rustdoc has no page for any other file, so the reader gets the path.
            None if label.trim_matches('`') == path => label.to_owned(),
            None => format!("{label} (`{path}{anchor}`)"),
        }
    }

    /// Embeds an image, because rustdoc copies no files.
    fn data_url(path: &str) -> Option<String> {
        let mut url = match path.rsplit_once('.')?.1 {
            "svg" => "data:image/svg+xml,".to_owned(),
            "png" => "data:image/png,".to_owned(),
            _ => return None,
        };
        for byte in fs::read(path).ok()? {
            url.push_str(&format!("%{byte:02x}"));
        }
        Some(url)
    }
}
