//! The fields that Anno's server has for a crawl, beyond those of its API document.

use std::collections::BTreeSet;

use actors::task_lines;
use api::jobs::Record;
use fetch::outbound::parse_url;
use protocol::TenantId;
use protocol::jobs::{Job, Status};
use serde_json::{Value, json};
use web::app::App;

/// Adds the status, the progress and the times of a crawl.
pub(super) fn add_progress(shown: &mut Value, job: &Job) {
    // The clients of Anno poll a crawl until it is `completed`, `cancelled` or `error`.
    if job.status == Status::Queued {
        shown["status"] = Status::Running.name().into();
    } else if job.status == Status::Failed {
        shown["status"] = "error".into();
    }
    let ended = job.counts.done + job.counts.failed;
    shown["progress"] = json!({"pagesCompleted": ended, "pagesTotal": job.counts.total});
    shown["elapsed"] = elapsed_ms(job).into();
}

/// The first URL of a job; `None` if its input cannot be read.
pub(super) async fn start_url(app: &App, tenant: TenantId, job: &Job) -> Option<String> {
    let input = app.system.blobs.of(tenant).get(job.tasks.first()?.input).await.ok()?;
    Some(task_lines::read(&input).ok()?.into_iter().next()?.id)
}

/// The sums over the pages of a crawl that has ended.
pub(super) fn stats(job: &Job, records: &[Record]) -> Value {
    let pages = || records.iter().filter_map(|record| record.extraction.as_deref());
    let succeeded = pages().count();
    let skipped = records.iter().filter(|record| is_blocked(record)).count();
    let tokens: u64 = pages().map(|page| page.tokens.extracted).sum();
    let raw_tokens: u64 = pages().map(|page| page.tokens.original).sum();
    let host = |record: &Record| Some(parse_url(&record.doc_id).ok()?.host_str()?.to_owned());
    let hosts: BTreeSet<String> = records.iter().filter_map(host).collect();
    let saved_percent = raw_tokens.saturating_sub(tokens) * 100 / raw_tokens.max(1);
    json!({
        "totalPages": records.len(), "successPages": succeeded, "skippedPages": skipped,
        "errorPages": records.len().saturating_sub(succeeded + skipped),
        "totalTokens": tokens, "totalRawTokens": raw_tokens, "tokenSavingsPercent": saved_percent,
        "totalDuration": elapsed_ms(job), "uniqueDomains": hosts.len(),
    })
}

/// Whether robots.txt has kept a page from being fetched.
pub(super) fn is_blocked(record: &Record) -> bool {
    record.error.as_ref().is_some_and(|error| error.starts_with("robots"))
}

fn elapsed_ms(job: &Job) -> u64 {
    let end = if job.status.is_terminal() { job.updated_at } else { base::clock::now() };
    end.0.saturating_sub(job.created_at.0)
}
