//! Starts a replica that the log holds: reads its state, opens its Store, checks that the two belong
//! together, and hands them to the driver.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use tokio::time::{sleep, timeout};

use super::{Life, founder, recovery};
use crate::admin::remote::Remote;
use crate::base::lock::lock;
use crate::base::logger;
use crate::base::text::one_line;
use crate::consensus::node::Boot;
use crate::consensus::node::hosting::Initial;
use crate::consensus::replica::batch::panicked;
use crate::error::{Error, Result, StorageError};
use crate::groups::factory::Opened as OpenedStore;
use crate::mailbox::Mailbox;
use crate::raft::{kept_state, start};
use crate::runtime::driver::Start;
use crate::runtime::driver::applier::thread::lend;
use crate::runtime::driver::applier::{Origin, initial};
use crate::runtime::driver::data_dir::{Opened, Storage, blocking};
use crate::runtime::driver::multi_raft_io::files::Files;
use crate::runtime::driver::multi_raft_io::hosted::{Placed, Running};
use crate::runtime::driver::replica_handle::ReplicaHandle;
use crate::runtime::host::{Phase, Scope};
use crate::status::Level;
use crate::storage::log::memory::MemoryLog;
use crate::storage::log::shared::Loaded;
use crate::storage::snapshot::dir::SnapshotDir;
use crate::store::Store;
use crate::store::idempotency::IdempotentStore;
use crate::store::space::lacks_space;
use crate::types::{Identity, Incarnation, Index, RaftId};

/// The bits of a replica's boot counter that count its starts within one start of the node. Each
/// start needs a higher one, because it names the session of its commands (R23).
const START_BITS: u32 = 16;

/// Starts the replica, once it has a permit. `recovery` is that of `Wanted::Run`. A start that
/// lacks disk space is repeated (R58), unless it has taken the backup for which a caller waits.
pub(super) async fn start(
    life: &Life,
    recovery: RaftId,
    is_dropped: impl Fn() -> bool,
) -> Result<Running> {
    let shared = life.shared();
    loop {
        let mut took_backup = false;
        let error = match start_with_permit(life, recovery, &mut took_backup).await {
            Err(error) if lacks_space(&error) && !took_backup => error,
            started => return started,
        };

        let cause = format!("it starts once its disk has space ({})", one_line(&error.to_string()));
        shared.hub.census.report(life.id.group, Level::Unavailable, cause);
        sleep(shared.config.election_timeout()).await;
        if shared.hub.host.phase() >= Phase::Stopping || is_dropped() {
            return Err(error);
        }
    }
}

/// Starts the replica once fewer than the limit are starting, and turns a panic into an error.
/// `took_backup` is set if the start has consumed the backup of a call (`founder`).
async fn start_with_permit(
    life: &Life,
    recovery: RaftId,
    took_backup: &mut bool,
) -> Result<Running> {
    let permit = life.place.starts.acquire().await;
    let starting = AssertUnwindSafe(start_now(life, recovery, took_backup)).catch_unwind();
    let contain = |panic: Box<_>| Err(Error::fatal(panicked("start", &*panic)));
    let mut starting = pin!(starting.map(|started| started.unwrap_or_else(contain)));

    // A Store that is slow to open must not keep the others from starting.
    if let Ok(started) = timeout(life.shared().config.slow_apply, &mut starting).await {
        return started;
    }
    drop(permit);
    starting.await
}

