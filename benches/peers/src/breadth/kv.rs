//! The example `kv` as three processes, called over HTTP.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use peers::Result;

use super::cell::{Cell, Missing, finish};
use super::ensure;
use super::floors::{SMALL, repeats};
use super::meter::{Cost, Meter};
use super::nodes::Seat;
use crate::cluster::Killed;
use crate::ports::free_addr;

/// Timeout for a node to become ready, and for a response.
const PATIENCE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// A connection that stays open between requests.
struct Http(BufReader<TcpStream>);

impl Http {
    fn connect(addr: &str) -> Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Returns the body of a successful response.
    fn call(&mut self, request: &str, body: &[u8]) -> Result<Vec<u8>> {
        let length = body.len();
        let head =
            format!("{request} HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: {length}\r\n\r\n");
        self.0.get_mut().write_all(head.as_bytes())?;
        self.0.get_mut().write_all(body)?;

        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure(self.0.read_line(&mut head)? > 0, "the node has closed the connection")?;
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.map_or(Ok(0), str::parse)?];
        self.0.read_exact(&mut body)?;
        match head.starts_with("HTTP/1.1 2") {
            true => Ok(body),
            false => Err(format!("{request}: {head}{}", String::from_utf8_lossy(&body)).into()),
        }
    }
}

struct Service<'a> {
    program: &'a Path,
    processes: Vec<Killed>,
    http_addrs: Vec<String>,
}

impl<'a> Service<'a> {
    fn start(cell: &'a Cell) -> Result<Self> {
        let program = cell.programs.kv.as_deref().ok_or(Missing("it needs --kv".into()))?;
        let mut service = Self { program, processes: Vec::new(), http_addrs: Vec::new() };
        let seats = Seat::many(cell, 3)?;
        for seat in &seats {
            let http_addr = free_addr()?;
            let mut node = Command::new(program);
            node.args(["--id", &seat.id.to_string(), "--raft-addr", &seat.addr]);
            node.args(["--http-addr", &http_addr, "--log-level", "error"]);
            node.args(seats.iter().flat_map(|peer| ["--peer", &peer.addr]));
            node.arg("--data-dir").arg(&seat.dir).stdout(Stdio::null());
            let node =
                node.spawn().map_err(|e| format!("cannot run {}: {e}", program.display()))?;
            service.processes.push(Killed(node));
            service.http_addrs.push(http_addr);
        }

        let begin = Instant::now();
        for addr in &service.http_addrs {
            while let Err(error) = Http::connect(addr).and_then(|mut h| h.call("GET /health", &[]))
            {
                ensure(begin.elapsed() < PATIENCE, &format!("a node is not healthy: {error}"))?;
                std::thread::sleep(POLL);
            }
        }
        Ok(service)
    }

    fn meter(&self) -> Meter {
        Meter::with_processes(self.processes.iter().map(|process| process.0.id()).collect())
    }

    fn run(&self, command: &str, file: &Path) -> Result<()> {
        let nodes = self.http_addrs.iter().flat_map(|addr| ["--node", addr]);
        finish(Command::new(self.program).arg(command).arg(file).args(nodes))
    }
}

/// `kv load` of as many lines as the cell's size.
pub async fn load(cell: &Cell) -> Result<Cost> {
    let service = Service::start(cell)?;
    let file = cell.dir.join("lines");
    let line = |number| format!("{number:0width$}\n", width = SMALL as usize);
    std::fs::write(&file, String::from_iter((0..cell.size).map(line)))?;

    let meter = service.meter();
    service.run("load", &file)?;
    let cost = meter.stop();
    service.run("verify", &file)?;
    Ok(cost)
}

/// As many requests as the cell's size.
pub async fn get(cell: &Cell, request: &str) -> Result<Cost> {
    let service = Service::start(cell)?;
    let mut http = Http::connect(&service.http_addrs[0])?;
    let meter = service.meter();
    for _ in 0..cell.size {
        ensure(!http.call(request, &[])?.is_empty(), "a response is empty")?;
    }
    Ok(meter.stop())
}

/// One write of the cell's size in bytes.
pub async fn put(cell: &Cell) -> Result<Cost> {
    let service = Service::start(cell)?;
    let mut http = Http::connect(&service.http_addrs[0])?;
    let value = vec![b'x'; cell.size as usize];
    let count = repeats(cell.size);

    let meter = service.meter();
    for _ in 0..count {
        http.call("PUT /kv/key", &value)?;
    }
    let cost = meter.stop();
    ensure(http.call("GET /kv/key", &[])? == value, "another value has come back")?;
    Ok(cost.per(count))
}
