//! Collects the metrics of the library, and renders them for Prometheus.

use std::sync::OnceLock;
use std::time::Duration;

use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusHandle};

/// The upper bounds of the buckets of every histogram, in seconds.
const BUCKETS: [f64; 13] =
    [0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 5.0];

static EXPORTER: OnceLock<PrometheusHandle> = OnceLock::new();

/// Must be called in the runtime, before the node starts.
pub fn install() -> Result<(), BuildError> {
    let exporter = PrometheusBuilder::new().set_buckets(&BUCKETS)?.install_recorder()?;
    let exporter = EXPORTER.get_or_init(|| exporter);
    // Without this, durations pile up in memory while nothing scrapes them.
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_secs(5)).await;
            exporter.run_upkeep();
        }
    });
    Ok(())
}

/// `GET /metrics`.
pub async fn render() -> String {
    EXPORTER.get().map(PrometheusHandle::render).unwrap_or_default()
}
