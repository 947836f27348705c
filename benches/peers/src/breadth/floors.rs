//! The floors that need only files and sockets.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

use peers::Result;

use super::cell::Cell;
use super::expect_count;
use super::meter::{Cost, Meter};

/// The length of a small command.
pub const SMALL: u64 = 128;

/// How often a call with this many bytes is repeated for one measurement.
pub fn repeats(bytes: u64) -> u64 {
    (30_000_000 / bytes).clamp(30, 500)
}

/// Both ends of a connection on loopback.
pub fn connection() -> Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let near = TcpStream::connect(listener.local_addr()?)?;
    let (far, _) = listener.accept()?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    Ok((near, far))
}

/// One write with the cell's size in bytes.
pub async fn replicated_write(cell: &Cell) -> Result<Cost> {
    let count = repeats(cell.size);
    Ok(replicate(cell, count, cell.size)?.per(count))
}

/// As many small writes as the cell's size.
pub async fn replicated_writes(cell: &Cell) -> Result<Cost> {
    replicate(cell, cell.size, SMALL)
}

/// Sends each write to two threads, and syncs it in three files.
fn replicate(cell: &Cell, count: u64, bytes: u64) -> Result<Cost> {
    let paths = ["leader", "second", "third"].map(|name| cell.dir.join(name));
    let payload = vec![b'x'; bytes as usize];
    let mut own = File::create(&paths[0])?;
    let mut followers = Vec::new();
    for path in &paths[1..] {
        let (near, mut far) = connection()?;
        let mut file = File::create(path)?;
        let mut buffer = payload.clone();
        followers.push(near);
        // If the thread fails, the leader sees its connection close.
        thread::spawn(move || -> io::Result<()> {
            loop {
                far.read_exact(&mut buffer)?;
                file.write_all(&buffer)?;
                file.sync_data()?;
                far.write_all(&[1])?;
            }
        });
    }

    let meter = Meter::start();
    for _ in 0..count {
        followers.iter_mut().try_for_each(|follower| follower.write_all(&payload))?;
        own.write_all(&payload)?;
        own.sync_data()?;
        followers.iter_mut().try_for_each(|follower| follower.read_exact(&mut [0]))?;
    }
    let cost = meter.stop();

    for path in paths {
        expect_count("bytes in a file", path.metadata()?.len(), count * bytes)?;
    }
    Ok(cost)
}

/// As many small requests as the cell's size, each with a response of `bytes` from another thread.
pub async fn exchanges(cell: &Cell, bytes: usize) -> Result<Cost> {
    let (mut near, mut far) = connection()?;
    let mut request = [0; SMALL as usize];
    let mut response = vec![0; bytes];
    thread::spawn(move || -> io::Result<()> {
        let response = vec![b'x'; bytes];
        loop {
            far.read_exact(&mut request)?;
            far.write_all(&response)?;
        }
    });

    let meter = Meter::start();
    for _ in 0..cell.size {
        near.write_all(&request)?;
        near.read_exact(&mut response)?;
    }
    Ok(meter.stop())
}
