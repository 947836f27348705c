//! A TCP proxy between clients and one node, which can lose responses and refuse connections.

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::ANY_PORT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Passes,
    /// Requests arrive, and the connections stay open.
    LosesResponses,
    /// Closes all connections, old and new.
    Refuses,
}

pub(crate) struct Proxy {
    pub(crate) addr: String,
    mode: watch::Sender<Mode>,
    target: watch::Sender<String>,
}

impl Proxy {
    pub(crate) async fn new() -> Self {
        let listener = TcpListener::bind(ANY_PORT).await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let ((mode, modes), (target, targets)) =
            (watch::channel(Mode::Passes), watch::channel(String::new()));
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, targets.borrow().clone(), modes.clone()));
            }
        });
        Self { addr, mode, target }
    }

    pub(crate) fn lead_to(&self, addr: &str) {
        self.target.send_replace(addr.to_owned());
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }
}

async fn relay(client: TcpStream, target: String, mode: watch::Receiver<Mode>) {
    let mut refusal = mode.clone();
    let relayed = async {
        let node = TcpStream::connect(target).await?;
        client.set_nodelay(true)?;
        node.set_nodelay(true)?;
        let ((mut requests, mut to_client), (mut responses, mut to_node)) =
            (client.into_split(), node.into_split());
        let respond = async {
            let mut buffer = [0; 4096];
            while let count @ 1.. = responses.read(&mut buffer).await? {
                if *mode.borrow() == Mode::Passes {
                    to_client.write_all(&buffer[..count]).await?;
                }
            }
            Ok(0)
        };
        tokio::select! {
            ended = copy(&mut requests, &mut to_node) => ended,
            ended = respond => ended,
        }
    };
    tokio::select! {
        biased;
        _ = refusal.wait_for(|mode| *mode == Mode::Refuses) => {}
        _ = relayed => {}
    }
}
