//! `/v1/anonymize`: texts whose personal data is replaced while the caller waits. Jobs share its options and its
//! choice of the model for names.

use actors::texts::words;
use api::anonymize::{
    AnonymizeAnswer, AnonymizeOptions, CHARACTERS_MAX, Mode, NAMES_CHARACTERS_MAX, PERSON,
    TEXTS_MAX, TYPES,
};
use axum::http::StatusCode;
use base::grant::Grant;
use protocol::models::{ModelId, NAMES, Task};
use protocol::tenants::Tenant;
use protocol::usage::{Cached, Command};
use protocol::{Name, TenantId, windows};
use web::app::App;
use web::auth::{Caller, SCAN};
use web::boxed;
use web::error::{Code, HttpResult, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::replies::IdempotentRequest;

pub use crate::anonymizer::classify;
use crate::anonymizer::{Anonymizer, label_scanned};
use crate::scan::TIME_MAX;
use crate::scan::screening::not_anonymized;

/// Bytes of one request: room for the most characters, each as an escaped surrogate pair.
const BODY_BYTES_MAX: usize = 16 << 20;
/// Items of `entities`, which may repeat a type.
const ENTITIES_MAX: usize = 64;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(anonymize), Guards::WRITE)
}

/// Body of `POST /v1/anonymize`.
#[derive(Debug)]
struct Anonymize {
    texts: Vec<String>,
    options: AnonymizeOptions,
}

request_schemas!(Anonymize = "AnonymizeTexts");

impl FromShape for Anonymize {
    const BODY_BYTES_MAX: usize = BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let texts = object.required("texts", |texts| {
            texts
                .excess_is_413()
                .list(1..=TEXTS_MAX, |text| text.excess_is_413().text(0..=CHARACTERS_MAX))
        });
        let options = options(object).unwrap_or_default();
        Some(Self { texts: texts?, options })
    }
}

/// Reads the fields `entities` and `mode`; `None` if the object has neither.
pub fn options(object: &mut Object<'_, '_>) -> Option<AnonymizeOptions> {
    let types = TYPES.map(|name| (name, name));
    let entities = object.optional("entities", |all| {
        let all = all.about("The types that anonymizing replaces; by default all that it can find");
        all.list(1..=ENTITIES_MAX, |one| one.one_of(&types))
    });
    let mode = object.optional("mode", |mode| {
        mode.about("The form of a replacement; `label` if absent").one_of(Mode::NAMES)
    });
    // An empty list is the rest of a mistake that is reported already.
    if entities.as_ref().is_none_or(Vec::is_empty) && mode.is_none() {
        return None;
    }
    let entities = entities.into_iter().flatten().map(str::to_owned).collect();
    Some(AnonymizeOptions { entities, mode: mode.unwrap_or_default() })
}

/// Replace personal data and secrets in texts
#[utoipa::path(post, path = "/v1/anonymize", tag = "scan",
    operation_id = "scan_anonymize",
    responses((status = 200, description = "A result per text", body = AnonymizeAnswer),
        (status = 409, response = ProblemResponse)))]
async fn anonymize(app: App, caller: Caller<SCAN>, body: Json<Anonymize>) -> HttpResult {
    let request = body.value;
    let documents = request.documents() as usize;
    caller.check_size(documents, body.digests.bytes)?;
    let tenant = caller.key().map(|key| &key.tenant);
    let names = names_model(&app, tenant, Some(&request.options)).await?;
    request.check_characters(names)?;
    let write = caller.idempotent_write(body.digests);
    let compute = async |grant| {
        let response = request.charge_and_run(&app, &caller, &write, grant, names);
        let timely = tokio::time::timeout(TIME_MAX, Box::pin(response)).await;
        timely.map_err(|_| Problem::new(Code::Deadline))?
    };
    let once = IdempotentRequest::new(&app, &caller, body.digests)
        .demand(web::admission::documents(documents));
    once.respond(compute).await
}

/// The model for names, if it serves and the tenant may use it. Its absence is a problem only for a caller that asks
/// for `PERSON` by name.
#[boxed]
pub async fn names_model(
    app: &App,
    tenant: Option<&Tenant>,
    options: Option<&AnonymizeOptions>,
) -> Result<Option<ModelId>, Problem> {
    let name = Name::parse(NAMES).map_err(|_| Problem::new(Code::Internal))?;
    let may_use = tenant.is_none_or(|tenant| tenant.may_use(&name));
    let serving = || app.map().map(|map| map.models.serving(NAMES, Task::Tagger).map(|key| key.0));
    if !options.is_some_and(|options| options.entities.contains(PERSON)) {
        return Ok(serving()?.filter(|_| may_use));
    }
    if serving()?.is_none() {
        // Another node may have just installed it.
        app.sync_map().await?;
    }
    let Some(model) = serving()? else {
        let detail =
            format!("{PERSON} needs a model: an operator runs `skep model install {NAMES}`");
        return Err(Problem::new(Code::Conflict).detail(detail));
    };
    if !may_use {
        let detail = format!("the plan does not include model {NAMES}");
        return Err(Problem::new(Code::PlanLimit).detail(detail));
    }
    Ok(Some(model))
}

/// A text for a log: all types that need no model are replaced by labels, without a charge.
#[boxed]
pub async fn for_log(app: &App, tenant: TenantId, text: String) -> Result<String, Problem> {
    let labelled = label_scanned(tenant, app.pepper()?, vec![text]).await;
    let labelled = labelled.map_err(|error| not_anonymized(&error, Outcome::NotApplied))?;
    Ok(labelled.into_iter().map(|one| one.text).collect())
}

impl Anonymize {
    /// The documents that are billed. A long text counts as several.
    fn documents(&self) -> u32 {
        self.texts.iter().map(|text| windows::units(text)).sum()
    }

    fn check_characters(&self, names: Option<ModelId>) -> Result<(), Problem> {
        let (most, subject) = match names {
            Some(_) => (NAMES_CHARACTERS_MAX, "with the model for names, a request"),
            None => (CHARACTERS_MAX, "a request"),
        };
        let characters: usize = self.texts.iter().map(|text| text.chars().count()).sum();
        if characters <= most {
            return Ok(());
        }
        let detail = format!("{subject} takes {most} characters in all: submit a job");
        Err(Problem::too_large(most as u64, characters as u64).detail(detail))
    }

    /// The charge precedes the work, so that the request holds a concurrency slot while it runs.
    async fn charge_and_run(
        self,
        app: &App,
        caller: &Caller<SCAN>,
        write: &IdempotentWrite,
        grant: Grant,
        names: Option<ModelId>,
    ) -> HttpResult {
        let anonymizer = Anonymizer::new(&app.system.indexes.encoders, grant, names).await;
        let anonymizer = anonymizer.map_err(|error| not_anonymized(&error, Outcome::NotApplied))?;
        let (billing, _held) = caller.billing(app);
        let documents = self.documents();
        let tokens = self.texts.iter().map(|text| words(text)).sum();
        let command = Command::Scan { documents, cached: Cached::default(), tokens, billing };
        let command = protocol::Command::Usage(caller.tenant, command);
        let charged = app.propose(caller.tenant, command, write, None, StatusCode::OK).await?;
        let written = charged.written()?;
        // The request is committed and counted: repeating it with its Idempotency-Key bills no document again.
        let results = anonymizer.run(self.texts, self.options).await;
        let results = results.map_err(|error| not_anonymized(&error, Outcome::Unknown))?;
        let answer = AnonymizeAnswer { results, checked_types: anonymizer.checked_types() };
        Ok(written.respond(StatusCode::OK, &answer))
    }
}