async fn start_now(life: &Life, recovery: RaftId, took_backup: &mut bool) -> Result<Running> {
    let shared = life.shared();
    let id = life.id;
    let opener = life.opener()?;
    let (files, loaded) = load(life).await?;
    let OpenedStore { store, check_snapshot, serve } = open_store(life, &files).await?;

    let filled = founder::fill(life, &files, check_snapshot).await;
    *took_backup = !matches!(filled, Ok(None));
    let loaded = filled?.unwrap_or(loaded);
    let loaded = recovery::apply(life, loaded, recovery).await?;

    // Replicas share the settings, unless this one has entries to skip or a higher version.
    let mut config = shared.config.clone();
    let tally = shared.tally(&life.about.kind);
    // A replica that has got its state after a skip never sees that entry.
    let is_ahead = |index: &Index| *index > loaded.recovered.compacted.index;
    if !life.skip.is_empty() || opener.program_version() > config.program_version {
        let config = Arc::make_mut(&mut config);
        config.skip_apply = life.skip.iter().copied().filter(is_ahead).collect();
        config.program_version = config.program_version.max(opener.program_version());
    }

    let host = shared.hub.host.clone();
    let admission = shared.hub.admission.for_group();
    let scope = Scope::new(config, logger::for_group(&host.logger, life.name()));
    let mut replica = ReplicaHandle::of(id.group, scope, host, admission, opener.check());
    replica.name = life.name().into();
    replica.feed = shared.root.replica.feed.for_group();
    shared.date_feed(id.group, &replica.feed);
    replica.catalogue = shared.hub.operations.get().cloned();
    #[cfg(feature = "archive")]
    replica.archive.clone_from(&shared.root.replica.archive);
    let (replica, store) = replica.with_store(store, check_snapshot);
    *lock(&replica.checks) = life.settings()?.checks;
    replica.metrics.get_or_init(|| tally.metrics.clone());
    tally.counts.ledger.watch_keys(&store.oldest);

    let node = shared.hub.host.view().identity.ok_or(Error::ShuttingDown)?;
    let cluster = node.cluster.map(|(cluster, _)| (cluster, id.raft_id));
    let identity = Identity { cluster, boot: (node.boot << START_BITS) + life.starts, ..node };

    let applied = store.applied();
    let replica_files = files.clone();
    let handle = replica.clone();
    let last_index = loaded.recovered.last_position().index;
    let directory = life.replica().directory;
    let read = move || read_state(&handle, replica_files, loaded, identity, applied);
    let state = if files.has_directory() { blocking(read).await } else { read() };
    // `applied` is None for a Store in memory, which is never ahead of the log.
    let (boot, storage, origin) = match state {
        Err(error) if last_index > 0 && applied > Some(last_index) => {
            return Err(explain_ahead(store, directory, error).await);
        }
        state => state?,
    };

    // The snapshot of the initial state has no record in the log, so it must be a real file.
    let on_disk = SnapshotDir::peek(life.settings()?.vfs.clone(), files.path());
    let kept =
        || kept_state::Start::new(&boot, (files.path(), &on_disk), directory, &replica.logger);
    let store =
        start::prepare(&replica, store, &origin, opener.may_keep_state().then(kept), ()).await?;
    let (store, state) = initial_state(&replica, store, &boot).await?;
    let initial = Initial { state, is_rebuilt: !opener.may_keep_state() };

    let mailbox = Mailbox::new(replica.clone());
    let service = serve(mailbox.clone());
    let admin = Box::new(Remote::new(mailbox, false));
    let first = life.about.first;
    let counts = tally.counts.clone();
    let placed = Placed { id, first, initial, replica, service, admin, files, counts };
    let start = Start { store, boot, storage, origin };
    let running = shared.hub.start(&life.place.attached, placed, start)?;
    // The catalogue may have changed before it could reach this replica.
    shared.date_feed(id.group, &running.replica.feed);
    Ok(running)
}

/// The snapshot of a new Store, if this replica may have to put it into the first entry (R85).
async fn initial_state(
    replica: &ReplicaHandle,
    store: IdempotentStore<dyn Store>,
    boot: &Boot,
) -> Result<(IdempotentStore<dyn Store>, Option<Bytes>)> {
    if !boot.may_store_initial_state() {
        return Ok((store, None));
    }
    let writer = replica.config.program_version;
    let limit = replica.config.max_entry_size;
    lend(store, (), move |store| initial::encode(store, writer, limit).boxed()).await
}

/// Reads the replica from the log, and looks for its directory.
async fn load(life: &Life) -> Result<(Arc<Files>, Loaded)> {
    let vfs = life.settings()?.vfs.clone();
    let dir = life.place.attached.dir.clone();
    let id = life.id;
    let read = life.shared().hub.read(move |log| {
        let files = Files::open(vfs, &dir, id);
        let files = files.map_err(|e| StorageError::io("list", &Files::path_of(&dir, id))(e))?;
        Ok((Arc::new(files), log.load_replica(id)?))
    });
    read.await
}

async fn open_store(life: &Life, files: &Arc<Files>) -> Result<OpenedStore> {
    let opener = life.opener()?;
    let replica = life.replica();
    if opener.shares_database() {
        // As a real file, the marker would cost each group a directory and three syncs.
        files.put(files.path().join(SnapshotDir::IN_STORE), Bytes::new());
    } else if opener.may_keep_state() {
        let vfs = life.settings()?.vfs.clone();
        let files = files.clone();
        let dir = replica.dir.clone();
        let create = move || files.create().and_then(|()| vfs.create_dir_all(&dir));
        let dir = replica.dir.clone();
        blocking(move || Ok(create().map_err(StorageError::io("create directory", &dir))?)).await?;
    }

    let opened = AssertUnwindSafe(opener.open(&replica)).catch_unwind().await;
    opened.map_err(|panic| Error::fatal(panicked("open", &*panic)))?
}

/// Presents what the shared log holds as an opened directory, and reads that.
fn read_state(
    scope: &Scope,
    files: Arc<Files>,
    Loaded { recovered, file }: Loaded,
    identity: Identity,
    store_applied: Option<Index>,
) -> Result<(Boot, Storage, Origin)> {
    let dir = files.path().to_owned();
    let snapshots = SnapshotDir::peek(files.clone(), &dir).with_reserve(scope.config.disk_reserve);
    if let Some((record, file)) = recovered.snapshot.zip(file) {
        files.put(snapshots.path(record.position), file);
    }

    // The log has been read, and is written through the hub.
    let storage = Storage { log: Box::new(MemoryLog::new()), snapshots, dir };
    let mut opened = Opened::of(storage, recovered, identity);
    start::check(&mut opened, store_applied, scope)?;
    start::read(opened, store_applied, files, scope)
}

/// The error of a Store that has applied more than the log holds. If the two belong together, the
/// log has lost acknowledged entries (H10).
async fn explain_ahead(
    store: IdempotentStore<dyn Store>,
    directory: Incarnation,
    ahead: Error,
) -> Error {
    match lend(store, (), move |store| store.belongs_to(directory)).await {
        Ok((_, Ok(()))) => Error::unusable_log(ahead.to_string()),
        Ok((_, Err(foreign))) | Err(foreign) => foreign,
    }
}
