//! Runs a node beside the program's server, and stops both in order.
//!
//! Neither outlives the other: a server without its node could only fail, and a node without its
//! server would look healthy to a supervisor.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use axum::Router;
use axum::serve::{Listener, ListenerExt};
use futures::future::{BoxFuture, maybe_done};
use futures::{FutureExt, TryFutureExt};
use slog::info;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::http::routes_until;
use super::https::HttpsListener;
use super::{Node, Service, SettingsError};
use crate::store::stream::BoxError;

/// How long open requests may go on using the node. A stream never ends, so the node then stops
/// anyway, which ends their calls.
const DRAIN: Duration = Duration::from_secs(2);
/// How long the server may take to send the results of those calls. Then it is dropped.
const FLUSH: Duration = Duration::from_secs(1);

type Ended = Result<(), BoxError>;
type Task = BoxFuture<'static, Ended>;

/// The program's server.
struct Server {
    task: Task,
    /// When this is dropped, the server accepts no further request.
    accepting: oneshot::Sender<()>,
}

impl Server {
    fn new(serve: impl FnOnce(BoxFuture<'static, ()>) -> Task) -> Self {
        let (accepting, stop) = oneshot::channel();
        Self { task: serve(stop.map(drop).boxed()), accepting }
    }
}

impl Service {
    /// Runs the node, and serves `api` at `http_addr`, as [`Service::run_with`] describes. With
    /// `https_cert`, it serves HTTPS instead of HTTP.
    ///
    /// # Errors
    /// If `http_addr` is not set, if it or the files for HTTPS cannot be used, and those of
    /// [`Service::run_with`].
    pub async fn run(self, node: impl Into<Node>, api: Router) -> Result<(), BoxError> {
        let addr = self.settings.http_addr.clone();
        let addr = addr.ok_or_else(|| SettingsError::missing("http_addr"))?;
        let tcp = bind(&addr).await?;
        let server = match (&self.settings.https_cert, &self.settings.https_key) {
            (None, None) => plain_server(tcp, api),
            (Some(cert), Some(key)) => {
                http_server(HttpsListener::new(tcp, cert, key, self.logger.clone())?, api)
            }
            (Some(_), None) => return Err(SettingsError::missing("https_key").into()),
            (None, Some(_)) => return Err(SettingsError::missing("https_cert").into()),
        };
        self.run_beside(node.into(), server).await
    }

