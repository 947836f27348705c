//! Ids, leases and keyed answers of the jobs example, before and after `Command::Upgrade`.

use serde_json::{Value, json};

use super::*;
use queue::RAISED_INDEX;

struct Replica {
    jobs: Queue,
    index: Index,
    term: u64,
    /// The cluster time (`Context::time`), in seconds.
    time: u64,
    _dir: tempfile::TempDir,
}

impl Replica {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { jobs: open(dir.path()).await, index: 1, term: 1, time: 1000, _dir: dir }
    }

    async fn upgraded(time: u64) -> Self {
        let mut replica = Self { time, ..Self::new().await };
        replica.run(Command::Upgrade).await;
        replica
    }

    async fn apply(&mut self, data: &[u8], key: Option<&[u8]>) -> raftline::Result<Vec<u8>> {
        self.index += 1;
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(self.time);
        let mut context = Context::new(self.index, time);
        context.term = self.term;
        let command = raftline::Command::new(data, context);
        let command = key.map_or(command, |key| command.with_key(key));
        self.jobs.apply_commands(&[command]).await.remove(0)
    }

    async fn run(&mut self, command: Command) -> Value {
        let answer = self.apply(&serde_json::to_vec(&command).unwrap(), None).await;
        serde_json::from_slice(&answer.unwrap()).unwrap()
    }

    /// Adds a job and takes the first free one. Returns the id of the former and the lease of the
    /// latter.
    async fn work(&mut self) -> [u64; 2] {
        let added = self.run(Command::Enqueue { text: "job".to_owned() }).await;
        let taken = self.run(Command::Take { seconds: 9 }).await;
        [added["id"].as_u64().unwrap(), taken["lease"].as_u64().unwrap()]
    }

    async fn restore(&mut self, index: Index, bytes: &[u8]) {
        Queue::check_snapshot(&mut snapshot(index, bytes)).unwrap();
        self.jobs.restore_from(&mut snapshot(index, bytes)).await.unwrap();
        self.index = index;
    }
}

#[simulated]
async fn a_command_that_does_not_decode_is_refused_before_the_log_and_fatal_in_it() {
    for data in [&b"{"[..], br#"{"Pause":{}}"#, br#"{"Take":{"seconds":1,"queue":"mail"}}"#] {
        let refused = Queue::check(data);
        assert!(matches!(refused, Err(raftline::Error::Rejected(_))), "{refused:?}");
        let applied = Replica::new().await.apply(data, None).await;
        assert!(applied.as_ref().is_err_and(|e| !matches!(e, raftline::Error::Rejected(_))));
    }
}

#[simulated]
async fn no_id_or_lease_is_repeated_after_a_restore_into_the_running_cluster() {
    let mut replica = Replica::upgraded(1000).await;
    assert_eq!(replica.work().await, [1, 1]);
    let backup = capture(&replica.jobs).await;
    assert_eq!(replica.work().await, [2, 2]);
    replica.restore(replica.index + 1, &backup).await;
    assert_eq!(replica.work().await, [3, 3]);
}

#[simulated]
async fn no_id_or_lease_is_repeated_in_another_cluster() {
    for mut old in [Replica::new().await, Replica::upgraded(1000).await] {
        let backup = capture(&old.jobs).await;
        assert_eq!(old.work().await, [1, 1]);

        let mut bootstrapped = Replica::new().await;
        bootstrapped.restore(RAISED_INDEX, &backup).await;
        bootstrapped.run(Command::Upgrade).await;
        assert_eq!(bootstrapped.work().await, [RAISED_INDEX + 2, RAISED_INDEX + 3]);

        let mut running = Replica::upgraded(2000).await;
        running.restore(5, &backup).await;
        assert_eq!(running.work().await, [2_000_000_000, 2_000_000_001]);
    }
}

#[simulated]
async fn a_snapshot_of_a_peer_gives_the_same_state_whether_the_replica_is_behind_or_ahead() {
    let (mut leader, mut follower) = (Replica::upgraded(1000).await, Replica::upgraded(1000).await);
    leader.work().await;
    let (index, bytes) = (leader.index, capture(&leader.jobs).await);
    let next = leader.work().await;
    for _ in 0..2 {
        follower.restore(index, &bytes).await;
        assert_eq!(follower.work().await, next);
        assert_eq!(capture(&follower.jobs).await, capture(&leader.jobs).await);
    }
}

