use std::ops::Range;
use std::sync::mpsc::{Sender, channel};

use super::*;

/// A file that only records its hints.
#[derive(Debug)]
struct Hints(Sender<Range<u64>>);

impl VfsFile for Hints {
    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<usize> {
        Ok(0)
    }
    fn write_all_at(&mut self, _: &[u8], _: u64) -> io::Result<()> {
        Ok(())
    }
    fn sync_data(&mut self) -> io::Result<()> {
        Ok(())
    }
    fn len(&self) -> io::Result<u64> {
        Ok(0)
    }
    fn set_len(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }
    fn prefetch(&self, bytes: Range<u64>) {
        self.0.send(bytes).unwrap();
    }
}

/// The hints while writes of this size fill a segment of a mebibyte. All are in KiB.
fn hints(write: usize) -> Vec<Range<u64>> {
    let (sender, hints) = channel();
    let segment = Segment { generation: 1, path: "".into(), length: 1 << 20, end: 0, max: 0 };
    let file = Box::new(Hints(sender));
    let mut current =
        Current { segment, file, protocol: OLDEST, offset: 0, fetched: 0, checksum: 0 };
    while current.has_space(write << 10) {
        current.write(&vec![0; write << 10]).unwrap();
    }
    hints.try_iter().map(|bytes| bytes.start >> 10..bytes.end >> 10).collect()
}

#[test]
fn small_writes_fetch_the_rest_of_their_segment_once_and_large_ones_do_not() {
    assert_eq!(hints(1), [1..513, 513..770, 770..1024]);
    assert_eq!(hints(128), []);
}
