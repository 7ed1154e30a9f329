//! The input of a run: texts, uploaded files or URLs. All three are stored as documents, in the form of tasks.

use std::collections::BTreeSet;

use actors::task_lines::Document;
use api::pipelines::{PipelineStep, StepType};
use base::grant::Grant;
use fetch::outbound::parse_url;
use protocol::admission::Demand;
use protocol::documents::{EXTERNAL_ID_CHARS_MAX, TEXT_CHARS_MAX};
use protocol::jobs::{JOB_DOCUMENTS_MAX, JobType, TaskSpec};
use serde::{Deserialize, Serialize};
use web::admission::storing;
use web::app::App;
use web::auth::{Caller, JOBS_WRITE};
use web::boxed;
use web::error::Problem;
use web::json::{Item, Object};

use super::Pipeline;
use crate::jobs::inputs::{Inputs, Tasks};
use crate::scan::note_repeated;

const DATE: &str = "{date}";
/// Documents in one part.
const PART_DOCUMENTS: usize = 1_000;
/// The record of a run names each part, and has a limited size.
const PARTS_MAX: usize = 128;

/// The stored input of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Input {
    pub kind: InputKind,
    pub parts: Vec<TaskSpec>,
}

/// The field of the request that had the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InputKind {
    Nothing,
    Texts,
    Files,
    OneUrl,
    Urls,
}

/// The input as a request has it.
#[derive(Debug, Default)]
pub struct NewInput {
    documents: Vec<Document>,
    are_urls: bool,
    files: Option<Inputs>,
}

impl NewInput {
    /// Reads the fields `documents`, `inputs` and `urls`.
    pub fn read(object: &mut Object<'_, '_>) -> Self {
        let most = JOB_DOCUMENTS_MAX as usize;
        let texts = object.optional("documents", |all| {
            all.excess_is_413().list(1..=most, |one| one.named("RunDocument").object(document))
        });
        let urls = object.optional("urls", |all| {
            let all = all.about(
                "For a first step `extract` or `crawl`; `{date}` stands for the day of the run",
            );
            all.excess_is_413()
                .list(1..=most, |one| url(one).map(|url| Document::new(url.clone(), url)))
        });
        let files = object.optional("inputs", Inputs::read);
        let given = [texts.is_some(), urls.is_some(), files.is_some()];
        if given.into_iter().filter(|&is_given| is_given).count() > 1 {
            object.mistake("documents", "give only one of documents, inputs and urls");
        }
        let are_urls = urls.is_some();
        let mut documents = texts.or(urls).unwrap_or_default();
        if are_urls {
            let mut seen = BTreeSet::new();
            documents.retain(|document| seen.insert(document.id.clone()));
        }
        note_repeated(object, "documents", &documents);
        Self { documents, are_urls, files }
    }

    #[must_use]
    pub fn kind(&self) -> InputKind {
        match (self.documents.len(), self.are_urls) {
            (0, _) if self.files.is_some() => InputKind::Files,
            (0, _) => InputKind::Nothing,
            (1, true) => InputKind::OneUrl,
            (_, true) => InputKind::Urls,
            (_, false) => InputKind::Texts,
        }
    }

    /// The least that the input takes.
    #[must_use]
    pub fn demand(&self) -> Demand {
        storing(self.documents.iter().map(|one| (one.id.len() + one.content.len()) as u64).sum())
    }

