//! The log of questions: a record for each answer that was given, without the answer. It is personal data, so it has a
//! retention, and an erasure covers it.

use std::collections::BTreeMap;
use std::time::Duration;

use api::feedback::Rating;
use api::search::{AnswerTimings, CitedAnswer};
use protocol::features::Flags;
use protocol::id::AnswerId;
use protocol::people::UserId;
use protocol::records::{Collection, Page, Query, RecordId, RecordKey, Transaction, Write};
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::{Code, Problem, internal};
use web::portable::{Kind, is_short, is_within, require};
use web::query::Consistency;
use web::quoted::Quoted;
use web::sweep::{Sweep, deletion_of};
use web::{boxed, reads};

use super::{Draft, feedback, outage};
use crate::search::QUESTION_CHARS_MAX;

/// Days for which a question is kept, unless the plan says otherwise.
const RETENTION_DAYS: u64 = 30;
const DAY_MS: u64 = 86_400_000;
/// Longest time for which an answer waits for the end of a failover, to log its question.
const OUTAGE_MAX: Duration = Duration::from_secs(5);
/// Questions that an export reads at a time.
const PAGE_RECORDS: u32 = 500;

/// A question, and the figures of its answer.
#[derive(Debug, Serialize, Deserialize)]
pub struct Question {
    /// The id of the answer. It begins with the second of `asked_at`.
    pub id: RecordKey,
    pub asked_at: Time,
    /// Anonymized, except for the names of persons.
    pub text: String,
    pub user: Option<UserId>,
    pub conversation: Option<RecordKey>,
    pub answered_by: String,
    pub confidence: f32,
    pub cited: Quoted,
    pub timings: AnswerTimings,
    /// For each flag with a share, whether it was on for the subject of the question.
    pub variants: BTreeMap<String, bool>,
}

impl Collection for Question {
    const NAME: &'static str = "questions";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 10_000_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }
}

pub(crate) fn portable() -> Kind {
    let kind = Kind::new(|question: &mut Question, _| {
        require(AnswerId::parse(question.id.as_str()).is_ok(), "id")?;
        require(is_short(Some(&question.text), QUESTION_CHARS_MAX), "text")?;
        require(is_within(question.asked_at, 0), "asked_at")
    });
    kind.owned(|question: &Question, user| question.user.as_ref() == Some(user))
}

/// Logs the question of an answer, unless the tenant keeps none or has no room.
pub(super) async fn add(draft: &Draft, answer: &CitedAnswer) -> Result<(), Problem> {
    let Draft { app, viewpoint, grant, .. } = draft;
    let tenant = viewpoint.tenant;
    let has_room = grant.room().check(draft.question.len() as u64 + 1_024).is_ok();
    if !draft.keeps_log || !has_room {
        return Ok(());
    }
    let text = jobs::anonymize::for_log(app, tenant, draft.question.clone()).await?;
    let question = Question {
        id: RecordKey::of_id(draft.id),
        asked_at: draft.asked_at,
        // A label can be longer than its value, and an import refuses a longer question.
        text: text.chars().take(QUESTION_CHARS_MAX).collect(),
        user: viewpoint.user_id(),
        conversation: draft.conversation.clone(),
        answered_by: answer.answered_by.clone(),
        confidence: answer.confidence,
        cited: Quoted(answer.citations.iter().map(|it| it.document_id.clone()).collect()),
        timings: answer.timings,
        variants: variants(draft).await?,
    };
    let checks = question.cited.checks(question.user.as_ref());
    let writes = vec![Write::put(&question).map_err(internal)?];
    let transaction = Transaction { checks, writes, ..Transaction::default() };
    let store = || async {
        app.propose_transaction(tenant, transaction.clone()).await?.written().map(drop)
    };
    outage::outlast(OUTAGE_MAX, store).await
}

