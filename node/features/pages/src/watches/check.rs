//! Checks a watched page for changes, in two commits: the first charges the check, and the second stores the result of
//! the fetch. So a tenant over its limits fetches nothing, and a fetch that is repeated after a failover is charged
//! once.

use api::outbox::without_query;
use api::schedules::Recurrence;
use api::watches::WatchEvent;
use base::grant::Grant;
use bytes::Bytes;
use fetch::extract::{Format, Options};
use jobs::recurring::{Recurring, Rest, Routine, Step, reason};
use protocol::Time;
use protocol::admission::Demand;
use protocol::features::{Feature, Features};
use protocol::id::MessageId;
use protocol::jobs::Blob;
use protocol::outbox::{Event, Message};
use protocol::records::timers::Queue;
use protocol::records::{Admission, Write};
use protocol::webhooks::{WATCH_CHANGED, WATCH_FAILED};
use serde::{Deserialize, Serialize};
use web::error::{Code, Problem, internal};

use super::difference::Difference;

/// Longest text that is compared.
const TEXT_BYTES_MAX: usize = 2 << 20;

/// The settings of a watch and its progress.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Watch {
    pub(super) url: String,
    pub(super) every_s: u64,
    pub(super) callback_url: Option<String>,
    pub(super) threshold: f64,
    pub(super) progress: Progress,
}

/// The state that a watch keeps between its checks.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    /// The text of the last reported change, so that small changes add up.
    text: Option<Blob>,
    /// The current check is charged, and its fetch is still to be done.
    is_admitted: bool,
    checks: u64,
    checked_at: Option<Time>,
    error: Option<String>,
}

impl Routine for Watch {
    const COLLECTIONS: (&'static str, &'static str) = ("watches", "watch_events");
    const QUEUE: Queue = Queue::Watches;
    const RECORDS_MAX: u64 = 1_000;
    const RUNNING_MAX: usize = 4;
    type Shown = api::watches::Watch;
    type Entry = WatchEvent;

    fn show(self, recurrence: Recurrence) -> api::watches::Watch {
        api::watches::Watch {
            recurrence,
            url: self.url,
            every_s: self.every_s,
            threshold: self.threshold,
            callback_url: self.callback_url.as_deref().map(without_query),
            callback_secret: None,
            checks: self.progress.checks,
            checked_at: self.progress.checked_at.map(|at| at.to_string()),
            error: self.progress.error,
        }
    }

    fn blobs(&self) -> Vec<Blob> {
        Vec::from_iter(self.progress.text)
    }

    fn start(&self, now: Time) -> Option<Time> {
        Some(now)
    }

    async fn step(step: Step<'_>, mut record: Recurring<Self>) -> Result<(), Problem> {
        record.rest = None;
        if !record.routine.progress.is_admitted {
            if let Some(error) = step.closed(&record, record.routine.needs()).await? {
                return fail(record, &step, error).await;
            }
            record.routine.progress.is_admitted = true;
            let admission = Admission::Request { billing: record.billing(), units: 1 };
            let page = vec![Write::Meter(protocol::prices::Meter::Pages, 1)];
            let Err(refusal) = step.commit(&record, admission, page).await? else {
                return Ok(());
            };
            record.rest = step.tenant_rests().then_some(Rest::WithTenant);
            return fail(record, &step, reason(&refusal)).await;
        }
        let grant = match step.app.grant(step.tenant, Demand::default()).await {
            Ok(grant) => grant,
            Err(problem)
                if matches!(problem.code(), Code::TenantSuspended | Code::TrialExpired) =>
            {
                record.rest = step.tenant_rests().then_some(Rest::WithTenant);
                return fail(record, &step, problem.message().to_owned()).await;
            }
            Err(problem) => return Err(problem),
        };
        let options = Options { format: Format::Text, ..Options::default() };
        let page = step.app.system.extractor.url(grant, &record.routine.url, options).await;
        let error = match page.map(|page| page.content.unwrap_or_default()) {
            // Servers send an empty page during a deployment or a failure.
            Ok(text) if text.trim().is_empty() => "the page has no text".to_owned(),
            Ok(text) if text.len() > TEXT_BYTES_MAX => {
                "the text of the page is longer than 2 MiB".to_owned()
            }
            Ok(text) if grant.room().check(record.routine.growth(&text)).is_err() => {
                "the tenant has no room for the text: see max_stored_bytes".to_owned()
            }
            Ok(text) => {
                let mut checked = record.clone();
                // An error would repeat the step, and fetch the page every second while a disk is full.
                let writes = match compare(&mut checked, &step, grant, text.into()).await {
                    Ok(writes) => writes,
                    Err(problem) => {
                        let error =
                            format!("the texts cannot be stored or read: {}", problem.message());
                        return fail(record, &step, error).await;
                    }
                };
                finish(&mut checked, step.now, None);
                // A full outbox refuses the callback. The next check finds the change again.
                let Err(refusal) = step.commit(&checked, Admission::Free, writes).await? else {
                    return Ok(());
                };
                reason(&refusal)
            }
            Err(error) if error.is_busy() => return Err(Problem::new(Code::Overloaded)),
            Err(error) => error.to_string(),
        };
        fail(record, &step, error).await
    }
}

