//! Generates the messages of raft-proto without protoc.
//!
//! The crate of this name on crates.io needs a protoc 3.x, and bundles one for some hosts only.
//! This one replaces it through `[patch.crates-io]`. It has only the methods that the build script
//! of raft-proto 0.7.0 calls. `.ci/dependent` checks that both generate the same code.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Collects `.proto` files and generates a Rust module for each.
#[derive(Debug, Default)]
pub struct Builder {
    source_dir: PathBuf,
    includes: Vec<PathBuf>,
}

impl Builder {
    /// Creates a builder without files.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the directory whose `.proto` files are compiled.
    pub fn search_dir_for_protos(&mut self, dir: &str) -> &mut Self {
        self.source_dir = dir.into();
        self
    }

    /// Sets the directories in which imports are looked up.
    pub fn includes(&mut self, dirs: &[String]) -> &mut Self {
        self.includes = dirs.iter().map(PathBuf::from).collect();
        self
    }

    /// Does nothing: the parser has the files of Google and `rustproto.proto` built in.
    pub fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes the modules, and a `mod.rs` that declares them, into `$OUT_DIR/protos`.
    ///
    /// # Panics
    ///
    /// If a file cannot be read, parsed or written. The calling build script expects no result.
    pub fn generate(&self) {
        if let Err(error) = self.try_generate() {
            panic!("cannot generate code for {}: {error}", self.source_dir.display());
        }
    }

    fn try_generate(&self) -> Result<()> {
        let files = self.files()?;
        let files: Vec<&Path> = files.iter().map(PathBuf::as_path).collect();
        let includes: Vec<&Path> = self.includes.iter().map(PathBuf::as_path).collect();
        let parsed = protobuf_codegen_pure::parse_and_typecheck(&includes, &files)?;
        let (descriptors, names) = (parsed.file_descriptors, parsed.relative_paths);

        let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set")?).join("protos");
        fs::create_dir_all(&out)?;
        let mut modules = String::new();
        for file in protobuf_codegen::r#gen(&descriptors, &names, &Default::default()) {
            let code = reject_unknown_enum_values(str::from_utf8(&file.content)?)?;
            fs::write(out.join(&file.name), code)?;
            modules += &format!("pub mod {};\n", file.name.trim_end_matches(".rs"));
        }
        Ok(fs::write(out.join("mod.rs"), modules)?)
    }

    fn files(&self) -> Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.source_dir)? {
            files.push(entry?.path());
        }
        files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
        files.sort();
        Ok(files)
    }
}

/// Makes an unknown enum value a decoding error, as the original does.
///
/// protobuf-codegen would leave the field at its default, so an unknown kind of membership change
/// would be read as `AddNode`.
fn reject_unknown_enum_values(code: &str) -> Result<String> {
    const LENIENT: &str = "::protobuf::rt::read_proto3_enum_with_unknown_fields_into(";
    let mut strict = String::with_capacity(code.len());
    for line in code.lines() {
        match line.split_once(LENIENT) {
            None => strict += line,
            Some((indent, arguments)) => {
                let field = arguments
                    .strip_prefix("wire_type, is, &mut ")
                    .and_then(|rest| rest.split(',').next())
                    .ok_or_else(|| format!("unexpected output of protobuf-codegen: {line}"))?;
                let error = "::protobuf::rt::unexpected_wire_type(wire_type)";
                strict += &format!(
                    "{indent}if wire_type == ::protobuf::wire_format::WireTypeVarint \
                     {{ {field} = is.read_enum()?; }} \
                     else {{ return ::std::result::Result::Err({error}); }}"
                );
            }
        }
        strict.push('\n');
    }
    Ok(strict)
}
