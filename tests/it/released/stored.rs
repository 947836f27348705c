//! Reads the archives in tests/released, each once, and writes copies of their files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;
use std::sync::LazyLock;

use flate2::read::GzDecoder;

/// What a release has written.
pub(super) struct Release {
    /// Such as `0.3.0`.
    pub(super) name: String,
    /// By their paths, which have `/` on every platform.
    files: BTreeMap<String, Vec<u8>>,
}

/// All releases, without the `earlier` ones.
pub(super) fn releases(earlier: &[&str]) -> Vec<&'static Release> {
    static ALL: LazyLock<Vec<Release>> = LazyLock::new(|| {
        let entries = fs::read_dir(::support::root().join("tests/released")).unwrap();
        let mut all: Vec<_> = entries.filter_map(|e| Release::read(&e.unwrap().path())).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    });
    let later: Vec<_> = ALL.iter().filter(|release| !earlier.contains(&&*release.name)).collect();
    assert!(!later.is_empty(), "no release has left anything");
    later
}

pub(super) fn release(name: &str) -> &'static Release {
    releases(&[]).into_iter().find(|release| release.name == name).unwrap()
}

impl Release {
    /// None if the file is no archive.
    fn read(path: &Path) -> Option<Self> {
        let name = path.file_name()?.to_str()?.strip_suffix(".tar.gz")?.to_owned();
        let mut archive = tar::Archive::new(GzDecoder::new(File::open(path).unwrap()));
        let mut files = BTreeMap::new();
        for mut entry in archive.entries().unwrap().map(Result::unwrap) {
            let mut bytes = Vec::new();
            entry.read_to_end(&mut bytes).unwrap();
            files.insert(String::from_utf8(entry.path_bytes().into_owned()).unwrap(), bytes);
        }
        Some(Self { name, files })
    }

    pub(super) fn text(&self, path: &str) -> &str {
        let bytes = self.files.get(path).unwrap_or_else(|| panic!("{} lacks {path}", self.name));
        std::str::from_utf8(bytes).unwrap()
    }

    /// The number in the line `what path number` of the manifest.
    pub(super) fn noted(&self, what: &str, path: &str) -> Option<usize> {
        let start = format!("{what} {path} ");
        let number = self.text("manifest").lines().find_map(|line| line.strip_prefix(&start))?;
        Some(number.parse().unwrap())
    }

    /// Writes the files below `folder` into a directory.
    pub(super) fn unpack(&self, folder: &str, dir: &Path) {
        let prefix = format!("{folder}/");
        for (path, bytes) in &self.files {
            let Some(below) = path.strip_prefix(&prefix) else { continue };
            let to = dir.join(below);
            fs::create_dir_all(to.parent().unwrap()).unwrap();
            let mut file = File::create(to).unwrap();
            file.write_all(bytes).unwrap();
            // Trailing zeros are stripped from the files of a state.
            file.set_len(self.noted("length", path).unwrap_or(bytes.len()) as u64).unwrap();
        }
    }
}
