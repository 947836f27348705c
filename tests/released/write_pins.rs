//! Stores the pins of `pins`. The variable `RAFTCTL` names the `raftctl` of the release.

use std::fs;
use std::path::{Path, PathBuf};

use crate::generator::Failure;
use crate::pins::{self, Pins, raftctl};

/// A line that is not the same in this many runs of `raftctl` is no pin.
const RUNS: usize = 3;

/// The lines that all runs have. Each gets an empty directory.
async fn common(run: impl AsyncFn(&Path) -> Pins) -> Result<Pins, Failure> {
    let mut common = run(tempfile::tempdir()?.path()).await;
    for _ in 1..RUNS {
        common.0 = &common.0 & &run(tempfile::tempdir()?.path()).await.0;
    }
    Ok(common)
}

pub(crate) fn write_file(root: &Path, name: &str, pins: Pins) -> std::io::Result<()> {
    let text: String = pins.0.into_iter().map(|line| line + "\n").collect();
    fs::write(root.join("pins").join(name), text)
}

pub(crate) async fn write_pins(root: &Path) -> Result<(), Failure> {
    let program = PathBuf::from(std::env::var_os("RAFTCTL").ok_or("set RAFTCTL")?);
    let (to, archive) = (root.join("pins"), root.join("archive"));
    fs::create_dir_all(&to)?;
    fs::create_dir_all(&archive)?;
    let many_groups = async |dir: &Path| {
        let pins = raftctl::many_groups(&program, dir, &["all"]).await;
        for file in dir.join("all").read_dir().expect("a backup").flatten() {
            fs::copy(file.path(), archive.join(file.file_name())).expect("a copy");
        }
        pins
    };
    let write = |name: &str, pins: Pins| write_file(root, name, pins);
    write("typed", pins::typed::pins().await)?;
    write("stores", pins::stores::pins(tempfile::tempdir()?.path(), |own| own, |_| ()).await)?;
    write("wire", pins::wire::pins())?;
    let one_group = async |dir: &Path| raftctl::one_group(&program, dir).await;
    let (one, many) = tokio::try_join!(common(one_group), common(many_groups))?;
    write("raftctl", one)?;
    Ok(write("raftctl-groups", many)?)
}
