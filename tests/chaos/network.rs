//! The network between the nodes: proxies on loopback, or network namespaces.

use std::collections::HashSet;

use crate::Failure;
use crate::link::{Hangs, Mode};
use crate::namespaces::Namespaces;
use crate::proxy::Proxies;

/// The directed links between all nodes.
#[derive(Debug)]
pub(crate) struct Network {
    kind: Kind,
    ids: Vec<u64>,
    touched: HashSet<(u64, u64)>,
}

#[derive(Debug)]
pub(crate) enum Kind {
    /// Supports every [`Mode`].
    Proxies(Proxies),
    /// Supports only silent cuts.
    Namespaces(Namespaces),
    /// Direct connections, without fault injection.
    Plain,
}

impl Network {
    pub(crate) fn new(kind: Kind, ids: Vec<u64>) -> Self {
        Self { kind, ids, touched: HashSet::new() }
    }

    /// Sets the mode of a directed link.
    ///
    /// # Errors
    /// If this kind of network does not support the mode.
    pub(crate) fn set(&mut self, from: u64, to: u64, mode: Mode) -> Result<(), Failure> {
        self.touched.insert((from, to));
        match (&self.kind, mode) {
            (Kind::Proxies(proxies), mode) => proxies.set(from, to, mode),
            (Kind::Namespaces(ns), Mode::Open) => ns.reconnect(from, to)?,
            (Kind::Namespaces(ns), Mode::Hold | Mode::Refuse) => ns.cut(from, to)?,
            (Kind::Plain, Mode::Open) => {}
            (Kind::Namespaces(_) | Kind::Plain, mode) => {
                return Err(format!("{mode:?} needs proxies").into());
            }
        }
        Ok(())
    }

    /// All pairs of nodes, both ways.
    pub(crate) fn links(&self) -> Vec<(u64, u64)> {
        let pairs = self.ids.iter().flat_map(|a| self.ids.iter().map(|b| (*a, *b)));
        pairs.filter(|(a, b)| a != b).collect()
    }

    /// Resets the open connections of a link. Does nothing without proxies.
    pub(crate) fn reset(&self, from: u64, to: u64) {
        if let Some(proxies) = self.proxies() {
            proxies.reset(from, to);
        }
    }

    /// The proxied links that never carried a connection, so that their faults tested nothing.
    pub(crate) fn unused(&self) -> Vec<(u64, u64)> {
        // Traffic between namespaces cannot bypass its link.
        self.proxies().map(Proxies::unused).unwrap_or_default()
    }

    /// The number of chunks that were delivered out of order.
    pub(crate) fn late(&self) -> usize {
        self.proxies().map_or(0, Proxies::late)
    }

    /// The connections of a link that have hung.
    pub(crate) fn hangs(&self, from: u64, to: u64) -> Hangs {
        self.proxies().map(|proxies| proxies.hangs(from, to)).unwrap_or_default()
    }

    fn proxies(&self) -> Option<&Proxies> {
        if let Kind::Proxies(proxies) = &self.kind { Some(proxies) } else { None }
    }

    /// Opens every link.
    ///
    /// # Errors
    /// If an `ip` command fails.
    pub(crate) fn heal(&mut self) -> Result<(), Failure> {
        for (from, to) in std::mem::take(&mut self.touched) {
            self.set(from, to, Mode::Open)?;
        }
        self.touched.clear();
        Ok(())
    }
}
