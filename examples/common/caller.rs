//! An HTTP client that fails over to the next node.

use std::time::Duration;

use super::Failure;
use super::client::{Client, Response};
use super::deadline::Deadline;
use super::process::Place;

/// The delay between retries.
const PAUSE: Duration = Duration::from_millis(20);
/// After this time, a request that still fails is an error.
const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) struct Caller {
    nodes: Vec<String>,
    at: usize,
    client: Client,
    /// The statuses that are not retried.
    accepted: &'static [u16],
    /// The idempotency key of the next requests.
    pub(crate) key: Option<String>,
}

impl Caller {
    /// A client that begins with the node at this position, modulo their number.
    pub(crate) fn new(places: &[Place], at: usize, accepted: &'static [u16]) -> Self {
        let nodes: Vec<String> = places.iter().map(|place| place.http.clone()).collect();
        let client = Client::new(nodes[at % nodes.len()].as_str());
        Self { nodes, at, client, accepted, key: None }
    }

    /// Retries until the response has an accepted status.
    ///
    /// # Errors
    /// After [`TIMEOUT`], with the last problem.
    pub(crate) async fn retry(
        &mut self,
        method: &str,
        path: &str,
        body: &str,
    ) -> Result<Response, Failure> {
        let deadline = Deadline::new(TIMEOUT);
        loop {
            self.client.key.clone_from(&self.key);
            let problem = match self.client.request(method, path, body.as_bytes()).await {
                Ok(answer) if self.accepted.contains(&answer.status) => return Ok(answer),
                Ok(answer) => answer.text(),
                Err(e) => e.to_string(),
            };
            if deadline.is_over() {
                return Err(format!("{method} {path}: {problem}").into());
            }
            self.at += 1;
            self.client = Client::new(self.nodes[self.at % self.nodes.len()].as_str());
            tokio::time::sleep(PAUSE).await;
        }
    }
}