async fn variants(draft: &Draft) -> Result<BTreeMap<String, bool>, Problem> {
    let tenant = draft.viewpoint.tenant;
    let all: Flags = match draft.app.record(tenant, Flags::record(), Consistency::Stale).await {
        Ok((record, _)) => record.value().map_err(internal)?,
        Err(problem) if problem.code() == Code::NotFound => Flags::default(),
        Err(problem) => return Err(problem),
    };
    let user = draft.viewpoint.user().map(|user| user.id.name.as_str());
    let subject = draft.flag_subject.as_deref().or(user).unwrap_or_default();
    let shared = all.flags.iter().filter(|(_, flag)| flag.per_mille.is_some());
    Ok(shared
        .map(|(name, flag)| (name.clone(), flag.is_on(all.seed(tenant, name), name, subject)))
        .collect())
}

/// A page of the log.
#[derive(Debug)]
pub struct LogPage {
    /// Each with the rating and the comment of its feedback.
    pub questions: Vec<(Question, Option<Rating>, Option<String>)>,
    /// The `after` of the next page.
    pub next: Option<RecordKey>,
}

/// A key before those of all questions from this time on, and after those of earlier seconds.
#[must_use]
pub fn key_before(time: Time) -> RecordKey {
    let seconds = u128::from((time.0 / 1_000).min(u32::MAX.into()));
    RecordKey::of_id(AnswerId((seconds << 96).saturating_sub(1)))
}

/// The questions after a key, in the order of their seconds.
#[boxed]
pub async fn page(app: &App, tenant: TenantId, after: RecordKey) -> Result<LogPage, Problem> {
    let Page { records, has_more } =
        app.fetch(reads::records(tenant, query::<Question>(&after))).await?.value;
    let Some(last) = records.last().map(|(id, _)| id.key.clone()) else {
        return Ok(LogPage { questions: Vec::new(), next: None });
    };
    let mut ratings = feedback::between(app, tenant, after, &last).await?;
    let mut questions = Vec::new();
    for (id, record) in records {
        let (rating, comment) = ratings.remove(&id.key).unzip();
        questions.push((record.value().map_err(internal)?, rating, comment.flatten()));
    }
    Ok(LogPage { questions, next: has_more.then_some(last) })
}

/// The next page of a collection whose keys are the ids of answers.
pub(super) fn query<C: Collection>(after: &RecordKey) -> Query {
    Query {
        collection: Some(RecordKey::constant(C::NAME)),
        index: None,
        after: Some(RecordId::of::<C>(after.clone())),
        limit: PAGE_RECORDS,
        ascending: true,
    }
}

/// Deletes the questions that are older than the retention of their tenant.
pub(crate) async fn expire(sweep: &Sweep) -> Result<(), Problem> {
    let limits = sweep.group.view().tenants.get(sweep.tenant).map(|tenant| tenant.limits());
    let days = limits.and_then(|limits| limits.questions_retention_days).unwrap_or(RETENTION_DAYS);
    let limit = Time(base::clock::now().0.saturating_sub(days * DAY_MS));
    let kept_after = key_before(base::clock::recorded(&sweep.app.system.host).written_until(limit));
    loop {
        let oldest = sweep.page::<Question>(None, None).records.into_iter().map(|(id, _)| id);
        let writes: Vec<_> =
            oldest.take_while(|id| id.key <= kept_after).map(Write::Delete).collect();
        if writes.is_empty() {
            return Ok(());
        }
        sweep.commit(Transaction { writes, ..Transaction::default() }).await?;
    }
}

/// Deletes the questions of an erased user, and those whose answer cited an erased document, with their feedback.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    if sweep.erased.is_none() {
        return Ok(());
    }
    let is_erased = |question: &Question| {
        sweep.erases(question.user.as_ref())
            || question.cited.0.iter().any(|id| sweep.erases_document(id))
    };
    let decide = |question: Question| {
        let mut writes = Vec::new();
        if is_erased(&question) {
            writes.push(deletion_of(&question));
            writes.extend(feedback::deletion(question.id.as_str()));
        }
        std::future::ready(Ok(writes))
    };
    sweep.rewrite(None, decide).await
}
