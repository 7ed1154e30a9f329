//! The owner's part of derived work. In each turn it reads some documents that lack vectors or verdicts, offers their
//! new passages to the workers, and stores the results. Progress is in records, so the next owner goes on from there.

use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use base::grant::Grant;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::derived::{Results, Task, Work};
use protocol::peer::{OwnerRequest, OwnerResponse};
use protocol::versions::ProtocolRange;
use protocol::{Refusal, TenantId};
use raft::{Group, boxed};

use super::corpus::{Corpus, Entry, State, Target};
use super::{IndexError, Indexes, TURN_WAIT};
use crate::derived_backlog::Backlog;
use crate::jobs::size::TASK_TIME;
use crate::router::Router;
use crate::token_time::TokenTime;

mod passages;
mod store;

use passages::{Part, Passages, Pending};

/// The work of a turn for each inference slot of the region. Slots idle at the end of a turn, and the failure of an
/// owner loses one.
const TURN_TIME: Duration = Duration::from_secs(2);
const TURN_DOCUMENTS_MAX: usize = 1_024;
const TURN_BYTES_MAX: usize = 8 << 20;
const TASK_BYTES_MAX: usize = 128 << 10;
/// A short turn is not divided into shorter tasks than this.
const TASK_TIME_MIN: Duration = Duration::from_millis(100);
/// A longer wait for the results of a task ends it, as in a region whose nodes all drain.
const TASK_WAIT: Duration = Duration::from_secs(120);
/// The same for a scanned page. It outlasts the time limit of a parser, which ends a page for good.
const PAGE_WAIT: Duration = Duration::from_secs(600);
/// Blobs that are read or stored at a time.
const BLOBS_AT_ONCE: usize = 16;
/// Pending documents from whose sizes the time of all is estimated.
const SAMPLE_DOCUMENTS: usize = 256;

/// The speed of a model on all slots.
#[derive(Clone, Copy)]
struct Speed {
    token: TokenTime,
    /// The time that each text takes in addition.
    delay: Duration,
    slots: u32,
}

impl Speed {
    fn of(self, bytes: usize) -> Duration {
        self.token.of(bytes) + self.delay
    }

    /// A document is cut into passages, so the model reads all of it.
    fn of_document(self, bytes: u64) -> Duration {
        Self { token: TokenTime { tokens_max: usize::MAX, ..self.token }, ..self }
            .of(bytes as usize)
    }
}

/// A passage to compute: the number of its document in the turn, and its place there.
type Missing = (usize, Part);

impl Indexes {
    /// Takes a turn for each target. Returns whether something has advanced.
    pub(super) async fn derive(
        &self,
        group: &Group,
        corpus: &Corpus,
        targets: &[Target],
    ) -> Result<bool, IndexError> {
        let Ok(grant) = may_work(group, corpus.tenant) else { return Ok(false) };
        let mut busy = Vec::new();
        for &target in targets {
            if corpus.state.read().await.progress(target).is_some_and(|it| !it.pending.is_empty()) {
                busy.push((target, self.speed(target)));
            }
        }
        let state = corpus.state.read().await;
        let backlog =
            busy.iter().filter_map(|&(target, speed)| backlog(&state, target, speed)).sum();
        self.derived_backlog.set(corpus.tenant, backlog);
        drop(state);
        let turns = busy.into_iter().map(async |(target, speed)| {
            let turn = self.derive_turn(grant, group, corpus, target, speed).await;
            if let Some(progress) = corpus.state.write().await.progress_mut(target) {
                progress.is_failing = matches!(turn, Err(IndexError::Derived(_)));
            }
            turn
        });
        // One model that fails does not stop the others.
        let turns = join_all(turns).await;
        if turns.iter().any(|turn| matches!(turn, Ok(true))) {
            return Ok(true);
        }
        turns.into_iter().try_fold(false, |_, turn| turn)
    }

    fn speed(&self, target: Target) -> Speed {
        let model = match target {
            Target::Vectors((_, encoder)) => Some(encoder),
            Target::Verdicts(detector) => detector.version,
        };
        let loads = self.workers.near_loads();
        Speed {
            token: model
                .map_or(TokenTime::BUILT_IN, |version| self.encoders.models.token_time_of(version)),
            delay: self.encoders.slots.settings().delay,
            slots: loads
                .values()
                .filter(|load| load.works())
                .map(|load| load.slots)
                .sum::<u32>()
                .max(1),
        }
    }

    async fn derive_turn(
        &self,
        grant: Grant,
        group: &Group,
        corpus: &Corpus,
        target: Target,
        speed: Speed,
    ) -> Result<bool, IndexError> {
        let _turn = self.derive_turns.take(corpus.tenant, 1, TURN_WAIT).await?;
        let pending = next_pending(&mut *corpus.state.write().await, target, speed);
        let read =
            stream::iter(pending).map(|pending| self.read_passages(group, corpus, target, pending));
        let read: Vec<Option<Passages>> = read.buffered(BLOBS_AT_ONCE).try_collect().await?;
        let has_lost = read.iter().any(Option::is_none);
        let mut documents = Vec::from_iter(read.into_iter().flatten());
        let tasks = tasks(&documents, target, speed);
        let results = tasks.iter().map(|(work, parts)| {
            let texts = Vec::from_iter(
                parts.iter().map(|(at, part)| documents[*at].text_of(part).to_owned()),
            );
            let time: Duration = texts.iter().map(|text| speed.of(text.len())).sum();
            self.compute_task(
                grant,
                group,
                Task {
                    tenant: corpus.tenant,
                    work: *work,
                    texts,
                    time_us: time.as_micros() as u64,
                },
            )
        });
        let results = join_all(results).await;
        let mut has_computed = false;
        let mut failure = None;
        for ((_, parts), results) in tasks.into_iter().zip(results) {
            match results {
                Ok(results) => {
                    has_computed = true;
                    parts
                        .into_iter()
                        .zip(results)
                        .for_each(|((at, part), result)| documents[at].add(&part, result));
                }
                Err(why) => failure = Some(why),
            }
        }
        let has_stored = self.store_results(grant, group, corpus, target, documents).await?;
        match failure.filter(|_| !has_computed) {
            Some(why) => Err(IndexError::Derived(why)),
            None => Ok(has_computed || has_stored || has_lost),
        }
    }

