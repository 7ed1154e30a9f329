//! The columns of each export, and the reads that fill them.

use std::ops::Range;
use std::sync::Arc;

use documents::answers::log::{self, LogPage, Question};
use protocol::audit::{ChainedRecord, RecordFilter, RecordQuery};
use protocol::billing::{self, Amount, Report, RowId};
use protocol::id::InvoiceId;
use protocol::jobs::Job;
use protocol::measures::{self, MEASURES_MAX, holder_of_models};
use protocol::peer::Filter;
use protocol::prices::Urgency;
use protocol::records::RecordKey;
use protocol::{TenantId, Time};
use web::app::App;
use web::error::internal;
use web::reads::{self, JobPage, JobRange};

use crate::selection::{Selection, days_of};
use crate::table::Kind::{Boolean, Date, Integer, Number, Text, Time as At};
use crate::table::{Cell, Columns, Row, Table, row};

/// Rows that are read at a time. They must fit into a message between nodes.
const PAGE_ROWS: u32 = 500;

/// The questions of a tenant, with their feedback and the variant of a flag.
pub(crate) fn questions(
    app: App,
    tenant: TenantId,
    times: Range<Time>,
    flag: Option<String>,
) -> Table {
    const COLUMNS: Columns = &[
        ("id", Text),
        ("asked_at", At),
        ("user", Text),
        ("conversation_id", Text),
        ("question", Text),
        ("answered", Boolean),
        ("answered_by", Text),
        ("confidence", Number),
        ("cited_documents", Integer),
        ("latency_ms", Integer),
        ("retrieval_ms", Integer),
        ("model_ms", Integer),
        ("rating", Text),
        ("comment", Text),
        ("variant", Text),
        ("variants", Text),
    ];
    let end = log::key_before(times.end.plus_ms(1_000));
    Table::new("questions", COLUMNS, log::key_before(times.start), move |after: RecordKey| {
        let app = app.clone();
        let times = times.clone();
        let flag = flag.clone();
        let end = end.clone();
        async move {
            let LogPage { questions, next } = log::page(&app, tenant, after).await?;
            let wanted =
                questions.into_iter().filter(|(question, ..)| times.contains(&question.asked_at));
            let rows = wanted.map(|(question, rating, comment)| {
                let Question {
                    id,
                    asked_at,
                    text,
                    user,
                    conversation,
                    answered_by,
                    confidence,
                    cited,
                    timings,
                    variants,
                } = question;
                let variant = flag.as_ref().and_then(|flag| variants.get(flag));
                row![
                    id.to_string(),
                    asked_at,
                    user.map(|user| user.name.to_string()),
                    conversation.map(|name| name.to_string()),
                    text,
                    !cited.is_empty(),
                    answered_by,
                    // Through its text, so that it has the digits of the answer.
                    confidence.to_string().parse::<f64>().ok(),
                    cited.0.len() as u64,
                    timings.total_ms,
                    timings.retrieval_ms,
                    timings.model_ms,
                    rating.map(api::feedback::Rating::name),
                    comment,
                    variant.map(|&is_on| if is_on { "on" } else { "off" }),
                    serde_json::to_string(&variants).ok(),
                ]
            });
            Ok((rows.collect(), next.filter(|next| *next < end)))
        }
    })
}

/// The ledger of a tenant: one row for each invoice, meter, day, API key and price.
pub(crate) fn usage(app: App, tenant: TenantId, selection: Selection) -> Table {
    const COLUMNS: Columns = &[
        ("date", Date),
        ("meter", Text),
        ("key_id", Integer),
        ("priority", Text),
        ("quantity", Integer),
        ("cached", Integer),
        ("amount_micros", Number),
        ("invoice_id", Text),
    ];
    let row = move |(id, Amount { quantity, cached, micros }): (RowId, Amount)| {
        let priority = id.unit.map(|unit| match unit.urgency {
            Urgency::Normal => "normal",
            Urgency::High => "high",
            Urgency::Urgent => "urgent",
        });
        let amount = micros as f64 / id.item.divisor(Time::of_day(id.day.into()).month()) as f64;
        let invoice = id.is_billed.then(|| InvoiceId::of(tenant, id.period).to_string());
        row![
            Cell::Date(id.day),
            id.item.name(),
            id.key.map(|key| key.0),
            priority,
            quantity,
            cached,
            amount,
            invoice
        ]
    };
    let selection = Arc::new(selection);
    Table::new("usage", COLUMNS, None, move |after| {
        let app = app.clone();
        let selection = Arc::clone(&selection);
        async move {
            let query = billing::Query::Ledger { after, limit: PAGE_ROWS };
            let Report::Ledger(rows) = app.fetch(reads::billing(tenant, query)).await?.value else {
                return Err(internal(()));
            };
            let next = rows.get(PAGE_ROWS as usize - 1).map(|&(id, _)| Some(id));
            Ok((rows.into_iter().filter(|(id, _)| selection.contains(id)).map(row).collect(), next))
        }
    })
}