#[simulated]
async fn before_the_upgrade_answers_and_snapshots_are_those_of_the_first_version() {
    let mut replica = Replica::new().await;
    let take = br#"{"Take":{"seconds":9}}"#;
    assert_eq!(replica.apply(take, Some(b"k")).await.unwrap(), b"null");
    assert_eq!([replica.work().await, replica.work().await], [[1, 1], [2, 1]]);
    let row = json!([&take[..], { "Ok": b"null" }]).to_string();
    let job = |id| format!(r#"{{"id":{id},"text":"job","until":1009,"lease":1}}"#);
    let first = format!("3\n{}null\n{}{}", json!([[0, b"k"], row.as_bytes()]), job(1), job(2));
    assert_eq!(capture(&replica.jobs).await, first.as_bytes());

    let mut other = Replica::new().await;
    other.restore(9, first.as_bytes()).await;
    other.run(Command::Upgrade).await;
    assert_eq!(other.work().await, [3, 2]);
    other.run(Command::Enqueue { text: "free".to_owned() }).await;
    replica.restore(20, &capture(&other.jobs).await).await;
    assert_eq!(replica.apply(take, Some(b"k")).await.unwrap(), b"null");
}

#[simulated]
async fn a_snapshot_holds_keyed_commands_and_answers_at_their_own_size() {
    let mut replica = Replica::upgraded(1000).await;
    let add = serde_json::to_vec(&Command::Enqueue { text: "x".repeat(10_000) }).unwrap();
    let finish = serde_json::to_vec(&Command::Finish { id: 7, lease: 7 }).unwrap();
    let added = replica.apply(&add, Some(b"add")).await.unwrap();
    let refused = replica.apply(&finish, Some(b"finish")).await.unwrap_err().to_string();
    let bytes = capture(&replica.jobs).await;
    assert!(bytes.len() < 31_000, "{} bytes for the job, its command and its answer", bytes.len());

    let mut other = Replica::new().await;
    other.restore(9, &bytes).await;
    assert_eq!(other.apply(&add, Some(b"add")).await.unwrap(), added);
    assert_eq!(other.apply(&finish, Some(b"finish")).await.unwrap_err().to_string(), refused);
    for wrong in [&bytes[..bytes.len() - 1], &bytes[..15_000], b"", b"\x01\0\0\0\0\0\0\0"] {
        Queue::check_snapshot(&mut snapshot(9, wrong)).unwrap_err();
    }
}

#[simulated]
async fn no_id_or_lease_of_a_lost_majority_is_repeated_after_a_recovery() {
    let mut survivor = Replica::upgraded(1000).await;
    assert_eq!(survivor.work().await, [1, 1]);
    survivor.term = 1_800_000_000;
    assert_eq!(survivor.work().await, [1_800_000_000_000_000; 2]);
}

#[simulated]
async fn keys_stay_and_leases_end_when_the_agreed_time_is_set_back() {
    let mut replica = Replica::upgraded(1000).await;
    replica.time += 365 * 24 * 3600;
    let add = serde_json::to_vec(&Command::Enqueue { text: "once".to_owned() }).unwrap();
    let added = replica.apply(&add, Some(b"add")).await.unwrap();
    assert_eq!(replica.run(Command::Take { seconds: 9 }).await["lease"], 1);
    replica.time = 1001;
    assert_eq!(replica.apply(&add, Some(b"add")).await.unwrap(), added);
    assert_eq!(replica.run(Command::Take { seconds: 9 }).await["lease"], 2);
}

#[simulated]
async fn a_key_from_before_the_upgrade_counts_for_its_two_days() {
    let mut replica = Replica::new().await;
    let add = |text| format!(r#"{{"Enqueue":{{"text":"{text}"}}}}"#).into_bytes();
    let old = replica.apply(&add("old"), Some(b"old")).await.unwrap();
    replica.time += 40 * 3600;
    assert_eq!(replica.apply(&add("old"), Some(b"old")).await.unwrap(), old);
    replica.run(Command::Upgrade).await;
    assert_eq!(replica.apply(&add("old"), Some(b"old")).await.unwrap(), old);
    replica.apply(&add("new"), Some(b"new")).await.unwrap();
    for key in [b"old", b"new"] {
        let reused = replica.apply(&add("other"), Some(key)).await;
        crate::support::assert_fails(reused, "another command");
    }
    replica.time += 8 * 3600;
    assert_ne!(replica.apply(&add("old"), Some(b"old")).await.unwrap(), old);
}

#[simulated]
async fn a_snapshot_with_binary_answers_is_read() {
    let take = br#"{"Take":{"seconds":9}}"#;
    let field = |bytes: &[u8]| [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    let parts: [&[u8]; 6] = [
        b"{\"next\":7,\"unique\":{\"lease\":4,\"origin\":1}}\n",
        &field(&[&[0], &*field(take), b"null"].concat()),
        &field(b"k"),
        &0_u64.to_be_bytes(),
        &field(b""),
        br#"{"id":6,"text":"job","until":0,"lease":0}"#,
    ];
    let mut replica = Replica::new().await;
    replica.restore(9, &parts.concat()).await;
    assert_eq!(replica.apply(take, Some(b"k")).await.unwrap(), b"null");
    assert_eq!(replica.work().await, [7, 5]);
}
