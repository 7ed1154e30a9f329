//! Reads the body of a submission, and reports the fields that do not fit each other.

use actors::task_lines::Document;
use api::anonymize::AnonymizeOptions;
use api::files::Unread;
use fetch::outbound;
use formats::UNREAD_MAX;
use protocol::jobs::{JOB_DOCUMENTS_MAX, JobProfile, JobSpec, JobType, TASK_ATTEMPTS_MAX};
use protocol::{Name, Time};
use web::json::fields::priorities;
use web::json::{FromShape, Item, Object, request_schemas};
use web::query::time;

use super::Submit;
use super::checks::runs_model;
use crate::anonymize;
use crate::jobs::LABEL_CHARACTERS_MAX;
use crate::jobs::inputs::Inputs;
use crate::jobs::unique::UniqueKey;
use crate::scan::{self, ScanOptions};

/// Columns that a job may name.
const COLUMNS_MAX: usize = 64;
/// Characters in the name of a column or of an unread part, and in its reason.
const NAME_CHARACTERS_MAX: usize = 200;

/// Longest time until a job starts: a year. A later time is a mistake.
const AHEAD_MS_MAX: u64 = 366 * 86_400_000;

request_schemas!(Submit = "SubmitJob");

impl FromShape for Submit {
    const BODY_BYTES_MAX: usize = scan::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let kind = object.required("type", |kind| kind.one_of(JobType::NAMES));
        let (documents, mut inputs) = content(object);
        let name = object.optional("name", |name| name.parsed(Name::parse));
        let words = priorities();
        let priority = object.optional("priority", |priority| priority.one_of(&words));
        let deadline_s = object.optional("deadline_s", |s| {
            let about = "Seconds after which the job is neither run nor billed";
            s.about(about).integer(1..=AHEAD_MS_MAX / 1000)
        });
        let run_at =
            object.optional("run_at", |at| at.about("Earliest start, within a year").parsed(ahead));
        let options = object.optional("options", |value| value.named("JobOptions").object(options));
        let Options { attempts_max, scan, columns, anonymize } = options.unwrap_or_default();
        let ScanOptions { depth, source } = scan;
        let model = object.optional("model", |model| model.parsed(Name::parse));
        if model.is_some() && depth.is_some() {
            object.mistake("model", "cannot be given together with options.depth");
        }
        if kind.is_some_and(|kind| !runs_model(kind)) && (model.is_some() || depth.is_some()) {
            object.mistake("type", "takes neither model nor options.depth");
        }
        if source.is_some() && kind.is_some_and(|kind| kind != JobType::Scan) {
            object.mistake("options", "source is only for the type scan");
        }
        if anonymize.is_some() && kind.is_some_and(|kind| kind != JobType::Anonymize) {
            object.mistake("options", "entities and mode are only for the type anonymize");
        }
        match &mut inputs {
            Some(_) if matches!(kind, Some(JobType::Analyze | JobType::Crawl)) => {
                object.mistake("inputs", "is only for the types scan, embed, extract and anonymize")
            }
            Some(inputs) => inputs.columns = columns,
            None if !columns.is_empty() => object.mistake("options", "column is only for inputs"),
            None => {}
        }
        let callback_url = callback_url(object);
        let unique_key = object.optional("unique_key", UniqueKey::read);
        let kind = kind?;
        let source = source.unwrap_or_default();
        let price_percent = kind.price_percent();
        let profile = JobProfile { kind, source, price_percent, name, callback_url };
        let spec = JobSpec {
            priority: priority.unwrap_or_default(),
            run_at,
            deadline_ms: deadline_s.map(|s| s * 1000),
            attempts_max: attempts_max.unwrap_or(TASK_ATTEMPTS_MAX),
            model: None,
        };
        Some(Self { profile, documents, inputs, spec, unique_key, model, depth, anonymize })
    }
}

/// The documents of a job, or its files.
fn content(object: &mut Object<'_, '_>) -> (Vec<Document>, Option<Inputs>) {
    let list = |documents: Item<'_, '_>| {
        let documents = documents.about("Required without `inputs`").excess_is_413();
        documents.list(1..=JOB_DOCUMENTS_MAX as usize, |document| {
            document.named("NewDocument").object(labelled)
        })
    };
    let documents = if object.may_have("inputs") {
        object.optional("documents", list)
    } else {
        object.required("documents", list)
    };
    let documents = documents.unwrap_or_default();
    let inputs = object.optional("inputs", Inputs::read);
    scan::note_repeated(object, "documents", &documents);
    if inputs.is_some() && !documents.is_empty() {
        object.mistake("inputs", "cannot be given together with documents");
    }
    (documents, inputs)
}

pub fn callback_url(object: &mut Object<'_, '_>) -> Option<String> {
    object.optional("callback_url", |url| {
        let url = url.about("Gets a signed message when the job ends");
        url.example("https://receiver.example/jobs").parsed(outbound::parse_url).map(String::from)
    })
}

fn labelled(object: &mut Object<'_, '_>) -> Option<Document> {
    let document = scan::document(object);
    let label = object.optional("label", |label| {
        label
            .about("Its class or answer in a data set, for the report of the job")
            .text(1..=LABEL_CHARACTERS_MAX)
    });
    let about = "The parts of its file that the caller left out; its result repeats them";
    let unread = object.optional("unread", |all| unread_parts(all.about(about)));
    Some(Document { label, unread: unread.unwrap_or_default(), ..document? })
}

/// Reads a list of unread parts, as a result has it.
pub(crate) fn unread_parts(all: Item<'_, '_>) -> Option<Vec<Unread>> {
    all.list(0..=UNREAD_MAX, |one| one.named("UnreadPart").object(unread))
}

fn unread(object: &mut Object<'_, '_>) -> Option<Unread> {
    let part = object.required("part", |part| part.text(0..=NAME_CHARACTERS_MAX));
    let reason = object.required("reason", |reason| reason.text(0..=NAME_CHARACTERS_MAX));
    Some(Unread { part: part?, reason: reason? })
}

/// The field `options`.
#[derive(Default)]
struct Options {
    attempts_max: Option<u32>,
    scan: ScanOptions,
    columns: Vec<String>,
    anonymize: Option<AnonymizeOptions>,
}

fn options(object: &mut Object<'_, '_>) -> Option<Options> {
    let attempts_max = object.optional("max_attempts", |max| {
        max.about("Attempts of each task").integer(1..=TASK_ATTEMPTS_MAX)
    });
    let columns = object.optional("column", |names| {
        let names = names.about("The column or field of `inputs` with the text, or a list of them");
        names.one_or_list(COLUMNS_MAX, |name| name.text(1..=NAME_CHARACTERS_MAX))
    });
    let columns = columns.unwrap_or_default();
    let anonymize = anonymize::options(object);
    Some(Options { attempts_max, scan: ScanOptions::read(object), columns, anonymize })
}

/// A time within a year. A time in the past means at once.
fn ahead(text: &str) -> Result<Time, &'static str> {
    let at = time(text)?;
    let ahead = at.ms_since(base::clock::now());
    if ahead <= AHEAD_MS_MAX { Ok(at) } else { Err("must be within a year") }
}
