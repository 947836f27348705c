//! Creates the secret of a cluster, or issues one for a client. It contacts no node.

use std::io::Write;
use std::path::PathBuf;

use raftline::{BoxError, Secret};
use serde_json::json;

use super::at_rest::Output;
use super::connection::{Target, Usage};
use super::output::done;
use super::system;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Issue a secret for the client with this name, from the last secret in --secret-file.
    #[arg(long, value_name = "NAME")]
    client: Option<String>,
    /// Write the secret to this new file, which only its owner can read, instead of printing it.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) fn run(args: Args, target: &Target) -> Result<Output, BoxError> {
    let secret = match &args.client {
        None => Secret::generate()?,
        Some(name) => {
            let missing = "give the secret of the cluster in --secret-file or RAFTCTL_SECRET";
            target.secret()?.ok_or_else(|| Usage(missing.to_owned()))?.for_client(name)?
        }
    };

    let text = secret.expose();
    let Some(path) = args.out else {
        return Ok(Output { code: 0, facts: json!({ "secret": text }), text });
    };
    let written = system::create_private(&path).and_then(|mut file| {
        writeln!(file, "{text}")?;
        system::sync(&file)
    });
    written.map_err(|e| format!("{}: {e}", path.display()))?;
    Ok(done(format!("wrote the secret to {}", path.display())))
}

/// Refuses a command line with a secret, which an error message might otherwise quote.
pub(crate) fn check_command_line() -> Result<(), Usage> {
    if std::env::args_os().any(|arg| Secret::occurs_in(&arg.to_string_lossy())) {
        let reason = "other users can read a secret on the command line: give the path of its \
            file in --secret-file, or the secret itself in RAFTCTL_SECRET";
        return Err(Usage(reason.to_owned()));
    }
    Ok(())
}
