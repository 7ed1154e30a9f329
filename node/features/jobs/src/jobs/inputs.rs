//! Turns uploaded files into the tasks of a job. They are read before the job is admitted, because limits and prices
//! count documents. Only the documents of one task are in memory at a time.

use std::collections::BTreeSet;
use std::time::Duration;

use actors::jobs::is_too_long;
use actors::task_lines::{self, Carried, Document};
use actors::token_time::TokenTime;
use api::anonymize::AnonymizeOptions;
use base::grant::Grant;
use fetch::parsers;
use formats::{Item, Options, ReadError};
use futures::{StreamExt as _, TryStreamExt as _};
use protocol::id::FileId;
use protocol::jobs::{JOB_DOCUMENTS_MAX, JobType, TaskSpec};
use protocol::models::ModelId;
use protocol::{JobId, windows};
use web::app::App;
use web::error::{Code, Outcome, Problem};
use web::grants::Viewpoint;
use web::{boxed, json};

use super::LABEL_CHARACTERS_MAX;
use crate::uploads::{Changes, FILES_MAX, File, Spool, arrived_file, disk, read_file, unreadable};

const LOOKUPS_AT_ONCE: usize = 16;
/// Text in one task, unless a single document has more.
const TASK_BYTES: usize = 2 << 20;
/// Time for reading all files of a job.
const READ_WITHIN: Duration = Duration::from_secs(600);

/// The files that a submission names.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    ids: Vec<String>,
    pub(super) columns: Vec<String>,
    /// Each document of the files gets these options.
    pub(super) anonymize: Option<AnonymizeOptions>,
    /// One of the files must belong to the upload with this `job_id`.
    pub upload: Option<JobId>,
    /// A run may store the documents, so they have all columns and the name of their file.
    pub(crate) is_of_run: bool,
}

/// The files of a job after they were read.
#[derive(Clone, Debug, Default)]
pub struct ReadFiles {
    /// For each file, the number of documents up to its end.
    pub ends: Vec<u32>,
    /// The files that the job completes.
    pub completed: Vec<FileId>,
    pub changes: Changes,
}

impl Inputs {
    /// Reads a list of file ids.
    pub fn read(list: json::Item<'_, '_>) -> Option<Self> {
        let seen = std::cell::RefCell::new(BTreeSet::new());
        let first = |id: &str| {
            if seen.borrow_mut().insert(id.to_owned()) {
                Ok(id.to_owned())
            } else {
                Err("is repeated")
            }
        };
        let ids = list.about("Ids of uploaded files").list(1..=FILES_MAX, |id| id.parsed(first))?;
        Some(Self { ids, ..Self::default() })
    }

    pub(super) fn count(&self) -> usize {
        self.ids.len()
    }

    /// Reads the files into tasks, which are not stored yet.
    pub(crate) async fn read_all<'a>(
        self,
        viewpoint: &Viewpoint,
        mut tasks: Tasks<'a>,
        kind: JobType,
    ) -> Result<(Tasks<'a>, ReadFiles), Problem> {
        tasks.expected = self.ids.len();
        tasks.anonymize.clone_from(&self.anonymize);
        let with_hidden = matches!(kind, JobType::Scan | JobType::Anonymize);
        let keeps_html = kind == JobType::Extract;
        let options = Options {
            columns: self.columns.clone(),
            with_hidden,
            is_anonymizing: kind == JobType::Anonymize,
            keeps_html,
            all_columns: self.is_of_run,
            ..Options::default()
        };
        let all = async {
            let mut read = ReadFiles::default();
            for (id, (file, version)) in self.files(tasks.app, viewpoint).await? {
                let carried = Carried { file: file.name.clone(), ..Carried::default() };
                tasks.add_file(&file, options.clone(), self.is_of_run.then_some(carried)).await?;
                read.ends.push(tasks.total);
                if !file.is_complete {
                    read.completed.push(id);
                    read.changes.complete(file, version)?;
                }
            }
            tasks.flush().await?;
            Ok((tasks, read))
        };
        tokio::time::timeout(READ_WITHIN, Box::pin(all)).await.map_err(|_| {
            let detail = format!(
                "the files were not read within {} s: submit fewer at a time",
                READ_WITHIN.as_secs()
            );
            Problem::new(Code::Deadline).detail(detail).outcome(Outcome::NotApplied)
        })?
    }

    async fn files(
        &self,
        app: &App,
        viewpoint: &Viewpoint,
    ) -> Result<Vec<(FileId, (File, u64))>, Problem> {
        let lookups = self.ids.clone().into_iter().map(|id| async move {
            let id = FileId::parse(&id).map_err(|_| Problem::not_found())?;
            Ok::<_, Problem>((id, arrived_file(app, viewpoint, id).await?))
        });
        let files: Vec<_> =
            futures::stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await?;
        match self.upload.map(|job| job.to_string()) {
            Some(job) if files.iter().all(|(_, (file, _))| file.job != job) => {
                Err(Problem::not_found())
            }
            _ => Ok(files),
        }
    }
}

