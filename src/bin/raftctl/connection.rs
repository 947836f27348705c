//! Finds a node that answers, and gives it orders.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use raftline::pb::{self, outcome, refused::Code, response};
use raftline::transport::grpc::{GrpcOptions, GrpcTransport};
use raftline::transport::{Transport, TransportError};
use raftline::{BoxError, Config, Tls};
use serde_json::Value;

/// How long a node may take for an answer that needs no work.
const QUICK: Duration = Duration::from_secs(5);

/// What the transport says to a node, and what that means here.
const FLAGS: [(&str, &str); 5] = [
    ("set Config::tls on the node that connects", "give --cert, --key and --ca"),
    ("set Config::tls there", "leave out --cert, --key and --ca, or turn TLS on there"),
    ("Config::tls of this node", "--ca"),
    (
        "give all nodes certificates of one CA",
        "use the CA of the cluster, and a certificate that it has signed",
    ),
    ("path in Config::tls", "path in --cert, --key or --ca"),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Target {
    /// The raft address of any node, host:port. Of several, with commas, the first that answers is used.
    #[arg(long, global = true, env = "RAFTCTL_AT", value_delimiter = ',')]
    at: Vec<String>,
    /// Your certificate, if the cluster uses TLS.
    #[arg(long, global = true, env = "RAFTCTL_CERT")]
    cert: Option<PathBuf>,
    /// Its private key.
    #[arg(long, global = true, env = "RAFTCTL_KEY")]
    key: Option<PathBuf>,
    /// The certificate of the cluster's CA.
    #[arg(long, global = true, env = "RAFTCTL_CA")]
    ca: Option<PathBuf>,
    /// Seconds to wait for a change.
    #[arg(long, global = true, default_value_t = 30)]
    timeout: u32,
}

/// An order that may still take effect.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unknown(String);

/// The command line is wrong.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Usage(String);

pub(crate) struct Connection {
    transport: GrpcTransport,
    addr: String,
    timeout: u32,
}

impl Target {
    /// The first node that answers, and its overview.
    pub(crate) async fn connect(&self) -> Result<(Connection, Value), BoxError> {
        let tls = match (&self.cert, &self.key, &self.ca) {
            (Some(cert), Some(key), Some(ca)) => Some(Tls::new(cert, key, ca)),
            (None, None, None) => None,
            _ => return Err(Usage("TLS needs all of --cert, --key and --ca".to_owned()).into()),
        };
        let transport =
            GrpcTransport::mounted(GrpcOptions::from(&Config { tls, ..Config::default() }));
        let mut node = Connection { transport, addr: String::new(), timeout: self.timeout };
        let mut failures = Vec::new();
        for addr in &self.at {
            node.addr = node.transport.check_addr(addr).map_err(Usage)?;
            match node.ask("overview", QUICK).await {
                Ok(overview) => return Ok((node, serde_json::from_slice(&overview)?)),
                Err(error) => failures.push(error.to_string()),
            }
        }
        if failures.is_empty() {
            return Err(Usage("name a node: --at HOST:PORT".to_owned()).into());
        }
        let told =
            FLAGS.iter().fold(failures.join("; "), |told, (field, flag)| told.replace(field, flag));
        // With TLS 1.3, the refusal of our certificate may be lost behind the end of the connection.
        let hung_up = self.cert.is_some() && told.contains("transport error");
        Err(if hung_up {
            format!("{told}. If the node has refused --cert, its log says why")
        } else {
            told
        }
        .into())
    }
}

impl Connection {
    /// Returns the index of a snapshot, the number of a backup, or 0.
    pub(crate) async fn act(&self, action: &str) -> Result<u64, BoxError> {
        let limit = Duration::from_secs(self.timeout.into()) + QUICK;
        Ok(serde_json::from_slice(
            &self.ask(&format!("within {} {action}", self.timeout), limit).await?,
        )?)
    }

    pub(crate) async fn ask(&self, order: &str, limit: Duration) -> Result<Bytes, BoxError> {
        let request = pb::Request { order: order.to_string().into(), ..pb::Request::default() };
        let answer = match self.transport.call(&self.addr, request, limit).await {
            Err(lost @ TransportError::Lost { .. }) => return Err(Unknown(lost.to_string()).into()),
            answer => answer?.kind,
        };
        let reply = match answer {
            Some(response::Kind::Proposed(mut answer)) => {
                answer.outcomes.pop().and_then(|o| o.kind)
            }
            Some(response::Kind::Refused(refused)) if refused.code() == Code::Invalid => {
                return Err(refused.message.into());
            }
            Some(response::Kind::Refused(refused)) if refused.code() == Code::UnknownOutcome => {
                return Err(Unknown(refused.message).into());
            }
            _ => None,
        };
        match reply {
            Some(outcome::Kind::Reply(reply)) => Ok(reply),
            _ => {
                Err(format!("{} takes no orders: its raftline is older than raftctl", self.addr)
                    .into())
            }
        }
    }
}
