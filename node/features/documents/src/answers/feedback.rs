//! The ratings that a tenant gives to its answers.
//!
//! An answer is not stored, and its question may not be. Its id has its time and a keyed digest, which proves that the cluster gave it to this tenant.

use std::collections::BTreeMap;

use api::List;
use api::feedback::Rating;
use api::records::{DeletedRecord, Resource, Versioned};
use protocol::features::Feature;
use protocol::id::AnswerId;
use protocol::people::UserId;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Write};
use protocol::{TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, DOCUMENTS_READ, DOCUMENTS_WRITE};
use web::conditions::Conditions;
use web::error::{HttpResult, Problem, internal};
use web::grants::{Viewpoint, user_entry};
use web::idempotency::IdempotentWrite;
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::portable::{Kind, is_short, is_within, require};
use web::query::{FromQuery, Keyed, Page, Parameters, Query, Read, key};
use web::sweep::Sweep;
use web::{boxed, reads};

const ONE: &str = "/v1/answers/{id}/feedback";
/// The ratings by name.
pub const RATINGS: [(&str, Rating); 2] = [("up", Rating::Up), ("down", Rating::Down)];
const COMMENT_CHARS_MAX: usize = 2_000;
/// The time from an answer until its id and its feedback expire.
const KEPT_MS: u64 = 90 * 24 * 3_600_000;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(list), Guards::READ)
        .with(handler!(create), Guards::closed_by(&[Feature::Answers]))
        .with(handler!(delete), Guards::WRITE)
}

/// The id of an answer that is given now: 32 bits of Unix seconds, 32 random bits, and 64 bits of their digest.
pub(super) fn new_id(app: &App, tenant: TenantId, now: Time) -> Result<AnswerId, Problem> {
    let seconds = now.0 / 1_000;
    // The last bits of a version 7 UUID are random.
    let random = base::clock::new_id().as_u128() as u32;
    signed(app, tenant, (seconds << 32) | u64::from(random))
}

fn signed(app: &App, tenant: TenantId, serial: u64) -> Result<AnswerId, Problem> {
    let digest = app.digest("answer", &[&tenant.0.to_be_bytes(), &serial.to_be_bytes()])?;
    Ok(AnswerId((u128::from(serial) << 64) | u128::from(digest.prefix())))
}

/// The time at which an id expires; 404 if that has passed or the tenant never got this id.
fn expiry(app: &App, tenant: TenantId, id: AnswerId) -> Result<Time, Problem> {
    let serial = (id.0 >> 64) as u64;
    let expires_at = Time((serial >> 32) * 1_000).plus_ms(KEPT_MS);
    let is_valid = signed(app, tenant, serial)? == id && expires_at > base::clock::now();
    is_valid.then_some(expires_at).ok_or_else(Problem::not_found)
}

/// The stored rating of one answer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Feedback {
    answer_id: RecordKey,
    rating: Rating,
    comment: Option<String>,
    expires_at: Time,
    /// A comment may quote a restricted document, so other users who are no admins do not see it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user: Option<UserId>,
}

impl Collection for Feedback {
    const NAME: &'static str = "feedback";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.answer_id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let own = self
            .user
            .iter()
            .flat_map(|user| [None, Some(self.rating)].map(|rating| by_user(user, rating)));
        own.chain([by_rating(self.rating)]).collect()
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

pub(crate) fn portable() -> Kind {
    let kind = Kind::new(|feedback: &mut Feedback, _| {
        require(AnswerId::parse(feedback.answer_id.as_str()).is_ok(), "answer_id")?;
        require(is_short(feedback.comment.as_deref(), COMMENT_CHARS_MAX), "comment")?;
        require(is_within(feedback.expires_at, KEPT_MS), "expires_at")
    });
    kind.owned(|feedback: &Feedback, user| feedback.user.as_ref() == Some(user))
}

fn by_rating(rating: Rating) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("rating"), value: RecordKey::constant(rating.name()) }
}

fn by_user(user: &UserId, rating: Option<Rating>) -> IndexEntry {
    user_entry(user, rating.map_or("", Rating::name))
}

/// 404 if an answer has feedback that the caller does not see.
async fn check_reach(app: &App, viewpoint: &Viewpoint, id: AnswerId) -> Result<(), Problem> {
    if viewpoint.limited_to().is_some()
        && let Some((other, _)) =
            app.find::<Feedback>(viewpoint.tenant, RecordKey::of_id(id)).await?
        && !viewpoint.reaches(other.user.as_ref())
    {
        return Err(Problem::not_found());
    }
    Ok(())
}

/// The write that deletes the feedback on an answer, if there is any.
pub(super) fn deletion(answer: &str) -> Option<Write> {
    Some(Write::Delete(RecordId::of::<Feedback>(RecordKey::parse(answer).ok()?)))
}

/// The ratings and comments of the answers after one key, at least up to another.
pub(super) async fn between(
    app: &App,
    tenant: TenantId,
    mut after: RecordKey,
    last: &RecordKey,
) -> Result<BTreeMap<RecordKey, (Rating, Option<String>)>, Problem> {
    let mut found = BTreeMap::new();
    loop {
        let page =
            app.fetch(reads::records(tenant, super::log::query::<Feedback>(&after))).await?.value;
        for (id, record) in page.records {
            let Feedback { rating, comment, .. } = record.value().map_err(internal)?;
            found.insert(id.key.clone(), (rating, comment));
            after = id.key;
        }
        if !page.has_more || after >= *last {
            return Ok(found);
        }
    }
}

