//! A rolling upgrade of the example `tenants` under load.
//!
//! A few tenants are written all the time. The others sleep while nodes are replaced, and some are
//! woken after each step, when a tenant is also created and one deleted. Each write has an
//! idempotency key and returns the total, so a lost or repeated write shows in the next answer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;

use futures::future::try_join_all;
use serde_json::{Value, json};
use support::client::Client;
use support::deadline::Deadline;
use tokio::time::sleep;

use crate::Failure;
use crate::cluster::{Place, TIMEOUT};
use crate::places::{self, Program};
use crate::replicas::check_log;
use crate::rolling::{CALL, NODES, PAUSE, Roll, SETTINGS, STEPS};

/// The first tenants, each with a client that writes all the time.
const BUSY: u64 = 4;
/// How many sleeping tenants are woken after each step.
const WOKEN: u64 = 4;
/// The tenants at the start. The last [`WOKEN`] sleep through all steps.
const TENANTS: u64 = BUSY + WOKEN * (STEPS as u64 + 2);
/// Minimum number of acknowledged writes between two steps.
const WRITES: u64 = 80;

/// What the cluster has acknowledged.
#[derive(Debug, Default)]
struct Book {
    /// The number of writes of each tenant. None if it was deleted.
    tenants: RefCell<BTreeMap<u64, Option<u64>>>,
    writes: Cell<u64>,
    is_over: Cell<bool>,
}

impl Book {
    fn names(&self) -> Vec<String> {
        let tenants = self.tenants.borrow();
        tenants.iter().filter(|(_, writes)| writes.is_some()).map(|(n, _)| name(*n)).collect()
    }
}

fn name(tenant: u64) -> String {
    format!("t{tenant:03}")
}

/// What each write adds. It differs between tenants, so a write to the wrong group is noticed.
fn amount(tenant: u64) -> u64 {
    tenant + 1
}

/// Runs the scenario and returns a summary.
///
/// # Errors
/// If a call takes too long, a write is lost or repeated, or the groups do not sleep.
pub(crate) async fn run(old: &Path, new: &Path, dir: &Path, seed: u64) -> Result<String, Failure> {
    let flags = |_: &Place, _: &Path, version: Option<u64>| {
        let limit = version.map(|version| format!("--max-protocol={version}"));
        Ok(limit.into_iter().chain(["--compare-every=5s".to_owned()]).collect())
    };
    let cluster = places::with_settings(NODES, &Program::example(old), dir, SETTINGS)?;
    let (nodes, book) = (cluster.http_addrs(), Book::default());
    let mut roll = Roll::start(cluster, (old, new), &flags, seed).await?;
    let caller = |nodes: &[(u64, String)]| Caller {
        clients: nodes.iter().map(|(_, http)| Client::new(http)).collect(),
        book: &book,
    };
    let create = async |tenant| caller(&nodes).write(tenant).await;
    try_join_all((0..TENANTS).map(&create)).await?;
    let load = try_join_all((0..BUSY).map(|tenant| caller(&nodes).keep_writing(tenant)));
    let steps = async {
        for step in 0..=STEPS {
            caller(&nodes).wake_some(step as u64).await?;
            roll.wait_for(&book.writes, WRITES).await?;
            for node in nodes.chunks(1) {
                caller(node).wait_for_sleep().await?;
            }
            if step < STEPS {
                roll.replace(step).await?;
            }
        }
        book.is_over.set(true);
        Ok(())
    };
    tokio::try_join!(load, steps)?;
    roll.finish().await?;
    try_join_all(nodes.chunks(1).map(|node| caller(node).read_all())).await?;
    roll.cluster.nodes.iter().try_for_each(|node| check_log(node.log()))?;
    let (writes, all, kept) = (book.writes.get(), book.tenants.borrow().len(), book.names().len());
    Ok(format!(
        "{writes} writes to {all} tenants, most of them asleep at each of {STEPS} replacements; \
         each is counted once through every node, and {} deleted tenants stay deleted",
        all - kept
    ))
}

/// A client that uses its nodes in turn.
struct Caller<'a> {
    clients: Vec<Client>,
    book: &'a Book,
}

