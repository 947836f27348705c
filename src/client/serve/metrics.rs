//! The metrics of the service for clients. [`manual::clients`](crate::manual::clients) explains each.

use metrics::{Counter, Gauge};

use crate::types::NodeId;

/// A method of the service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Method {
    Propose,
    Query,
    Watch,
    /// Any other call about groups.
    Groups,
}

/// A limit of [`ServeOptions`](super::ServeOptions).
#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    Connections,
    Calls,
    Watchers,
    MessageSize,
    RequestBytes,
    ResponseBytes,
}

impl Limit {
    /// The name of each limit, in the order of the variants.
    const NAMES: [&str; 6] = [
        "max_connections",
        "max_calls",
        "max_watchers",
        "max_message_size",
        "max_request_bytes",
        "max_response_bytes",
    ];

    pub(super) fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

#[derive(Debug)]
pub(super) struct Metrics {
    pub(super) connections: Gauge,
    pub(super) calls: Gauge,
    pub(super) watchers: Gauge,
    pub(super) denied: Counter,
    /// Indexed by `Method`, and then by the result: 0 for success, 1 for an error.
    ended: [[Counter; 2]; 4],
    /// Indexed by `Limit`.
    refused: [Counter; 6],
}

impl Metrics {
    pub(super) fn register(node: NodeId) -> Self {
        let gauge = |name: &'static str, help: &'static str| {
            metrics::describe_gauge!(name, help);
            metrics::gauge!(name, "node" => node.to_string())
        };

        let ended = "raftline_client_calls_total";
        let refused = "raftline_client_refused_total";
        metrics::describe_counter!(ended, "Calls of clients, by method and result");
        metrics::describe_counter!(refused, "Connections and calls of clients refused at a limit");
        let denied = "raftline_client_denied_total";
        metrics::describe_counter!(denied, "Calls of clients that the program has refused");

        let by_result = |method: &'static str| {
            ["ok", "error"].map(|result| {
                let node = node.to_string();
                metrics::counter!(ended, "node" => node, "method" => method, "result" => result)
            })
        };
        Self {
            connections: gauge("raftline_client_connections", "Open connections of clients"),
            calls: gauge("raftline_client_calls_in_flight", "Calls of clients in progress"),
            watchers: gauge("raftline_client_watchers", "Streams of changes to clients"),
            denied: metrics::counter!(denied, "node" => node.to_string()),
            ended: ["propose", "query", "watch", "groups"].map(by_result),
            refused: Limit::NAMES.map(
                |limit| metrics::counter!(refused, "node" => node.to_string(), "limit" => limit),
            ),
        }
    }

    pub(super) fn ended(&self, method: Method, has_failed: bool) {
        self.ended[method as usize][usize::from(has_failed)].increment(1);
    }

    pub(super) fn refused(&self, limit: Limit) {
        self.refused[limit as usize].increment(1);
    }
}
