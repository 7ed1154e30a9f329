//! The part of an export that is only for reading: jobs with their results, usage, invoices, the audit, and
//! the records of past work.

use std::collections::BTreeMap;

use api::billing::{Credit, Invoice};
use api::customers::BillingAccount;
use jobs::result_lines::{Reader, ended};
use protocol::JobId;
use protocol::audit::RecordQuery;
use protocol::billing::{Query, Report, books};
use protocol::people::{Session, SignInMethod, UserId};
use protocol::records::Collection as _;
use protocol::usage::DaysQuery;
use protocol::versions::ProtocolRange;
use serde::Serialize;
use web::collections::{Collections, Export};
use web::error::{Code, Problem, internal};
use web::portable::Exported;
use web::reads::{self, JobRange};

use super::archive::Archive;
use super::line::Line;
use super::source::{Cursor, PAGE, Source, repeated};
use crate::erasures::record::Erasure;

/// A month ends so much earlier or later in the time zone of a tenant.
const DAY_MS: u64 = 86_400_000;

/// Writes the history, and returns the number of items of each kind.
pub(super) async fn write(
    source: &Source,
    archive: &mut Archive,
) -> Result<BTreeMap<String, u64>, Problem> {
    let mut history = History { source, archive, counts: BTreeMap::new() };
    if let Some(user) = &source.user {
        history.sessions(user).await?;
        if source.has_audit {
            history.audit().await?;
        }
        return Ok(history.counts);
    }
    history.erasures().await?;
    history.jobs().await?;
    for declared in &source.app.feature::<Collections>()?.declared {
        // Erasures were written with their certificates.
        if matches!(declared.export, Export::AsHistory) && declared.name != Erasure::NAME {
            history.collection(declared.name).await?;
        }
    }
    history.usage().await?;
    history.invoices().await?;
    history.account().await?;
    history.audit().await?;
    Ok(history.counts)
}

struct History<'a> {
    source: &'a Source,
    archive: &'a mut Archive,
    counts: BTreeMap<String, u64>,
}

/// A session without its secrets.
#[derive(Serialize)]
struct SessionLine {
    id: String,
    method: SignInMethod,
    address: String,
    user_agent: String,
    created_at: String,
}