/// The tasks of a job while its files are read. A long text counts as several documents.
pub struct Tasks<'a> {
    app: &'a App,
    /// For reading the files.
    grant: Grant,
    /// Documents of one task in a job with so many documents.
    size: &'a (dyn Fn(usize) -> usize + Sync),
    total_max: u64,
    /// The job has at least so many documents.
    expected: usize,
    total: u32,
    /// The tasks wait here until the job is admitted with its true size.
    spool: Spool<'a>,
    spooled: Vec<Spooled>,
    next: Batch,
    token_time: Option<TokenTime>,
    anonymize: Option<AnonymizeOptions>,
}

/// The size of a task in the spool.
struct Spooled {
    units: u32,
    bytes: usize,
}

/// The documents that were collected for the next task.
#[derive(Default)]
struct Batch {
    documents: Vec<Document>,
    units: u32,
    bytes: usize,
    time: Duration,
}

impl std::fmt::Debug for Tasks<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "tasks with {} documents", self.total)
    }
}

impl<'a> Tasks<'a> {
    /// `of_plan` is the tenant's `max_documents`.
    pub fn new(
        app: &'a App,
        grant: Grant,
        of_plan: Option<u64>,
        size: &'a (dyn Fn(usize) -> usize + Sync),
    ) -> Self {
        let total_max = of_plan.unwrap_or(u64::MAX).min(JOB_DOCUMENTS_MAX.into());
        Self {
            app,
            grant,
            size,
            total_max,
            expected: 0,
            total: 0,
            spool: Spool::new(app, grant),
            spooled: Vec::new(),
            next: Batch::default(),
            anonymize: None,
            token_time: None,
        }
    }

    /// Also ends a task when its tokens would take this model too long.
    #[must_use]
    pub fn timed(self, model: Option<ModelId>) -> Self {
        Self { token_time: Some(self.app.system.models.token_time(model)), ..self }
    }

    async fn add_file(
        &mut self,
        file: &File,
        options: Options,
        carried: Option<Carried>,
    ) -> Result<(), Problem> {
        let mut items = read_file(self.app, self.grant, file, options).await?;
        let mut notes = Vec::new();
        while let Some(item) = items.recv().await {
            let formats::Document { row, label, text, error, unread, origins, .. } = match item {
                Ok(Item::Note(note)) => {
                    notes.push(note);
                    continue;
                }
                Ok(Item::Document(document)) => document,
                Err(error @ (ReadError::Unavailable(_) | ReadError::ShareUsed(_))) => {
                    return Err(unreadable("/inputs", &error));
                }
                Err(error) => {
                    formats::Document { error: Some(error), ..formats::Document::default() }
                }
            };
            let document = Document {
                id: row.map_or_else(|| file.id.to_string(), |row| format!("{}#{row}", file.id)),
                content: text,
                label: label.map(|label| label.chars().take(LABEL_CHARACTERS_MAX).collect()),
                error: error.map(|error| error.to_string()),
                note: (!notes.is_empty()).then(|| notes.join("; ")),
                unread: parsers::unread(unread),
                origins,
                anonymize: self.anonymize.clone(),
                carried: carried.clone().map(Box::new),
            };
            self.add(document).await?;
        }
        Ok(())
    }

    /// Adds a document to the next task.
    #[boxed]
    pub async fn add(&mut self, document: Document) -> Result<(), Problem> {
        let units = windows::units(&document.content);
        let bytes = document.content.len();
        self.total += units;
        if u64::from(self.total) > self.total_max {
            let detail = format!(
                "a job takes {} documents, and {} is beyond that",
                self.total_max, document.id
            );
            return Err(Problem::too_large(self.total_max, self.total.into()).detail(detail));
        }
        let total = self.expected.max(self.total as usize);
        // A long document is scored as several windows.
        let time = self
            .token_time
            .map(|it| it.of(bytes / units.max(1) as usize) * units)
            .unwrap_or_default();
        if (self.next.units + units) as usize > (self.size)(total)
            || self.next.bytes + bytes > TASK_BYTES
            || is_too_long(self.next.units as usize, self.next.time + time, total)
        {
            self.flush().await?;
        }
        self.next.time += time;
        self.next.documents.push(document);
        self.next.units += units;
        self.next.bytes += bytes;
        Ok(())
    }

    /// Ends the task that is being filled.
    #[boxed]
    pub async fn flush(&mut self) -> Result<(), Problem> {
        let Batch { documents, units, .. } = std::mem::take(&mut self.next);
        if units > 0 {
            let lines = task_lines::lines(documents);
            self.spool.push(&lines).await?;
            self.spooled.push(Spooled { units, bytes: lines.len() });
        }
        Ok(())
    }

    pub fn units(&self) -> u64 {
        self.total.into()
    }

    pub fn bytes(&self) -> u64 {
        self.spooled.iter().map(|task| task.bytes as u64).sum()
    }

    /// Stores each task as a blob. The grant is for the true size of the job.
    pub async fn store(mut self, grant: Grant) -> Result<Vec<TaskSpec>, Problem> {
        let content = self.spool.content().await?;
        let mut offset = 0;
        let blobs = &self.app.system.blobs;
        let mut tasks = Vec::new();
        for Spooled { units, bytes } in self.spooled {
            let lines = content.read(offset, bytes).await.map_err(disk)?;
            offset += bytes as u64;
            tasks.push(TaskSpec { input: blobs.put(grant, lines).await?, documents: units });
        }
        Ok(tasks)
    }
}