impl Watch {
    /// The features that must be open for a check.
    pub(super) fn needs(&self) -> Features {
        let callback = self.callback_url.as_ref().map(|_| Feature::Webhooks);
        callback.into_iter().chain([Feature::Extract]).collect()
    }

    /// The bytes by which a text is longer than the stored one.
    fn growth(&self, text: &str) -> u64 {
        (text.len() as u64).saturating_sub(self.progress.text.map_or(0, |blob| blob.bytes))
    }
}

/// Stores a first or a changed text, and returns the writes that report a change.
async fn compare(
    record: &mut Recurring<Watch>,
    step: &Step<'_>,
    grant: Grant,
    text: Bytes,
) -> Result<Vec<Write>, Problem> {
    let blobs = &step.app.system.blobs;
    let mut writes = Vec::new();
    if let Some(before) = record.routine.progress.text {
        let texts = [blobs.of(step.tenant).get(before).await?, text.clone()];
        let compared = tokio::task::spawn_blocking(move || {
            let [old, new] = texts.each_ref().map(|text| String::from_utf8_lossy(text));
            Difference::between(&old, &new)
        });
        let Difference { change, diff, truncated } = compared.await.map_err(internal)?;
        if change == 0.0 || change < record.routine.threshold {
            return Ok(writes);
        }
        let event = new_event(record, WATCH_CHANGED, step.now);
        let event = WatchEvent { change: Some(change), diff: Some(diff), truncated, ..event };
        let callback_url = record.routine.callback_url.clone();
        writes = report(record, event, callback_url)?;
    }
    record.routine.progress.text = Some(blobs.put(grant, text).await?);
    Ok(writes)
}

/// Ends a check with an error. Only the first of consecutive failures is an event.
async fn fail(mut record: Recurring<Watch>, step: &Step<'_>, error: String) -> Result<(), Problem> {
    let mut writes = Vec::new();
    if record.routine.progress.error.is_none() {
        let event =
            WatchEvent { error: Some(error.clone()), ..new_event(&record, WATCH_FAILED, step.now) };
        writes = report(&mut record, event, None)?;
    }
    finish(&mut record, step.now, Some(error));
    // The check is due as soon as the rest ends.
    record.due = record.rest.and(Some(step.now)).or(record.due);
    step.store(&record, writes).await
}

fn finish(record: &mut Recurring<Watch>, now: Time, error: Option<String>) {
    let Progress { text, checks, .. } = record.routine.progress;
    record.routine.progress =
        Progress { text, is_admitted: false, checks: checks + 1, checked_at: Some(now), error };
    record.due = Some(now.plus_ms(record.routine.every_s * 1000));
}

fn report(
    record: &mut Recurring<Watch>,
    entry: WatchEvent,
    callback_url: Option<String>,
) -> Result<Vec<Write>, Problem> {
    let event = Event::new(&entry.kind, &entry).map_err(internal)?;
    let id = MessageId(base::clock::new_id().as_u128());
    let mut writes = record.log(entry)?;
    writes.extend(callback_url.map(|url| Write::Send(Message { id, url, event: event.clone() })));
    writes.push(Write::Publish(event));
    Ok(writes)
}

fn new_event(record: &Recurring<Watch>, kind: &str, now: Time) -> WatchEvent {
    WatchEvent {
        watch_id: record.id.to_string(),
        kind: kind.to_owned(),
        url: record.routine.url.clone(),
        change: None,
        diff: None,
        truncated: false,
        error: None,
        created_at: now.to_string(),
    }
}
