//! `/v1/analyses/batch`: many lines of one source in one log entry. It stores their incidents, and no analysis of each
//! line. Invariant: a source takes each line of a named log once.

use api::analyses::{AnalyzedBatch, IgnoredField, IgnoredInBatch};
use axum::http::StatusCode;
use base::clock;
use base::metrics::metrics;
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;
use protocol::admission::Demand;
use protocol::features::Feature;
use protocol::prices::Meter;
use protocol::records::{Admission, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use serde_json::Value;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::{FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::Cost;

use crate::monitor::{Position, Tag};
use crate::sources::{FINDING, IGNORED_MAX, Judgement, Kind, LineReader, Observation};
use crate::tracker::{TRANSACTION_BYTES_MAX, TenantRecords, Tracker, bytes_of};

const LINES_MAX: usize = 5_000;
const OFFSET_MAX: u64 = 1 << 53;

pub(super) fn operations() -> Operations {
    Operations::new().with(
        handler!(analyze),
        Guards::closed_by(&[Feature::Analyses]).since(ProtocolRange::INCIDENTS),
    )
}

/// Body of `POST /v1/analyses/batch`.
struct Batch {
    kind: Kind,
    source: RecordKey,
    lines: Vec<Value>,
    log: Option<Tag>,
    /// The lines of the log before the batch.
    offset: u64,
    zone: TimeZone,
}

request_schemas!(Batch = "AnalyzeBatch");

impl FromShape for Batch {
    const BODY_BYTES_MAX: usize = 8 << 20;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(&Kind::NAMES));
        let source = object.required("source", |source| {
            source.about("Names the baselines").example("web-1").parsed(RecordKey::parse)
        });
        let lines = object.required("lines", |lines| {
            let lines = lines.about("Lines of a log, or objects like the `data` of an analysis");
            lines.excess_is_413().list(0..=LINES_MAX, |line| line.json())
        });
        let log = object.optional("log", |log| {
            log.about("Lets the source skip the lines that it has").named("LogPosition").object(
                |log| {
                    let id = log.required("id", |id| id.text(1..=200));
                    let offset = log.required("offset", |offset| {
                        offset.about("Lines of the log before these").integer(0..=OFFSET_MAX)
                    });
                    Some((Tag::of(&id?), offset?))
                },
            )
        });
        let zone = object.optional("time_zone", |zone| {
            zone.about("Of times without an offset; UTC if absent")
                .example("Europe/Berlin")
                .parsed(time_zone)
        });
        let (log, offset) = log.unzip();
        Some(Self {
            kind: kind?,
            source: source?,
            lines: lines?,
            log,
            offset: offset.unwrap_or_default(),
            zone: zone.unwrap_or(TimeZone::UTC),
        })
    }
}

fn time_zone(text: &str) -> Result<TimeZone, &'static str> {
    DateTimeParser::new()
        .parse_time_zone(text)
        .map_err(|_| "must be a time zone like Europe/Berlin or +02:00")
}

/// Analyse lines of a log, or measurements, in order
#[utoipa::path(post, path = "/v1/analyses/batch", tag = "analyses",
    operation_id = "analyses_batch",
    responses((status = 200, description = "Counts and incidents", body = AnalyzedBatch),
        (status = 409, response = ProblemResponse)))]
async fn analyze(app: App, caller: Caller<JOBS_WRITE>, body: Json<Batch>) -> HttpResult {
    app.check_disk(1)?;
    let write = caller.idempotent_write(body.digests);
    let batch = &body.value;
    let bytes = batch
        .lines
        .iter()
        .map(|line| line.as_str().map_or_else(|| line.to_string().len(), str::len));
    caller.check_size(batch.lines.len(), bytes.sum::<usize>() as u64)?;
    let records = TenantRecords { app: &app, tenant: caller.tenant };
    let _turn = records.turn(&batch.source).await?;
    let (billing, _held) = caller.billing(&app);
    let decide = || async {
        let mut run = Run::begin(records, batch).await?;
        let units = run.new_lines().count() as u64;
        // A repeated request goes on, and gets its first response from the commit.
        caller
            .admit(
                &app,
                &write,
                Demand {
                    units,
                    meter: (units > 0).then_some(Meter::Analyses),
                    ..Demand::default()
                },
            )
            .await?;
        for (observation, judgement) in run.judge() {
            run.tracker.file(&observation, judgement).await?;
        }
        let (mut transaction, result) = run.end()?;
        transaction.admission = Admission::Request { billing, units: result.analyzed };
        Ok((transaction, result))
    };
    let (written, result) =
        app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide).await?;
    if written.replayed.is_none() {
        let counters = &metrics().analyses;
        counters.completed_lines(batch.kind.name(), result.analyzed);
        if batch.kind == Kind::Threat {
            counters.threats.inc_by(result.findings);
        }
    }
    Ok(written.respond(StatusCode::OK, &result))
}