    /// Runs the node beside any server, until SIGTERM or Ctrl-C, or until one of the two ends. If
    /// `ops_addr` is set, it also serves [`routes`](super::routes) there. It stops in this order:
    ///
    /// 1. The future that `serve` got resolves: the server should accept no further request.
    ///    `/ready` at `ops_addr` fails.
    /// 2. Open requests have 2 s to finish, while the node still works.
    /// 3. The node hands leadership over, fails the calls that still wait, and stops.
    /// 4. The server has 1 s to send its last responses.
    ///
    /// A mounted node, or one with your own transport, stops first, because it may need the server to
    /// hand leadership over.
    ///
    /// A program without a server passes `|stop| async { stop.await; Ok::<_, BoxError>(()) }`.
    ///
    /// # Errors
    /// The error of the node, or else that of the server. It also fails if `ops_addr` cannot be
    /// used, if `https_cert` is set,
    /// or if the node lacks the `tls`, the `data_dir` or the `archive` of the settings.
    ///
    /// # Cancel safety
    /// Dropping the future aborts the node and the server.
    pub async fn run_with<F, E>(
        self,
        node: impl Into<Node>,
        serve: impl FnOnce(BoxFuture<'static, ()>) -> F,
    ) -> Result<(), BoxError>
    where
        F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
        E: Into<BoxError> + 'static,
    {
        if self.settings.https_cert.is_some() || self.settings.https_key.is_some() {
            let reason = "https_cert and https_key have no effect on this program's own server";
            return Err(SettingsError::new(reason).into());
        }
        let server = Server::new(|stop| task(serve(stop)));
        self.run_beside(node.into(), server).await
    }

    async fn run_beside(self, node: Node, server: Server) -> Ended {
        let Self { settings, logger, signal } = self;
        node.check(&settings)?;
        let stopping = Arc::new(AtomicBool::new(false));
        let Node { mailbox, has_own_listener, start } = node;
        // It serves until this function returns, so that a monitor can follow the stop.
        let _ops = match &settings.ops_addr {
            Some(addr) => {
                let ops = plain_server(
                    bind(addr).await?,
                    routes_until(mailbox.clone(), stopping.clone()),
                );
                Some((spawn(ops.task), ops.accepting))
            }
            None => None,
        };
        let signal = async {
            signal.await;
            stopping.store(true, Ordering::Relaxed);
            info!(logger, "asked to stop");
            if !has_own_listener {
                drop(mailbox.shutdown().await);
            }
        };
        let node = task(start(settings.id, settings.peers));
        // The node itself returns the error that stopped it.
        let shutdown = async { drop(mailbox.shutdown().await) };
        let ended = supervise(node, server, signal, shutdown).await;
        info!(logger, "stopped");
        ended
    }
}

async fn bind(addr: &str) -> Result<TcpListener, String> {
    TcpListener::bind(addr).await.map_err(|e| format!("cannot listen for HTTP on {addr}: {e}"))
}

fn plain_server(tcp: TcpListener, router: Router) -> Server {
    // The small messages of a mounted node must not wait for an acknowledgement.
    http_server(tcp.tap_io(|socket| drop(socket.set_nodelay(true))), router)
}

fn http_server(listener: impl Listener<Addr = SocketAddr>, router: Router) -> Server {
    Server::new(|stop| task(axum::serve(listener, router).with_graceful_shutdown(stop)))
}

async fn supervise(
    node: Task,
    server: Server,
    signal: impl Future<Output = ()>,
    shutdown: impl Future<Output = ()>,
) -> Ended {
    let mut running = std::pin::pin!(maybe_done(spawn(node)));
    let mut serving = std::pin::pin!(maybe_done(spawn(server.task)));
    tokio::select! {
        () = &mut running => {}
        () = &mut serving => {}
        () = signal => {}
    }
    drop(server.accepting);
    let drain_and_shut_down = async {
        let _ = timeout(DRAIN, &mut serving).await;
        shutdown.await;
    };
    tokio::select! {
        () = &mut running => {}
        () = drain_and_shut_down => {}
    }
    running.as_mut().await;
    let _ = timeout(FLUSH, &mut serving).await;
    running.take_output().into_iter().chain(serving.take_output()).collect()
}

fn task<F, E>(work: F) -> Task
where
    F: IntoFuture<Output = Result<(), E>, IntoFuture: Send + 'static>,
    E: Into<BoxError> + 'static,
{
    IntoFuture::into_future(work).err_into::<BoxError>().boxed()
}

/// Starts a task at once, and aborts it when the result is dropped. A panic becomes its error.
fn spawn(task: Task) -> Task {
    let mut tasks = JoinSet::new();
    tasks.spawn(task);
    Box::pin(async move {
        match tasks.join_next().await {
            Some(Ok(ended)) => ended,
            Some(Err(panic)) => Err(panic.into()),
            None => Ok(()),
        }
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    /// A node that runs until the sender is dropped.
    fn node() -> (Task, oneshot::Sender<()>) {
        let (alive, ended) = oneshot::channel();
        (ended.map(|_| Ok(())).boxed(), alive)
    }

    fn failing(reason: &'static str) -> Task {
        task(ready(Err::<(), _>(reason)))
    }

    #[tokio::test(start_paused = true)]
    async fn open_requests_finish_before_the_node_stops() {
        let (node, alive) = node();
        let (finish, mut finished) = oneshot::channel();
        let server = Server::new(|stop| task(stop.map(|()| finish.send(()).or(Err("too late")))));
        let shutdown = async move {
            finished.try_recv().unwrap();
            drop(alive);
        };
        supervise(node, server, ready(()), shutdown).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn an_endless_request_does_not_prevent_the_stop() {
        let (node, alive) = node();
        let server = Server::new(|_| pending().boxed());
        supervise(node, server, ready(()), async move { drop(alive) }).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_of_either_stops_both_and_is_returned() {
        let (node, alive) = node();
        let server = Server::new(|_| failing("server"));
        let ended = supervise(node, server, pending::<()>(), async move { drop(alive) }).await;
        assert_eq!(ended.unwrap_err().to_string(), "server");

        let server = Server::new(|stop| stop.then(|()| failing("server")).boxed());
        let ended = supervise(failing("node"), server, pending::<()>(), pending::<()>()).await;
        assert_eq!(ended.unwrap_err().to_string(), "node");
    }
}
