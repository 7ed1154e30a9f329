//! `/v1/analyses`: checks one measurement or event for anomalies and threats. One log entry stores the analysis, updates
//! its source and its incidents, and reports a finding.

use std::time::Duration;

use api::List;
use api::analyses::Assessment;
use api::records::{Resource, Versioned};
use axum::http::StatusCode;
use base::clock;
use base::metrics::metrics;
use protocol::Time;
use protocol::features::Feature;
use protocol::id::AnalysisId;
use protocol::jobs::Priority;
use protocol::outbox::Event;
use protocol::prices::Meter;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey, Transaction, Write};
use protocol::webhooks::ANALYSIS_FINDING;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, JOBS_READ, JOBS_WRITE};
use web::boxed;
use web::conditions::Conditions;
use web::error::{HttpResult, InvalidField, MISTAKES_MAX, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::json::fields::priorities;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;
use web::query::{FromQuery, Keyed, Page, Parameters, Query, Read, key};

use crate::sources::{BadField, FINDING, Kind, Observation};
use crate::tracker::{TenantRecords, Tracker};
use crate::tuning::{Preferences, Tuning};

const FIELDS_MAX: usize = 64;
const KEPT_MS: u64 = 7 * 86_400_000;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::closed_by(&[Feature::Analyses]))
        .with(handler!(list), Guards::READ)
        .with(handler!(get), Guards::READ)
}

/// An analysis as it is stored.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredAnalysis {
    key: RecordKey,
    pub analysis: api::analyses::Analysis,
    pub processing_ms: f64,
    expires_at: Time,
    /// The result of an [`Optimize`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tuning: Option<Tuning>,
}

impl Collection for StoredAnalysis {
    const NAME: &'static str = "analyses";
    const IS_PERSONAL: bool = true;
    /// The tenant's quota and the expiry bound them.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        self.key.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        vec![by_verdict(&self.analysis.assessment.verdict)]
    }

    fn timer(&self) -> Option<Timer> {
        Some(RecordId::of::<Self>(self.key()).expiry(self.expires_at))
    }
}

fn by_verdict(verdict: &str) -> IndexEntry {
    IndexEntry { index: RecordKey::constant("verdict"), value: RecordKey::of_id(verdict) }
}

impl Resource for StoredAnalysis {
    type Shown = api::analyses::Analysis;

    fn show(self, _: Versioned) -> api::analyses::Analysis {
        self.analysis
    }
}

/// Body of `POST /v1/analyses`.
#[derive(Debug)]
pub struct Analyze {
    pub kind: Kind,
    pub source: RecordKey,
    pub data: Vec<(String, Value)>,
    pub priority: Priority,
}

request_schemas!(Analyze = "CreateAnalysis");

impl FromShape for Analyze {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(&Kind::NAMES));
        let source = object.required("source", |source| {
            source.about("Names the baselines").example("web-1").parsed(RecordKey::parse)
        });
        let data = data(object);
        let priority = object.optional("priority", |priority| {
            priority.about("Is passed on with a finding").one_of(&priorities())
        });
        Some(Self {
            kind: kind?,
            source: source?,
            data: data?,
            priority: priority.unwrap_or_default(),
        })
    }
}

/// Reads the field `data`.
pub fn data(object: &mut Object<'_, '_>) -> Option<Vec<(String, Value)>> {
    object.required("data", |data| {
        let data = data.about("Numbers by name, or the fields of an event; `at` is their time");
        data.map(0..=FIELDS_MAX, |_, value| value.json())
    })
}

impl Analyze {
    /// Runs the analysis and stores it under `key`.
    #[boxed]
    pub async fn run(
        self,
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        key: RecordKey,
        write: &IdempotentWrite,
        status: StatusCode,
    ) -> Result<(CommittedWrite, api::analyses::Analysis), Problem> {
        let Self { kind, source: name, data, priority } = self;
        let began = Instant::now();
        let now = clock::now();
        let observation = Observation::read(kind, data, now).map_err(invalid)?;
        let records = TenantRecords { app, tenant: caller.tenant };
        let _turn = records.turn(&name).await?;
        let decide = || async {
            let mut tracker = Tracker::read(records, &name, now).await?;
            let judgement = tracker
                .judge(&observation)
                .map_err(|error| Problem::invalid("/data", error.to_string()))?;
            let filed = tracker.file(&observation, judgement).await?;
            let is_published = filed.is_news
                || tracker.source.settings.every_finding && filed.assessment.score >= FINDING;
            let analysis = api::analyses::Analysis {
                id: key.to_string(),
                status: "completed".to_owned(),
                kind: kind.name().to_owned(),
                source: name.to_string(),
                priority: priority.name().to_owned(),
                at: observation.at.to_string(),
                assessment: filed.assessment,
                created_at: now.to_string(),
            };
            let mut transaction = Transaction::default();
            tracker.write(&mut transaction)?;
            if is_published {
                transaction.writes.push(Write::Publish(
                    Event::new(ANALYSIS_FINDING, &analysis).map_err(internal)?,
                ));
            }
            let processing_ms = began.elapsed().as_secs_f64() * 1e3;
            let expires_at = now.plus_ms(KEPT_MS);
            let stored = StoredAnalysis {
                key: key.clone(),
                analysis,
                processing_ms,
                expires_at,
                tuning: None,
            };
            transaction.writes.push(Write::put(&stored).map_err(internal)?);
            transaction.writes.push(Write::Meter(Meter::Analyses, 1));
            Ok((transaction, stored.analysis))
        };
        let (written, analysis) =
            app.commit_decision(caller, write, (status, Cost::Units(1)), decide).await?;
        count(&written, &analysis, began.elapsed());
        Ok((written, analysis))
    }
}

