//! Collects the metrics of the process, and renders them for Prometheus.

use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};

/// The upper bounds of the buckets of every histogram, in seconds.
const BUCKETS: [f64; 13] =
    [0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 5.0];
/// How often samples are moved into their buckets. Otherwise they pile up while nothing scrapes them.
const UPKEEP: Duration = Duration::from_secs(5);

static EXPORTER: OnceLock<Option<PrometheusHandle>> = OnceLock::new();

/// Installs the process-wide recorder of the crate `metrics` that [`routes`](super::routes) serves.
/// Call it before the node starts. It does nothing if the process has a recorder already.
pub fn install_metrics() {
    EXPORTER.get_or_init(|| {
        let builder = PrometheusBuilder::new().set_buckets(&BUCKETS).ok()?;
        let exporter = builder.install_recorder().ok()?;
        let kept = exporter.clone();
        // A thread, because the recorder outlives every runtime. If it cannot start, each scrape
        // still does the upkeep.
        let _ = thread::Builder::new().name("raftline-metrics".into()).spawn(move || upkeep(&kept));
        Some(exporter)
    });
}

fn upkeep(exporter: &PrometheusHandle) {
    loop {
        thread::sleep(UPKEEP);
        exporter.run_upkeep();
    }
}

/// The metrics as text, if [`install_metrics`] has installed the recorder.
pub(super) fn render() -> Option<String> {
    EXPORTER.get()?.as_ref().map(PrometheusHandle::render)
}