/// Deletes the feedback of an erased user.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    if sweep.user().is_none() {
        return Ok(());
    }
    sweep.delete(None, |feedback: &Feedback| sweep.erases(feedback.user.as_ref())).await
}

/// The rating of an answer, if it has one that the caller sees.
#[boxed]
pub async fn rating_of(
    app: &App,
    viewpoint: &Viewpoint,
    id: AnswerId,
) -> Result<Option<Rating>, Problem> {
    let found = app.find::<Feedback>(viewpoint.tenant, RecordKey::of_id(id)).await?;
    let seen = found.filter(|(feedback, _)| viewpoint.reaches(feedback.user.as_ref()));
    Ok(seen.map(|(feedback, _)| feedback.rating))
}

/// Replaces the feedback on an answer by a rating without a comment; `None` deletes it.
#[boxed]
pub async fn set_rating(
    app: &App,
    caller: &Caller<DOCUMENTS_WRITE>,
    id: AnswerId,
    rating: Option<Rating>,
    write: &IdempotentWrite,
) -> Result<CommittedWrite, Problem> {
    let expires_at = expiry(app, caller.tenant, id)?;
    let viewpoint = caller.viewpoint();
    check_reach(app, &viewpoint, id).await?;
    let answer_id = RecordKey::of_id(id);
    let user = viewpoint.user_id();
    let change = match rating {
        Some(rating) => {
            Write::put(&Feedback { answer_id, rating, comment: None, expires_at, user })
                .map_err(internal)?
        }
        None => Write::Delete(RecordId::of::<Feedback>(answer_id)),
    };
    app.transact(caller, Vec::new(), vec![change], write).await
}

impl Resource for Feedback {
    type Shown = api::feedback::Feedback;

    fn show(self, versioned: Versioned) -> Self::Shown {
        let Self { answer_id, rating, comment, expires_at, .. } = self;
        let answer_id = answer_id.to_string();
        let expires_at = expires_at.to_string();
        api::feedback::Feedback { answer_id, rating, comment, expires_at, versioned }
    }
}

/// Body of `POST /v1/answers/{id}/feedback`.
#[derive(Debug)]
struct Request {
    rating: Rating,
    comment: Option<String>,
}

request_schemas!(Request = "NewFeedback");

impl FromShape for Request {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let comment = object.optional("comment", |text| text.text(0..=COMMENT_CHARS_MAX));
        let rating = object.required("rating", |rating| rating.one_of(&RATINGS))?;
        Some(Self { rating, comment })
    }
}

/// Query of the list.
#[derive(Debug)]
struct Listing {
    rating: Option<Rating>,
    page: Page,
}

impl FromQuery for Listing {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let rating = parameters.one_of("rating", &RATINGS);
        let page = Page::read(parameters);
        parameters.about("rating", "Only feedback with this rating");
        parameters.about("order", "By the time of the answer: `asc`, the default, or `desc`");
        Some(Self { rating, page })
    }
}

/// Rate an answer, or replace its rating
#[utoipa::path(post, path = ONE, tag = "feedback", operation_id = "feedback_create",
    params(("id" = String, Path, description = "The `id` of the answer")),
    responses((status = 200, description = "The feedback as it is now", body = api::feedback::Feedback)))]
async fn create(
    app: App,
    caller: Caller<DOCUMENTS_WRITE>,
    path: Keyed<AnswerId>,
    body: Json<Request>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let Request { rating, comment } = body.value;
    let id = key(path)?;
    let expires_at = expiry(&app, caller.tenant, id)?;
    let viewpoint = caller.viewpoint();
    check_reach(&app, &viewpoint, id).await?;
    let user = viewpoint.user_id();
    let feedback = Feedback { answer_id: RecordKey::of_id(id), rating, comment, expires_at, user };
    app.put_record(&caller, feedback, &Conditions::default(), &write).await
}

/// The feedback of the tenant, by the time of the answer
#[utoipa::path(get, path = "/v1/answers/feedback", tag = "feedback", operation_id = "feedback_list",
    params(Query<Read<Listing>>),
    responses((status = 200, description = "A page", body = List<api::feedback::Feedback>)))]
async fn list(
    app: App,
    caller: Caller<DOCUMENTS_READ>,
    Query(Read { query: Listing { rating, page }, consistency }): Query<Read<Listing>>,
) -> HttpResult {
    let page = Read { query: page, consistency };
    let viewpoint = caller.viewpoint();
    let own = viewpoint.limited_to().map(|user| by_user(user, rating));
    app.list_records::<Feedback>(caller.tenant, own.or_else(|| rating.map(by_rating)), page).await
}

/// Delete the feedback on an answer
#[utoipa::path(delete, path = ONE, tag = "feedback", operation_id = "feedback_delete",
    params(("id" = String, Path, description = "The `id` of the answer")),
    responses((status = 200, description = "It is deleted", body = DeletedRecord)))]
async fn delete(app: App, caller: Caller<DOCUMENTS_WRITE>, path: Keyed<AnswerId>) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    let answer = key(path)?;
    check_reach(&app, &caller.viewpoint(), answer).await?;
    let id = RecordId::of::<Feedback>(RecordKey::of_id(answer));
    app.delete_record(&caller, id, &Conditions::default(), &write).await
}