    /// Has a worker compute a task. While the cluster has nodes of an earlier release, this node does it.
    async fn compute_task(&self, grant: Grant, group: &Group, task: Task) -> Results {
        if self.router.map().is_none_or(|map| map.protocol_version < ProtocolRange::DERIVED_WORK) {
            let _turn = self.local_turn.lock().await;
            return self
                .encoders
                .derive(grant, task.work, &task.texts)
                .await
                .map_err(|error| error.to_string());
        }
        offer(&self.router, group, task).await
    }
}

/// Offers a task to the workers of a shard that this node owns, and waits for its results.
#[boxed]
pub async fn offer(router: &Router, group: &Group, task: Task) -> Results {
    let wait = if task.is_ocr() { PAGE_WAIT } else { TASK_WAIT };
    let request = OwnerRequest::Derive(Box::new(task));
    match tokio::time::timeout(wait, router.request_local(group.id(), &request)).await {
        Ok(Ok(OwnerResponse::Derived(results))) => results,
        Ok(Err(error)) => Err(error.to_string()),
        Ok(Ok(_)) | Err(_) => Err("no worker has done the task".to_owned()),
    }
}

/// Derived work rests while this fails.
pub(super) fn may_work(group: &Group, tenant: TenantId) -> Result<Grant, Refusal> {
    crate::admission::may_work(&group.view(), tenant)
}

fn backlog(state: &State, target: Target, speed: Speed) -> Option<Backlog> {
    let pending = &state.progress(target)?.pending;
    let entries = pending
        .iter()
        .take(SAMPLE_DOCUMENTS)
        .filter_map(|id| state.entries.get(state.keys.get(id)?));
    let sample: Duration = entries.map(|entry| speed.of_document(entry.text.bytes)).sum();
    let time = sample.mul_f64(pending.len().max(SAMPLE_DOCUMENTS) as f64 / SAMPLE_DOCUMENTS as f64);
    Some(Backlog { documents: pending.len() as u64, time })
}

/// The documents of a turn. It begins after the last one of the turn before, so a long document holds up no other.
fn next_pending(state: &mut State, target: Target, speed: Speed) -> Vec<Pending> {
    let Some(progress) = state.progress(target) else { return Vec::new() };
    let later = progress.pending.range((progress.last.map_or(Unbounded, Excluded), Unbounded));
    let mut found = Vec::new();
    let mut time = Duration::ZERO;
    let mut bytes = 0;
    for &document in
        later.chain(&progress.pending).take(progress.pending.len().min(TURN_DOCUMENTS_MAX))
    {
        let Some(&content) = state.keys.get(&document) else { continue };
        let Entry { text, blocks, .. } = state.entries[&content];
        let unstored = progress.unstored.get(&document).cloned().unwrap_or_default();
        found.push(Pending { document, content, text, blocks, unstored });
        time += speed.of_document(text.bytes);
        bytes += text.bytes as usize;
        if time >= TURN_TIME * speed.slots || bytes >= TURN_BYTES_MAX {
            break;
        }
    }
    if let Some(progress) = state.progress_mut(target) {
        progress.last = found.last().map(|pending| pending.document);
    }
    found
}

/// Divides the missing passages into tasks. Those of a long document beyond twice the time of a turn wait for the next.
fn tasks(documents: &[Passages], target: Target, speed: Speed) -> Vec<(Work, Vec<Missing>)> {
    let all = documents
        .iter()
        .enumerate()
        .flat_map(|(at, document)| document.missing().map(move |part| (at, part)));
    let bytes_of = |(at, part): &Missing| documents[*at].text_of(part).len();
    let mut total = Duration::ZERO;
    let missing = all.take_while(|missing| {
        let has_room = total < 2 * TURN_TIME * speed.slots;
        total += speed.of(bytes_of(missing));
        has_room
    });
    let (titles, passages): (Vec<_>, Vec<_>) = missing.partition(|(_, part)| part.is_title());
    let time_max = (total / speed.slots).clamp(TASK_TIME_MIN, TASK_TIME);
    let mut tasks: Vec<(Work, Vec<Missing>)> = Vec::new();
    let mut time = Duration::ZERO;
    let mut bytes = 0;
    for missing in passages.into_iter().chain(titles) {
        let work = match target {
            Target::Vectors((_, encoder)) => Work::Vectors(encoder),
            Target::Verdicts(_) if missing.1.is_title() => Work::Titles,
            Target::Verdicts(detector) => Work::Verdicts(detector.version),
        };
        let own = bytes_of(&missing);
        time += speed.of(own);
        bytes += own;
        match tasks
            .last_mut()
            .filter(|task| task.0 == work && time <= time_max && bytes <= TASK_BYTES_MAX)
        {
            Some((_, parts)) => parts.push(missing),
            None => {
                time = speed.of(own);
                bytes = own;
                tasks.push((work, vec![missing]));
            }
        }
    }
    tasks
}
