//! Finds or builds the programs that checks run.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::{Failure, root};

/// The running program, to be started again as a node.
pub fn this() -> Command {
    Command::new(std::env::current_exe().expect("the OS knows the path of this program"))
}

/// A call of the `raftctl` at `path`, which [`raftctl!`](crate::raftctl) gives, with the words of
/// `line`. A path may hold spaces, so it is a further argument, or relative to the working directory.
pub fn raftctl(path: impl AsRef<Path>, at: &str, line: &str) -> tokio::process::Command {
    let mut program = tokio::process::Command::new(path.as_ref());
    // Not `env_clear`: Windows opens no socket without `SystemRoot`.
    for name in [
        "RAFTCTL_AT",
        "RAFTCTL_CERT",
        "RAFTCTL_KEY",
        "RAFTCTL_CA",
        "RAFTCTL_SECRET",
        "RAFTCTL_SECRET_FILE",
    ] {
        program.env_remove(name);
    }
    program.kill_on_drop(true).stdin(Stdio::null()).args(["--at", at]).args(line.split(' '));
    program
}

/// Builds a library for `LD_PRELOAD` from a C file, whose path is relative to [`root`].
pub fn build_preloaded(source: &str, library: &Path) -> Result<(), Failure> {
    let mut cc = Command::new("cc");
    let built = cc.args(["-shared", "-fPIC", "-o"]).arg(library).arg(root().join(source)).status();
    let built = built.map_err(|e| format!("cannot run cc: {e}; install a C compiler"))?;
    if built.success() { Ok(()) } else { Err(format!("cc cannot build {source}").into()) }
}

/// Builds an example with the profile of the running program, and returns its path.
pub fn build_example(name: &str) -> Result<PathBuf, Failure> {
    // This program is TARGET/PROFILE/deps/NAME-HASH.
    let own = std::env::current_exe()?;
    let [_, _, dir, target, ..] = own.ancestors().collect::<Vec<_>>()[..] else {
        return Err("this program is not in a target directory".into());
    };
    let profile = dir.file_name().filter(|name| *name != "debug").unwrap_or("dev".as_ref());
    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Without `-p`, Cargo selects the features of this package too, and so reuses the library.
    build.current_dir(root()).args(["build", "--quiet", "--example", name]);
    build.arg("--profile").arg(profile).arg("--target-dir").arg(target);
    // Cargo set these variables for this program, and ring's build script depends on them. Passing
    // them on would rebuild ring and its dependents now, and again in the next ordinary build.
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
        if ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"].iter().any(|set| name.starts_with(set)) {
            build.env_remove(name);
        }
    }
    if !build.status().map_err(|e| format!("cannot run cargo: {e}"))?.success() {
        return Err(format!("the example {name} could not be built").into());
    }
    Ok(dir.join("examples").join(name))
}