impl History<'_> {
    async fn sessions(&mut self, user: &UserId) -> Result<(), Problem> {
        let source = self.source;
        let read = || {
            source
                .app
                .all_records::<Session>(source.tenant(), Some(Session::of_user(user.name.clone())))
        };
        let mut lines = Vec::new();
        for (Session { id, method, address, user_agent, .. }, stored) in repeated(read).await? {
            if stored.created_at >= user.created_at {
                lines.push(SessionLine {
                    id: id.to_string(),
                    method,
                    address,
                    user_agent,
                    created_at: stored.created_at.to_string(),
                });
            }
        }
        self.lines(Session::NAME, lines).await
    }

    async fn erasures(&mut self) -> Result<(), Problem> {
        let source = self.source;
        let mut cursor = Cursor::new(Erasure::NAME, None, PAGE);
        while let Some(page) = cursor.next(source).await? {
            let mut lines = Vec::new();
            for (_, record) in page {
                let erasure: Erasure = record.value().map_err(internal)?;
                lines.push(
                    repeated(|| erasure.with_certificate(&source.app, source.tenant())).await?,
                );
            }
            self.lines(Erasure::NAME, lines).await?;
        }
        Ok(())
    }

    async fn jobs(&mut self) -> Result<(), Problem> {
        let source = self.source;
        let tenant = source.tenant();
        let group = source.app.map()?.shard_of(tenant);
        let mut range = JobRange { tenant, after: None, limit: PAGE, ascending: true };
        loop {
            let page = source.read(|| reads::jobs(range)).await?;
            let Some(last) = page.last() else { return Ok(()) };
            range.after = Some(last.id);
            let shown = page.iter().map(|job| api::jobs::Job::of(job, group)).collect();
            self.lines("jobs", shown).await?;
            for job in &page {
                self.results(job.id).await?;
            }
        }
    }

    async fn results(&mut self, id: JobId) -> Result<(), Problem> {
        let source = self.source;
        let tenant = source.tenant();
        let job = match source.read(|| reads::job(tenant, id)).await {
            Err(problem) if problem.code() == Code::NotFound => return Ok(()),
            read => read?,
        };
        let reader = Reader::new(&source.app, source.app.map()?.shard_of(tenant), tenant, &job);
        let tasks: Vec<_> = ended(&job).collect();
        for (first, end, task) in tasks {
            let lines = repeated(|| async { Ok(reader.records(task.clone()).await?) }).await?;
            self.archive.file(&format!("history/results/{id}/{first:012}.jsonl"), &lines).await?;
            *self.counts.entry("results".to_owned()).or_default() += u64::from(end - first);
        }
        Ok(())
    }

    async fn collection(&mut self, name: &'static str) -> Result<(), Problem> {
        let mut cursor = Cursor::new(name, None, PAGE);
        while let Some(page) = cursor.next(self.source).await? {
            let mut lines = Vec::new();
            for (id, record) in page {
                let exported = Exported::as_stored(&record)?;
                lines.push(Line::new(id, &record, &exported));
                for blob in exported.blobs {
                    let content = self.source.blob(blob).await?;
                    self.archive.file(&format!("history/{name}/{}", blob.digest), &content).await?;
                }
            }
            self.lines(name, lines).await?;
        }
        Ok(())
    }

    async fn usage(&mut self) -> Result<(), Problem> {
        let source = self.source;
        let mut month = protocol::Time(source.since.0.saturating_sub(DAY_MS)).month();
        while month.start() <= self.archive.created_at.plus_ms(DAY_MS) {
            let query = || DaysQuery { tenant: source.tenant(), month: Some(month), by: None };
            let report = source.read(|| reads::usage_days(query())).await?;
            self.lines("usage", api::usage::UsageDays::of(&report, None).data).await?;
            month = month.next();
        }
        Ok(())
    }

    async fn invoices(&mut self) -> Result<(), Problem> {
        let source = self.source;
        let tenant = source.tenant();
        let mut after = None;
        let credits = source.read(|| reads::billing(tenant, Query::Credits)).await?;
        if let Report::Credits { credits, at, .. } = credits {
            self.lines("credits", credits.into_iter().map(|it| Credit::of(it, at)).collect())
                .await?;
        }
        loop {
            let query = || Query::Invoices { after, limit: PAGE, ascending: true };
            let report = source.read(|| reads::billing(tenant, query())).await?;
            let Report::Invoices(mut page) = report else { return Err(internal(())) };
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.number);
            page.retain(|it| source.backed_up_at.is_none_or(|time| it.ends_at <= time));
            self.lines("invoices", page.iter().map(|it| Invoice::of(tenant, it)).collect()).await?;
        }
    }

    async fn account(&mut self) -> Result<(), Problem> {
        let source = self.source;
        if source.app.check_protocol(ProtocolRange::BOOKS).is_err() {
            return Ok(());
        }
        let read = || reads::billing(source.tenant(), Query::Books(books::Query::Statement));
        let report = match source.read(read).await {
            // The shard has not begun its books yet.
            Err(problem) if problem.code() == Code::NotFound => return Ok(()),
            report => report?,
        };
        let Report::Books(books::Report::Statement(statement)) = report else {
            return Err(internal(()));
        };
        self.lines("billing_account", vec![BillingAccount::of(&statement)]).await
    }

    /// It ends at the head that the first page reports, because the chain of a busy tenant keeps growing.
    async fn audit(&mut self) -> Result<(), Problem> {
        let source = self.source;
        let mut query =
            RecordQuery { tenant: source.tenant(), after: 0, limit: PAGE, ascending: true };
        let mut end = u64::MAX;
        while query.after < end {
            let mut page = source.read(|| reads::audit(query)).await?;
            end = end.min(page.seq);
            query.after = page.records.last().map_or(end, |last| last.record.seq);
            if let Some(user) = &source.user {
                // An earlier user may have had the name.
                let actor = format!("user:{}", user.name);
                page.records.retain(|it| {
                    it.record.request_info.actor == actor && it.record.time >= user.created_at
                });
            }
            let shown = page.records.iter().map(api::audit::Record::of).collect();
            self.lines("audit", shown).await?;
        }
        Ok(())
    }

    /// Writes a file whose name is the number of earlier items of its kind.
    async fn lines<T: Serialize>(&mut self, kind: &str, items: Vec<T>) -> Result<(), Problem> {
        if items.is_empty() {
            return Ok(());
        }
        let count = self.counts.entry(kind.to_owned()).or_default();
        let path = format!("history/{kind}/{count:012}.jsonl");
        *count += items.len() as u64;
        let mut content = Vec::new();
        for item in items {
            serde_json::to_writer(&mut content, &item).map_err(internal)?;
            content.push(b'\n');
        }
        self.archive.file(&path, &content).await
    }
}
