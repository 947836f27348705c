//! A Store that wraps a `Machine`, and whose idempotency keys therefore compare bytes.

use std::sync::Mutex;

use raftline::{Command, Result, Store, async_trait};

use super::*;

/// Its default is not blank, so a node may list it after the command (R77).
#[derive(Serialize, Deserialize)]
struct Step {
    #[serde(default = "one")]
    by: u64,
}

fn one() -> u64 {
    1
}

#[derive(Default, Serialize, Deserialize)]
struct Total(u64);

impl StateMachine for Total {
    type Command = Step;
    type Reply = ();

    fn apply(&mut self, step: Step, _: &Context) {
        self.0 += step.by;
    }
}

impl Queries for Total {
    type Query = ();
    type Answer = u64;

    fn query(&self, (): ()) -> u64 {
        self.0
    }
}

struct Recording {
    machine: Machine<Total>,
    commands: Arc<Mutex<Vec<Vec<u8>>>>,
}

#[async_trait]
impl Store for Recording {
    async fn apply_commands(&mut self, batch: &[Command<'_>]) -> Vec<Result<Vec<u8>>> {
        self.commands.lock().unwrap().extend(batch.iter().map(|command| command.data.to_vec()));
        self.machine.apply_commands(batch).await
    }

    async fn apply(&mut self, command: &[u8]) -> Result<Vec<u8>> {
        self.machine.apply(command).await
    }

    async fn query(&self, query: &[u8]) -> Result<Vec<u8>> {
        self.machine.query(query).await
    }

    async fn snapshot(&self) -> Result<Vec<u8>> {
        self.machine.snapshot().await
    }

    async fn restore(&mut self, snapshot: &[u8]) -> Result<()> {
        self.machine.restore(snapshot).await
    }
}

#[real(sockets)]
async fn r77_a_retry_after_a_rollout_has_the_bytes_of_its_first_attempt() {
    let network = MemoryNetwork::new(1);
    let start = |id, program_version| {
        let machine = Machine::new(Total::default());
        let commands = Arc::<Mutex<Vec<Vec<u8>>>>::default();
        let store = Recording { machine: machine.clone(), commands: commands.clone() };
        let raft = in_memory(&network, id, store, Config { program_version, ..volatile() });
        (machine.handle(raft.mailbox()), commands, raft.spawn_start(id, &addrs(2)))
    };
    let (handle, commands, new) = start(1, 2);
    let (_, _, old) = start(2, 1);
    let served = handle.serve_clients(ANY_PORT, trusting()).unwrap();
    let client = Client::<Total>::new([served.to_string()], None).unwrap().with_timeout(DEADLINE);
    one_cluster([&new, &old], 2).await;

    client.propose(Step { by: 1 }).await.unwrap();
    new.remove(2).await.unwrap();
    new.until(|status| status.program_version == 2).await;
    client.propose(Step { by: 1 }).await.unwrap();

    let mut commands = commands.lock().unwrap().clone();
    commands.retain(|command| !command.is_empty());
    assert_eq!(commands.len(), 2);
    assert_eq!(commands[0], commands[1]);
}
