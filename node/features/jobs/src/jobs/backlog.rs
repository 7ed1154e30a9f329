//! The time after which a submission that met a full backlog may be repeated.

use actors::jobs::WorkerLoad;
use web::app::App;
use web::error::Limited;

/// Estimates when the backlog has room for the documents. It assumes that the cluster has no other work, because
/// submissions of others cannot be foreseen.
pub(super) fn estimate_retry_after(app: &App, limited: &mut Limited, documents: u64) {
    const WAIT_MS: std::ops::RangeInclusive<f64> = 1_000.0..=3_600_000.0;
    if limited.policy != "max_backlog" {
        return;
    }
    let per_s: f64 =
        app.system.workers.near_loads().values().map(WorkerLoad::documents_per_s).sum();
    let waiting = limited.limit.saturating_sub(limited.remaining);
    let over = (waiting + documents).saturating_sub(limited.limit);
    let wait_ms = |documents: u64| {
        let ms = documents as f64 * 1000.0 / per_s.max(0.001);
        ms.clamp(*WAIT_MS.start(), *WAIT_MS.end()) as u64
    };
    limited.retry_after_ms = wait_ms(over);
    limited.reset_s = wait_ms(waiting.max(over)).div_ceil(1000);
}