    /// Reads the files, and stores the documents. The grant is for [`Self::demand`].
    #[boxed]
    pub async fn store(
        self,
        app: &App,
        caller: &Caller<JOBS_WRITE>,
        grant: Grant,
        pipeline: &Pipeline,
    ) -> Result<Input, Problem> {
        let kind = self.kind();
        let of_plan = caller.key().and_then(|key| key.tenant.limits().max_documents);
        let mut tasks = Tasks::new(app, grant, of_plan, &|_| PART_DOCUMENTS);
        for document in self.documents {
            tasks.add(document).await?;
        }
        tasks.flush().await?;
        if let Some(mut files) = self.files {
            files.is_of_run = true;
            // The text that is scanned is the text that is stored, so hidden text is read for neither.
            let extracts = pipeline.first_steps().all(|step| step.kind == StepType::Extract);
            let read_as = if extracts { JobType::Extract } else { JobType::Embed };
            (tasks, _) = files.read_all(&caller.viewpoint(), tasks, read_as).await?;
        }
        let demand = Demand { payer: caller.payer(), ..storing(tasks.bytes()) };
        let parts = tasks.store(app.grant(caller.tenant, demand).await?).await?;
        if parts.len() > PARTS_MAX {
            let detail = format!("the texts of a run may fill {PARTS_MAX} parts of 2 MiB");
            return Err(Problem::too_large(PARTS_MAX as u64, parts.len() as u64).detail(detail));
        }
        Ok(Input { kind, parts })
    }
}

fn document(object: &mut Object<'_, '_>) -> Option<Document> {
    let id = object.required("id", |id| id.text(1..=EXTERNAL_ID_CHARS_MAX));
    let content = object.required("content", |text| text.excess_is_413().text(1..=TEXT_CHARS_MAX));
    Some(Document::new(id?, content?))
}

/// Reads a URL that may have `{date}` in it. It stays as it is written, because it becomes the id of a document.
pub fn url(item: Item<'_, '_>) -> Option<String> {
    item.example("https://site.example/page").parsed(|text| {
        if text.len() > EXTERNAL_ID_CHARS_MAX || text.contains(char::is_whitespace) {
            return Err(format!("must have at most {EXTERNAL_ID_CHARS_MAX} bytes and no spaces"));
        }
        parse_url(&dated(text, "2000-01-01"))
            .map(|_| text.to_owned())
            .map_err(|why| why.to_string())
    })
}

/// A URL with the day of a run in it.
#[must_use]
pub fn dated(url: &str, date: &str) -> String {
    url.replace(DATE, date)
}

/// The form that all spellings of a URL share.
#[must_use]
pub fn spelling(url: &str) -> String {
    parse_url(url).map_or_else(|_| url.to_owned(), |url| fetch::extract::spelling::of(&url))
}

impl Pipeline {
    /// 422 unless its first steps take this input.
    pub fn check_input(&self, input: InputKind) -> Result<(), Problem> {
        let mut is_taken = input == InputKind::Nothing;
        for PipelineStep { name, kind, options, .. } in self.first_steps() {
            let needs = match (kind, input) {
                (StepType::RebuildIndex, _) => continue,
                (StepType::Crawl, InputKind::OneUrl) => None,
                (StepType::Crawl, InputKind::Urls) => Some("exactly one URL"),
                (StepType::Crawl, _) if options.url.is_some() => continue,
                (StepType::Crawl, _) => Some("one URL, in urls or in its options"),
                (StepType::Extract, InputKind::Nothing) => Some("urls, documents or inputs"),
                (StepType::Extract, _) | (_, InputKind::Texts | InputKind::Files) => None,
                (_, InputKind::Nothing | InputKind::OneUrl | InputKind::Urls) => {
                    Some("documents or inputs")
                }
            };
            if let Some(needs) = needs {
                return Err(unfit(input, format!("the step {name} needs {needs}")));
            }
            is_taken = true;
        }
        if is_taken {
            Ok(())
        } else {
            Err(unfit(input, "no step of the pipeline takes this".to_owned()))
        }
    }

    fn first_steps(&self) -> impl Iterator<Item = &PipelineStep> {
        self.steps.iter().filter(|step| step.needs.is_empty())
    }
}

fn unfit(input: InputKind, detail: String) -> Problem {
    let pointer = match input {
        InputKind::Nothing | InputKind::Texts => "/documents",
        InputKind::Files => "/inputs",
        InputKind::OneUrl | InputKind::Urls => "/urls",
    };
    Problem::invalid(pointer, detail.clone()).detail(detail)
}