/// The audit records of a tenant.
pub(crate) fn audit(app: App, tenant: TenantId, times: Range<Time>) -> Table {
    const COLUMNS: Columns = &[
        ("seq", Integer),
        ("time", At),
        ("request_id", Text),
        ("actor", Text),
        ("key_id", Integer),
        ("method", Text),
        ("path", Text),
        ("address", Text),
        ("user_agent", Text),
        ("status", Integer),
        ("code", Text),
        ("ms", Integer),
        ("replayed", Boolean),
        ("count", Integer),
        ("hash", Text),
    ];
    let row = |ChainedRecord { record, hash, .. }| {
        let call = record.request_info;
        row![
            record.seq,
            record.time,
            call.request,
            call.actor,
            call.key.map(|key| key.0),
            call.method,
            call.path,
            call.address,
            Some(call.user_agent).filter(|agent| !agent.is_empty()),
            record.status,
            record.code,
            call.ms,
            record.replayed,
            record.count,
            hash.to_string(),
        ]
    };
    Table::new("audit", COLUMNS, 0, move |after| {
        let app = app.clone();
        let filter = RecordFilter {
            since: Some(times.start),
            until: Some(times.end),
            ..RecordFilter::default()
        };
        async move {
            let query = RecordQuery { tenant, after, limit: PAGE_ROWS, ascending: true };
            let page = app.fetch(reads::find_audit(query, filter)).await?.value;
            Ok((page.records.into_iter().map(row).collect(), page.next))
        }
    })
}

/// The jobs of a tenant, by the time of their submission.
pub(crate) fn jobs(app: App, tenant: TenantId, times: Range<Time>) -> Table {
    const COLUMNS: Columns = &[
        ("id", Text),
        ("type", Text),
        ("name", Text),
        ("status", Text),
        ("priority", Text),
        ("documents", Integer),
        ("done", Integer),
        ("failed", Integer),
        ("cached", Integer),
        ("metered", Boolean),
        ("created_at", At),
        ("ended_at", At),
        ("error", Text),
        ("retry_of", Text),
    ];
    fn row(job: &Job) -> Row {
        row![
            job.id.to_string(),
            job.lifecycle.profile().kind.name(),
            job.name().map(ToString::to_string),
            job.status.name(),
            job.priority().name(),
            job.counts.total,
            job.counts.done,
            job.counts.failed,
            job.counts.cached,
            job.metered,
            job.created_at,
            job.status.is_terminal().then_some(job.updated_at),
            job.lifecycle.failure.as_ref().map(ToString::to_string),
            job.lifecycle.retry_of.map(|id| id.to_string()),
        ]
    }
    Table::new("jobs", COLUMNS, None, move |after| {
        let app = app.clone();
        let filter =
            Filter { since: Some(times.start), until: Some(times.end), ..Filter::default() };
        async move {
            let range = JobRange { tenant, after, limit: PAGE_ROWS, ascending: true };
            let JobPage { jobs, next } = app.fetch(reads::find_jobs(range, filter)).await?.value;
            Ok((jobs.iter().map(row).collect(), next.map(Some)))
        }
    })
}

/// The calls of all models, by day and version.
pub(crate) fn models(app: App, times: Range<Time>) -> Table {
    const COLUMNS: Columns = &[
        ("date", Date),
        ("model", Text),
        ("version", Text),
        ("requests", Integer),
        ("texts", Integer),
        ("errors", Integer),
        ("mean_ms", Number),
        ("p50_ms", Integer),
        ("p95_ms", Integer),
        ("p99_ms", Integer),
    ];
    let row = |((day, subject), measure): (measures::RowId, measures::Measure)| {
        let (model, version) = subject.as_str().rsplit_once('@').unzip();
        let [p50, p95, p99] = [50, 95, 99].map(|percent| measure.within_ms(percent));
        row![
            Cell::Date(day),
            model,
            version,
            measure.requests,
            measure.texts,
            measure.errors,
            measure.mean_ms(),
            p50,
            p95,
            p99
        ]
    };
    Table::new("models", COLUMNS, None, move |after| {
        let app = app.clone();
        let query = measures::Query { days: days_of(&times, None), after };
        async move {
            let rows = app.fetch(reads::measures(holder_of_models(), query)).await?.value;
            let next = rows.get(MEASURES_MAX - 1).map(|(id, _)| Some(id.clone()));
            Ok((rows.into_iter().map(row).collect(), next))
        }
    })
}