/// One attempt to apply a batch.
struct Run<'a> {
    batch: &'a Batch,
    tracker: Tracker<TenantRecords<'a>>,
    position: Option<Position>,
    result: AnalyzedBatch,
}

impl<'a> Run<'a> {
    async fn begin(records: TenantRecords<'a>, batch: &'a Batch) -> Result<Self, Problem> {
        let mut tracker = Tracker::read(records, &batch.source, clock::now()).await?;
        tracker.log = batch.log;
        let position = batch.log.map(|log| tracker.monitor.position(log));
        let known = position.map_or(0, |position| position.lines);
        let Some(repeated) = known.checked_sub(batch.offset) else {
            return Err(Problem::new(Code::Conflict).detail(format!(
                "the source has {known} lines of this log: continue at that offset"
            )));
        };
        let result = AnalyzedBatch {
            repeated: repeated.min(batch.lines.len() as u64),
            ..AnalyzedBatch::default()
        };
        Ok(Self { batch, tracker, position, result })
    }

    /// The lines that are neither repeated nor blank, with their numbers.
    fn new_lines(&self) -> impl Iterator<Item = (u64, &'a Value)> + use<'a> {
        let numbered =
            (self.batch.offset + 1..).zip(&self.batch.lines).skip(self.result.repeated as usize);
        numbered.filter(|(_, line)| line.as_str().is_none_or(|text| !text.trim().is_empty()))
    }

    fn judge(&mut self) -> Vec<(Observation, Judgement)> {
        let mut reader = LineReader::new(self.batch.kind, self.batch.zone.clone(), clock::now());
        if let Some(Position { at: Some(at), .. }) = self.position {
            reader.continue_from(at);
        }
        let mut judged = Vec::new();
        for (number, line) in self.new_lines() {
            match self.judge_line(&mut reader, line) {
                Ok((observation, judgement)) => {
                    for IgnoredField { field, reason } in &judgement.assessment.ignored {
                        self.ignore(number, Some(field), reason);
                    }
                    judged.push((observation, judgement));
                }
                Err(reason) => self.ignore(number, None, &reason),
            }
        }
        judged
    }

    fn judge_line(
        &mut self,
        reader: &mut LineReader,
        line: &Value,
    ) -> Result<(Observation, Judgement), String> {
        let observation = match line {
            Value::String(text) => reader.read(text),
            Value::Object(fields) => reader.read_object(fields),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
                Err("must be a string or an object")
            }
        }?;
        let judgement = self.tracker.judge(&observation).map_err(|error| error.to_string())?;
        if let Some(position) = &mut self.position
            && observation.has_time
        {
            position.at = Some(observation.at);
        }
        self.result.analyzed += 1;
        self.result.findings += u64::from(judgement.assessment.score >= FINDING);
        *self.result.formats.entry(observation.format.name().to_owned()).or_default() += 1;
        Ok((observation, judgement))
    }

    fn ignore(&mut self, line: u64, field: Option<&str>, reason: &str) {
        let all = &mut self.result.ignored;
        if let Some(known) =
            all.iter_mut().find(|it| it.field.as_deref() == field && it.reason == reason)
        {
            known.count += 1;
        } else if all.len() < IGNORED_MAX || field.is_none() {
            all.push(IgnoredInBatch {
                field: field.map(str::to_owned),
                reason: reason.to_owned(),
                count: 1,
                first_line: line,
            });
        }
    }

    fn end(self) -> Result<(Transaction, AnalyzedBatch), Problem> {
        let Self { batch, mut tracker, position, mut result } = self;
        if let Some(position) = position {
            let lines = position.lines.max(batch.offset + batch.lines.len() as u64);
            if lines > position.lines {
                // A position lasts as long as its source, which no line may have created yet.
                tracker.source.rewrite();
                tracker.monitor.advance(Position { lines, ..position });
            }
            result.offset = Some(lines);
        }
        result.incidents = tracker.changed_incidents();
        let mut transaction = Transaction::default();
        tracker.write(&mut transaction)?;
        if result.analyzed > 0 {
            transaction.writes.push(Write::Meter(Meter::Analyses, result.analyzed));
        }
        // The Idempotency-Key keeps the result in the same entry.
        let bytes = bytes_of(&transaction) + serde_json::to_vec(&result).map_err(internal)?.len();
        if bytes > TRANSACTION_BYTES_MAX {
            let detail =
                "these lines change more incidents than one write can hold: send half of them";
            return Err(
                Problem::too_large(TRANSACTION_BYTES_MAX as u64, bytes as u64).detail(detail)
            );
        }
        Ok((transaction, result))
    }
}
