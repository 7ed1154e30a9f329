//! The input of the jobs that fetch pages.

use actors::task_lines::{CrawlBounds, RunReading, StoredPages};
use api::pipelines::{StepCounts, StepType};
use jobs::runs::{InputKind, Step, dated};
use pages::workloads::crawl::{DEPTH_MAX, Frontier, PAGES_MAX, Rules};
use protocol::records::RecordKey;
use protocol::versions::ProtocolRange;
use web::error::Problem;

use super::NextJob;
use crate::driver::Driver;
use crate::flow::Flow;

/// Pages in each job of a crawl after its first. The owner reads all their links in one turn.
const LIST_PAGES_MAX: u64 = 2_000;

impl Driver {
    /// Adds the next pages of a crawl, or its first if it has not begun or its last job did not finish.
    pub(super) async fn fill_crawl(
        &self,
        job: &mut NextJob<'_>,
        at: usize,
        step: &mut Step,
    ) -> Result<(), Problem> {
        let Some(blob) = step.frontier.filter(|_| !step.is_uncounted) else {
            step.first_job = Some(step.jobs.len());
            step.counts = StepCounts::default();
            step.frontier = None;
            step.rejected = None;
            step.unchanged = None;
            return self.add_first_page(job, at).await;
        };
        let frontier: Frontier = self.app.system.blobs.of(self.tenant).json(blob).await?;
        let pages =
            Vec::from_iter(frontier.documents().take(job.units_max.min(LIST_PAGES_MAX) as usize));
        step.counts.total = step.counts.done + pages.len() as u32;
        let reading = self.run_reading(job, at);
        for page in pages {
            job.tasks.add(page.with_reading(reading.clone())).await?;
        }
        Ok(())
    }

    async fn add_first_page(&self, job: &mut NextJob<'_>, at: usize) -> Result<(), Problem> {
        let mut rules = self.crawl_rules(at).await?;
        let Rules { max_depth, max_pages, frames, .. } = rules;
        if frames || max_depth > DEPTH_MAX || max_pages > PAGES_MAX {
            self.app.check_protocol(ProtocolRange::SITES)?;
        }
        rules.max_depth = max_depth.min(DEPTH_MAX);
        rules.max_pages = max_pages.min(PAGES_MAX).min(job.units_max as usize);
        let bounds = Some(CrawlBounds { max_depth, max_pages });
        let reading = self.run_reading(job, at).map(|it| RunReading { bounds, ..it });
        job.tasks.add(rules.document().with_reading(reading)).await
    }

    /// The URL of the run replaces that of the step.
    async fn crawl_rules(&self, at: usize) -> Result<Rules, Problem> {
        let options = self.run.steps[at].definition.options.clone();
        let mut url = options.url.map(|url| dated(&url, &self.run.date));
        if self.run.input.as_ref().is_some_and(|input| input.kind == InputKind::OneUrl) {
            let given = Flow::new(&self.app, self.tenant, &self.run, at).await?.next().await?;
            url = given.unwrap_or_default().pop().map(|document| document.id);
        }
        let usual = Rules::default();
        Ok(Rules {
            url: url.unwrap_or_default(),
            max_depth: options.max_depth.unwrap_or(usual.max_depth),
            max_pages: options.max_pages.unwrap_or(usual.max_pages),
            include: options.include.unwrap_or_default(),
            exclude: options.exclude.unwrap_or_default(),
            sitemaps: options.sitemaps.unwrap_or_default(),
            frames: options.frames.unwrap_or_default(),
            ..usual
        })
    }

    /// The instructions for the workers of a job that fetches pages.
    pub(super) fn run_reading(&self, job: &NextJob<'_>, at: usize) -> Option<RunReading> {
        let applies = job.kind.fetches() && self.app.check_protocol(ProtocolRange::SITES).is_ok();
        applies.then(|| RunReading {
            job: job.id.to_string(),
            stored: self.stored_pages(at),
            bounds: None,
            render: self.run.steps[at].definition.options.render.unwrap_or_default(),
        })
    }

    /// The stores of a first step that reads URLs, unless its pages also lead to other results.
    fn stored_pages(&self, at: usize) -> Option<StoredPages> {
        // A run that overlaps this one may replace a page after it was found unchanged.
        self.run.queue.as_ref()?;
        let steps = &self.run.steps;
        let kind = |step: usize| steps[step].definition.kind;
        let follows = |later: usize, earlier: usize| self.graph.before(later).contains(&earlier);
        let has_urls = kind(at) == StepType::Crawl
            || matches!(self.run.input.as_ref()?.kind, InputKind::OneUrl | InputKind::Urls);
        let later = Vec::from_iter((0..steps.len()).filter(|&step| follows(step, at)));
        let stores =
            Vec::from_iter(later.iter().copied().filter(|&it| kind(it) == StepType::Store));
        let has_own_results = |&step: &usize| {
            self.graph.job_type(step).is_some() && !stores.iter().any(|&store| follows(store, step))
        };
        let is_first = self.graph.needs(at).is_empty();
        if !is_first || !has_urls || stores.is_empty() || later.iter().any(has_own_results) {
            return None;
        }
        let collection = |&store: &usize| {
            let name = steps[store].definition.options.collection.as_deref();
            name.map(RecordKey::parse).transpose().ok()
        };
        let collections = stores.iter().map(collection).collect::<Option<_>>()?;
        Some(StoredPages { recipe: self.run.recipe.clone()?, collections })
    }
}
