//! A file that several threads read and write at once, as a database does.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::os;

/// An open file with the retries and the fallbacks of [`RealVfs`](super::RealVfs).
#[derive(Debug)]
pub(crate) struct SharedFile(pub(crate) File);

impl SharedFile {
    /// Opens a file that exists.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        os::open(File::options().read(true).write(true), path).map(Self)
    }

    pub(crate) fn read_exact_at(&self, buf: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while let Some(rest) = buf.get_mut(done..).filter(|rest| !rest.is_empty()) {
            match os::read_at(&self.0, rest, offset + done as u64) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(read) => done += read,
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    pub(crate) fn write_all_at(&self, buf: &[u8], offset: u64) -> io::Result<()> {
        os::write_all_at(&self.0, buf, offset)
    }

    pub(crate) fn set_len(&self, len: u64) -> io::Result<()> {
        os::set_len(&self.0, len)
    }

    pub(crate) fn sync_data(&self) -> io::Result<()> {
        os::sync_data(&self.0)
    }
}
