//! The order among the runs of one source, and the time limit of each.

use api::pipelines::{RunStatus, StepOptions, StepType};
use base::clock;
use jobs::runs::{InputKind, Run, dated, spelling};
use protocol::documents::Lineage;
use protocol::records::{Collection as _, IndexEntry, Query, RecordKey, Transaction};
use protocol::versions::ProtocolRange;
use protocol::{Digest, Time};
use serde_json::json;
use web::error::{Problem, internal};
use web::reads;

use super::{Driver, RETRY_DELAY_S};
use crate::flow;

const TIME_LIMIT_S: u64 = 86_400;
/// The end of a run wakes the next one. A queued run also asks by itself, in case that it was queued meanwhile.
const QUEUE_POLL_MS: std::ops::RangeInclusive<u64> = 1_000..=600_000;
/// Runs of a queue or a site that are looked at.
const NEIGHBOURS: u32 = 32;

impl Driver {
    /// Begins the run, or queues it if another one has begun or is older.
    pub(super) async fn take_turn(&mut self) -> Result<(), Problem> {
        let now = clock::now();
        let mut run = self.run.clone();
        run.is_queued = self
            .queue()
            .await?
            .iter()
            .any(|(other, _)| other.begun_at.is_some() || other.id < run.id);
        if run.is_queued {
            run.due = Some(now.plus_ms(
                now.ms_since(run.created_at).clamp(*QUEUE_POLL_MS.start(), *QUEUE_POLL_MS.end()),
            ));
        } else {
            run.begun_at = Some(now);
            if self.app.check_protocol(ProtocolRange::SITES).is_ok() {
                run.site = self.site().await?;
                run.recipe = Some(recipe(&run));
            }
        }
        self.commit(&run, Transaction::default()).await
    }

    /// A transaction that makes the next run of the queue due.
    pub(super) async fn waking_next(&self) -> Result<Transaction, Problem> {
        let mut transaction = Transaction::default();
        if let Some((next, version)) =
            self.queue().await?.into_iter().next().filter(|(next, _)| next.is_queued)
        {
            transaction
                .replace(&Run { due: Some(clock::now()), ..next }, version)
                .map_err(internal)?;
        }
        Ok(transaction)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        let pauses_s = |options: &StepOptions| {
            u64::from(options.retries.unwrap_or(0))
                .saturating_mul(options.retry_delay_s.unwrap_or(RETRY_DELAY_S))
        };
        let usual_s = self
            .run
            .steps
            .iter()
            .map(|step| pauses_s(&step.definition.options))
            .fold(TIME_LIMIT_S, u64::saturating_add);
        Some(
            self.run
                .begun_at?
                .plus_ms(self.run.time_limit_s.unwrap_or(usual_s).min(u32::MAX.into()) * 1_000),
        )
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.deadline().is_some_and(|deadline| deadline <= clock::now())
    }

    /// Readings before this time are outdated, because another run has stored a later one of the site. The documents
    /// cannot tell that: a page that was unchanged or gone has left no trace there.
    pub(super) async fn superseded_before(&self) -> Result<Option<Time>, Problem> {
        let others = self.others(self.run.site.clone().map(Lineage::of_site), false).await?;
        let has_stored = |run: &Run| {
            run.external_keys("") == self.run.external_keys("") && run.copies().is_complete
        };
        // Outdated steps may lack an anonymization, so even a new reading must not pass them.
        let until = |run: &Run| {
            if run.id > self.run.id && run.recipe != self.run.recipe {
                Some(Time(u64::MAX))
            } else {
                read_at(run)
            }
        };
        Ok(others.iter().filter(|(run, _)| has_stored(run)).filter_map(|(run, _)| until(run)).max())
    }

    async fn queue(&self) -> Result<Vec<(Run, u64)>, Problem> {
        self.others(self.run.queue.clone().map(Run::in_queue), true).await
    }

    async fn others(
        &self,
        index: Option<IndexEntry>,
        ascending: bool,
    ) -> Result<Vec<(Run, u64)>, Problem> {
        if index.is_none() {
            return Ok(Vec::new());
        }
        let query = Query {
            collection: Some(RecordKey::constant(Run::NAME)),
            index,
            after: None,
            limit: NEIGHBOURS,
            ascending,
        };
        let records = self.app.fetch(reads::records(self.tenant, query)).await?.value.records;
        records
            .iter()
            .filter(|(id, _)| id.key != self.run.id)
            .map(|(_, record)| Ok((record.value().map_err(internal)?, record.version)))
            .collect()
    }

    /// A hash of the pipeline's name and the URLs of this day.
    async fn site(&self) -> Result<Option<RecordKey>, Problem> {
        let mut urls = Vec::new();
        match &self.run.input {
            Some(input) if matches!(input.kind, InputKind::OneUrl | InputKind::Urls) => {
                for part in &input.parts {
                    let documents: Vec<actors::task_lines::Document> =
                        flow::parsed(&self.app, self.tenant, part.input).await?;
                    urls.extend(documents.into_iter().map(|document| document.id));
                }
            }
            Some(_) | None => urls
                .extend(self.run.readers().filter_map(|step| step.definition.options.url.clone())),
        }
        let urls = Vec::from_iter(urls.iter().map(|url| spelling(&dated(url, &self.run.date))));
        let text = format!("{}\n{}", self.run.pipeline, urls.join("\n"));
        Ok((!urls.is_empty()).then(|| RecordKey::of_id(Digest::blake3(text))))
    }
}

/// The time for which the reading of a run stands. A retry of only its later steps does not renew it.
pub(super) fn read_at(run: &Run) -> Option<Time> {
    let ends = run
        .readers()
        .filter(|step| step.status == RunStatus::Completed)
        .filter_map(|step| step.ended_at);
    ends.min().min(run.begun_at)
}

/// A hash of all that decides what becomes of a page. Limits and retries do not.
fn recipe(run: &Run) -> String {
    let steps = run.steps.iter().map(|step| {
        let StepOptions { depth, source, entities, mode, collection, restricted, .. } =
            &step.definition.options;
        json!([
            step.definition.kind,
            step.definition.needs,
            depth,
            source,
            entities,
            mode,
            collection,
            restricted
        ])
    });
    // A crawl from another URL stores its pages once, which makes them those of its site.
    let site = run
        .site
        .as_ref()
        .filter(|_| run.readers().any(|step| step.definition.kind == StepType::Crawl));
    Digest::blake3(json!([run.pipeline, site, Vec::from_iter(steps)]).to_string()).to_string()
}