impl Caller<'_> {
    /// Retries while nodes are unavailable. Returns the body, or None for status 404.
    async fn call(
        &mut self,
        method: &str,
        path: &str,
        key: Option<u64>,
    ) -> Result<Option<Value>, Failure> {
        let deadline = Deadline::new(CALL);
        loop {
            self.clients.rotate_left(1);
            self.clients[0].key = key.map(|key| format!("write-{key}"));
            let last = match self.clients[0].request(method, path, b"").await {
                Ok(answer) => match answer.status {
                    200 if answer.body.is_empty() => return Ok(Some(Value::Null)),
                    200 => return Ok(Some(serde_json::from_slice(&answer.body)?)),
                    404 => return Ok(None),
                    429 | 503 | 504 => answer.text(),
                    _ => return Err(format!("{method} {path}: {}", answer.text()).into()),
                },
                Err(e) => e.to_string(),
            };
            deadline.check(format_args!("{method} {path} fails for {CALL:?}: {last}"))?;
            sleep(PAUSE).await;
        }
    }

    async fn expect(&mut self, path: &str, wanted: Option<Value>) -> Result<(), Failure> {
        match self.call("GET", path, None).await? {
            found if found == wanted => Ok(()),
            found => Err(format!("{path} is {found:?}, not {wanted:?}").into()),
        }
    }

    /// Sends the write of a tenant with this number, from 1.
    async fn add(&mut self, tenant: u64, number: u64) -> Result<(), Failure> {
        let path = format!("/tenants/{}/calls?add={}", name(tenant), amount(tenant));
        let wanted = number * amount(tenant);
        match self.call("POST", &path, Some(number)).await? {
            Some(total) if total == wanted => Ok(()),
            total => Err(format!("write {number} of {path} gives {total:?}, not {wanted}").into()),
        }
    }

    async fn write(&mut self, tenant: u64) -> Result<(), Failure> {
        let number = 1 + self.book.tenants.borrow().get(&tenant).copied().flatten().unwrap_or(0);
        self.add(tenant, number).await?;
        self.book.tenants.borrow_mut().insert(tenant, Some(number));
        self.book.writes.update(|writes| writes + 1);
        Ok(())
    }

    async fn keep_writing(mut self, tenant: u64) -> Result<(), Failure> {
        while !self.book.is_over.get() {
            self.write(tenant).await?;
            sleep(5 * PAUSE).await;
        }
        Ok(())
    }

    /// Writes to the tenants that have slept until this step, deletes one, and creates another.
    async fn wake_some(mut self, step: u64) -> Result<(), Failure> {
        let first = BUSY + step * WOKEN;
        for tenant in first..first + WOKEN {
            // The earlier release has recorded the key of this write, so it must not count again.
            self.add(tenant, 1).await?;
            self.write(tenant).await?;
        }
        // A retry may find the tenant gone.
        self.call("DELETE", &format!("/tenants/{}", name(first)), None).await?;
        self.book.tenants.borrow_mut().insert(first, None);
        self.write(TENANTS + step).await
    }

    /// Waits until the node has a replica of each tenant, and most of them sleep.
    async fn wait_for_sleep(mut self) -> Result<(), Failure> {
        let (deadline, all) = (Deadline::new(TIMEOUT), self.book.names().len() as u64);
        loop {
            let stats = self.call("GET", "/stats", None).await?.unwrap_or_default();
            if stats["replicas"] == all && stats["awake"].as_u64().is_some_and(|n| n < all / 2) {
                return Ok(());
            }
            deadline.check(format_args!("most of {all} replicas should sleep: {stats}"))?;
            sleep(5 * PAUSE).await;
        }
    }

    async fn read_all(mut self) -> Result<(), Failure> {
        let tenants = self.book.tenants.borrow().clone();
        for (tenant, writes) in tenants {
            let usage = writes.map(|writes| json!({ "calls": writes * amount(tenant) }));
            self.expect(&format!("/tenants/{}", name(tenant)), usage).await?;
        }
        self.expect("/tenants", Some(json!(self.book.names()))).await
    }
}