/// A request for a [`Tuning`]. It costs as much as an analysis and is stored like one, but changes no baseline.
#[derive(Debug)]
pub struct Optimize {
    pub source: RecordKey,
    pub preferences: Preferences,
    pub priority: Priority,
    pub at: Option<Time>,
}

impl Optimize {
    /// Chooses the tuning and stores it under `key`.
    #[boxed]
    pub async fn run(
        self,
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        key: RecordKey,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let began = Instant::now();
        let now = clock::now();
        let tuning = self.preferences.tuning(app, caller.key().map(|key| &key.tenant)).await?;
        let verdict = "normal".to_owned();
        let analysis = api::analyses::Analysis {
            id: key.to_string(),
            status: "completed".to_owned(),
            kind: "optimization".to_owned(),
            source: self.source.to_string(),
            priority: self.priority.name().to_owned(),
            at: self.at.map_or(now, |at| at.min(now)).to_string(),
            assessment: Assessment { verdict, ..Assessment::default() },
            created_at: now.to_string(),
        };
        let stored = StoredAnalysis {
            key,
            analysis,
            processing_ms: began.elapsed().as_secs_f64() * 1e3,
            expires_at: now.plus_ms(KEPT_MS),
            tuning: Some(tuning),
        };
        let decide = || async {
            let mut writes = vec![Write::put(&stored).map_err(internal)?];
            writes.push(Write::Meter(Meter::Analyses, 1));
            Ok((Transaction { writes, ..Transaction::default() }, ()))
        };
        let (written, ()) =
            app.commit_decision(caller, write, (StatusCode::OK, Cost::Units(1)), decide).await?;
        count(&written, &stored.analysis, began.elapsed());
        Ok(written)
    }
}

/// Adds an analysis to the metrics, unless its request repeats an earlier one.
fn count(written: &CommittedWrite, analysis: &api::analyses::Analysis, took: Duration) {
    if written.replayed.is_some() {
        return;
    }
    let counters = &metrics().analyses;
    counters.completed(&analysis.kind, took);
    if analysis.kind == Kind::Anomaly.name() {
        counters.anomaly_score.observe(analysis.assessment.score);
    }
    if analysis.assessment.verdict == Kind::Threat.name() {
        counters.threats.inc();
    }
}

fn invalid(mistakes: Vec<BadField>) -> Problem {
    let field = |BadField { pointer, detail }| InvalidField { pointer, detail: detail.to_owned() };
    Problem::validation(mistakes.into_iter().take(MISTAKES_MAX).map(field).collect())
}

/// Analyse a measurement or an event; its source learns from it
#[utoipa::path(post, path = "/v1/analyses", tag = "analyses",
    operation_id = "analyses_create",
    responses((status = 201, description = "The analysis", body = api::analyses::Analysis)))]
async fn create(app: App, caller: Caller<JOBS_WRITE>, body: Json<Analyze>) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let key = RecordKey::of_id(AnalysisId(clock::new_id().as_u128()));
    let (written, analysis) =
        body.value.run(&app, &caller, key, &write, StatusCode::CREATED).await?;
    Ok(written.respond(StatusCode::CREATED, &analysis))
}

/// Query of the list.
struct ByVerdict(Option<IndexEntry>, Page);

impl FromQuery for ByVerdict {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let verdicts = ["normal", "anomaly", "threat", "learning"].map(|word| (word, word));
        let index = parameters.one_of("verdict", &verdicts).map(by_verdict);
        parameters.about("verdict", "Only analyses with this verdict");
        Some(Self(index, Page::read(parameters)))
    }
}

/// Analyses of the last seven days
#[utoipa::path(get, path = "/v1/analyses", tag = "analyses",
    operation_id = "analyses_list",
    params(Query<Read<ByVerdict>>),
    responses((status = 200, description = "A page", body = List<api::analyses::Analysis>)))]
async fn list(
    app: App,
    caller: Caller<JOBS_READ>,
    Query(Read { query: ByVerdict(index, query), consistency }): Query<Read<ByVerdict>>,
) -> HttpResult {
    app.list_records::<StoredAnalysis>(caller.tenant, index, Read { query, consistency }).await
}

/// One analysis
#[utoipa::path(get, path = "/v1/analyses/{id}", tag = "analyses",
    operation_id = "analyses_get",
    params(("id" = String, Path, description = "The analysis"), Query<Read<()>>, Conditions),
    responses((status = 200, description = "The analysis", body = api::analyses::Analysis)))]
async fn get(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Keyed,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    app.get_record::<StoredAnalysis>(caller.tenant, key(path)?, read.consistency, &conditions).await
}
