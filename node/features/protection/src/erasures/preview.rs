//! `POST /v1/erasures/preview`: the effect that an erasure would have. It only reads.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use api::erasures::ErasurePreview;
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use base::shares::Pool;
use documents::Redliner;
use people::SecretBody;
use protocol::TenantId;
use protocol::documents::{Document, Policy, Version};
use protocol::keys::KEYS_MAX;
use protocol::people::{KeyMaker, Session, User, UserId};
use protocol::records::{Collection as _, Query, RecordKey};
use serde::Deserialize;
use web::app::App;
use web::collections::{Collections, Erase};
use web::error::{HttpResult, Problem, internal};
use web::handover::{Owned, Transfer};
use web::openapi::ProblemResponse;
use web::query::PAGE_LIMIT_MAX;
use web::reads;
use web::served::NotInLog;
use web::sweep::{DOCUMENTS_MAX, ErasedUser};

use super::certificate::Extent;
use super::owners::{Owners, is_owner};
use super::request::{Request, deletable, deletable_user};

/// The preview of a user reads most records of its tenant, and no quota refuses it.
static RUNNING: LazyLock<Pool> = LazyLock::new(|| Pool::new("erasure_previews", 4, 1));
const WAIT_MAX: Duration = Duration::from_secs(20);

/// Show what an erasure would remove and keep, without changing anything
#[utoipa::path(post, path = "/v1/erasures/preview", tag = "erasures", operation_id = "erasures_preview",
    request_body = Request,
    responses((status = 200, description = "The effect", body = ErasurePreview),
        (status = 404, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
pub(super) async fn preview(
    app: App,
    eraser: Redliner,
    body: Result<SecretBody<Request>, Problem>,
) -> HttpResult {
    let body = body.and_then(|body| body.value.check().map(|()| body));
    let request = eraser.or_missing_scope(body)?.value;
    let Redliner(caller) = eraser;
    let tenant = caller.tenant;
    let viewpoint = caller.viewpoint();
    let held = app.all_records::<Policy>(tenant, Some(Policy::held())).await?;
    let held = held.into_iter().map(|(policy, _)| policy.name).collect();
    let mut survey = Survey { app: &app, tenant, held, found: ErasurePreview::default() };
    for &id in &request.documents {
        if let Some((document, _)) = deletable(&app, &viewpoint, id).await? {
            survey.add_document(&document);
        }
    }
    if let Some(name) = &request.user {
        let first = deletable_user(&app, &caller, name).await?;
        if !first.transaction.writes.is_empty() {
            let own = Session::of_user(first.user.name.clone());
            survey.add(Session::NAME, app.all_records::<Session>(tenant, Some(own)).await?.len());
            survey.add(User::NAME, 1);
        }
        let _turn = RUNNING.take(tenant, 1, WAIT_MAX).await?;
        survey.documents(&first.user, &request).await?;
        survey.records(&first.user).await?;
        survey.keys(&first.user).await?;
        survey.running(&first.user).await?;
        survey.found.user = Some(first.user.name.to_string());
    }
    survey
        .found
        .remains
        .extend(request.user.map_or(Extent::Documents, |_| Extent::User).remains(&app)?);
    Ok((Extension(NotInLog), Json(survey.found)).into_response())
}

struct Survey<'a> {
    app: &'a App,
    tenant: TenantId,
    /// The collections under a hold that are not reported yet.
    held: BTreeSet<RecordKey>,
    found: ErasurePreview,
}

/// The field with which the records of all swept collections name their user.
#[derive(Deserialize)]
struct OfUser {
    user: UserId,
}

impl Survey<'_> {
    async fn documents(&mut self, user: &ErasedUser, request: &Request) -> Result<(), Problem> {
        let app = self.app;
        let owners = Owners::read(app, self.tenant, user).await?;
        let mut pages = app.pages::<Document>(self.tenant, None);
        while let Some(page) = pages.next().await? {
            for (_, record) in page {
                let document: Document = record.value().map_err(internal)?;
                if request.documents.contains(&document.id) {
                    continue;
                }
                if owners.erases(&document) {
                    self.add_document(&document);
                } else if is_owner(user, &document) {
                    self.found.kept_documents.push(document.id.to_string());
                }
            }
            self.found.kept_documents.truncate(DOCUMENTS_MAX);
        }
        Ok(())
    }

    async fn records(&mut self, user: &ErasedUser) -> Result<(), Problem> {
        let app = self.app;
        for declared in &app.feature::<Collections>()?.declared {
            let collection = Some(RecordKey::constant(declared.name));
            let mut query = Query {
                collection,
                index: None,
                after: None,
                limit: PAGE_LIMIT_MAX as u32,
                ascending: true,
            };
            let mut has_more = matches!(declared.erase, Erase::With(_));
            while has_more {
                let page = app.fetch(reads::records(self.tenant, query.clone())).await?.value;
                let owned =
                    page.records.iter().filter_map(|(_, record)| record.value::<OfUser>().ok());
                self.add(declared.name, owned.filter(|it| user.is(&it.user)).count());
                query.after = page.records.last().map(|(id, _)| id.clone());
                has_more = page.has_more;
            }
        }
        Ok(())
    }

    /// Names the schedules, watches and webhooks of the user.
    async fn running(&mut self, user: &ErasedUser) -> Result<(), Problem> {
        let from = UserId { name: user.name.clone(), created_at: *user.created.end() };
        let transfer = Transfer { to: from.clone(), from };
        let app = self.app;
        for kind in &app.feature::<Collections>()?.owned {
            let mut ids = Vec::new();
            let mut pages = (kind.pages)(app, self.tenant);
            while ![Document::KIND, Policy::KIND].contains(&kind.name)
                && let Some(page) = pages.next().await?
            {
                for (_, record) in page {
                    ids.extend(
                        (kind.hand_over)(&record, &transfer).map_err(internal)?.map(|(id, _)| id),
                    );
                }
            }
            if !ids.is_empty() {
                self.found.remains.push(format!(
                    "{} of the user, which keep running: {}",
                    kind.name,
                    ids.join(", ")
                ));
            }
        }
        Ok(())
    }

    async fn keys(&mut self, user: &ErasedUser) -> Result<(), Problem> {
        let mut makers = self.app.all_records::<KeyMaker>(self.tenant, None).await?;
        makers.retain(|(maker, _)| user.is(&maker.user) && !maker.is_blocked);
        let own: BTreeSet<_> = makers.into_iter().map(|(maker, _)| maker.id).collect();
        let keys = self.app.fetch(reads::keys(self.tenant, None, KEYS_MAX as u32)).await?.value;
        let working = keys.iter().filter(|key| own.contains(&KeyMaker::key_of(key.digest)));
        self.found.working_keys = working.map(|key| key.id.0).collect();
        Ok(())
    }

    fn add_document(&mut self, document: &Document) {
        self.add(Document::NAME, 1);
        self.add(Version::NAME, document.records().count() - document.current_records().count());
        self.found.documents.push(document.id.to_string());
        self.found.documents.truncate(DOCUMENTS_MAX);
        let hold = document.collection.as_ref().and_then(|name| self.held.take(name));
        self.found.holds.extend(hold.map(|name| name.to_string()));
    }

    fn add(&mut self, kind: &str, count: usize) {
        if count > 0 {
            *self.found.erased.entry(kind.to_owned()).or_default() += count as u64;
        }
    }
}
