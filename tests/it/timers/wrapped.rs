//! A Store of the program that wraps a `Machine`, and gains `Store::inner` in a rollout.

use std::sync::atomic::{AtomicBool, Ordering};

use raftline::{Capture, Command, DigestView, Result, Snapshot, async_trait};

use super::*;

struct Wrapper {
    machine: Machine<Leases>,
    names_inner: bool,
}

#[async_trait]
impl Store for Wrapper {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.machine.apply_commands(batch).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.machine.query(query).await
    }

    async fn capture(&self) -> Result<Capture> {
        self.machine.capture().await
    }

    async fn restore_from(&mut self, snapshot: &mut Snapshot) -> Result<()> {
        self.machine.restore_from(snapshot).await
    }

    async fn digest(&self) -> Result<Option<DigestView>> {
        self.machine.digest().await
    }

    fn inner(&self) -> Option<&dyn Store> {
        self.names_inner.then_some(&self.machine)
    }
}

#[simulated(multi_thread)]
async fn r38_idle_timers_fire_once_every_wrapper_names_its_inner_store() {
    let is_upgraded = Arc::new(AtomicBool::new(false));
    let machines = Arc::new(Mutex::new(BTreeMap::new()));
    let (flag, known) = (is_upgraded.clone(), machines.clone());
    let mut cluster = cluster_of(3, steady(config()), move |id| {
        let machine = Machine::new(Leases::default());
        known.lock().unwrap().insert(id, machine.clone());
        Wrapper { machine, names_inner: flag.load(Ordering::Relaxed) }
    })
    .await;
    is_upgraded.store(true, Ordering::Relaxed);

    for id in 1..=3 {
        cluster.stop(id).await.unwrap();
        let node = cluster.restart(id).unwrap();
        let handle = machines.lock().unwrap()[&id].handle(node.clone());
        while node.transfer_leadership(id).await.is_err() {
            let_tick(&node).await;
        }
        handle.propose(lease(&id.to_string(), 1)).await.unwrap();
        for _ in 0..3 {
            let_tick(&node).await;
        }
        assert_eq!(handle.read(|leases| leases.ends.is_empty()).await.unwrap(), id == 3);
        cluster.check().await.unwrap();
    }
}
