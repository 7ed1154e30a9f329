//! The steps that wait for the vector index, which the owner builds in the background: `embed` after a `store`, and
//! `rebuild_index`.

use api::pipelines::{StepCounts, StepOptions, StepType};
use api::search::IndexStatus;
use documents::search::indexes;
use jobs::runs::Step;
use protocol::Name;
use protocol::documents::search::{Encoder, Generations};
use protocol::features::Feature;
use protocol::records::{Admission, Transaction};
use protocol::tenants::Tenant;
use web::error::{Code, Problem, internal};
use web::grants::Viewpoint;
use web::optimistic::replacing;

use super::{Driver, complete, fail};

/// The index is asked again after a tenth of the time that the step has taken, within these bounds.
const POLL_MS: std::ops::RangeInclusive<u64> = 500..=10_000;

impl Driver {
    /// Completes the step when the active index has the vectors of every document.
    pub(super) async fn await_vectors(&mut self, at: usize) -> Result<(), Problem> {
        let mut step = self.begun(at);
        let index = self.index(|index| index.status == "active").await?;
        let named = step.definition.options.model.as_ref();
        let model = index.as_ref().and_then(|index| index.model.as_ref()?.rsplit_once('@'));
        if named.is_some_and(|named| model.is_none_or(|(model, _)| model != named)) {
            let detail =
                "stored documents get the encoder of the index, and only rebuild_index changes it";
            return Err(Problem::new(Code::Conflict).detail(detail));
        }
        if index.is_none() {
            // With an encoder, the index appears by itself.
            self.encoder(&StepOptions::default(), None).await?;
        }
        let before = self.graph.before(at).into_iter().map(|earlier| &self.run.steps[earlier]);
        let total = before
            .filter(|it| it.definition.kind == StepType::Store)
            .map(|it| it.counts.done)
            .sum();
        let pending =
            index.as_ref().map_or(total, |index| index.pending.min(total as usize) as u32);
        step.counts = StepCounts { total, done: total - pending, ..StepCounts::default() };
        if pending == 0 {
            complete(&mut step);
        }
        self.poll_again(at, step, index).await
    }

    /// Starts a generation of the index, and ends the step when that serves or was rejected.
    pub(super) async fn rebuild_index(&mut self, at: usize) -> Result<(), Problem> {
        let mut step = self.begun(at);
        let Some(generation) = step.generation else {
            return self.start_generation(at, step).await;
        };
        let index = self.index(|index| index.generation == Some(generation)).await?;
        let Some(found) = &index else {
            return Err(Problem::new(Code::Conflict)
                .detail("the new index is gone, because its encoder was removed"));
        };
        let done = found.documents as u32;
        step.counts =
            StepCounts { total: done + found.pending as u32, done, ..StepCounts::default() };
        step.recall = found.recall;
        match found.status.as_str() {
            "rejected" => {
                step.error = Some(
                    "the recall of the new index is too low, so the old one still serves"
                        .to_owned(),
                );
                fail(&mut step, false);
            }
            "building" => {}
            // The first generation of a tenant serves before it has any vector.
            _ if generation == 1 && found.pending > 0 => {}
            _ => complete(&mut step),
        }
        self.poll_again(at, step, index).await
    }

    async fn start_generation(&mut self, at: usize, mut step: Step) -> Result<(), Problem> {
        let (_, tenant) = self.admit([Feature::Documents].into_iter().collect()).await?;
        let (model, encoder) = self.encoder(&step.definition.options, tenant.as_ref()).await?;
        let (now, read) =
            self.app.find::<Generations>(self.tenant, Generations::record().key).await?.unzip();
        let new = Generations::rebuild(now, model, encoder);
        step.generation = Some(new.next.as_ref().unwrap_or(&new.active).number);
        let admission = Admission::Request { billing: self.run.billing(), units: 0 };
        self.commit_step(at, step, Transaction { admission, ..replacing(&new, read.unwrap_or(0))? })
            .await
    }

    /// The encoder that some options name, or the default one.
    pub(super) async fn encoder(
        &self,
        options: &StepOptions,
        tenant: Option<&Tenant>,
    ) -> Result<(String, Encoder), Problem> {
        let name = options.model.as_deref().map(Name::parse).transpose().map_err(internal)?;
        indexes::encoder(&self.app, tenant, name).await
    }

    async fn index(
        &self,
        is_wanted: impl Fn(&IndexStatus) -> bool,
    ) -> Result<Option<IndexStatus>, Problem> {
        let all = indexes::status(&self.app, &Viewpoint::of_tenant(self.tenant)).await?;
        Ok(all.into_iter().find(|index| index.kind == "vector" && is_wanted(index)))
    }

    /// Commits a step. If it has not ended, it says why its index rests, and asks again soon.
    async fn poll_again(
        &mut self,
        at: usize,
        mut step: Step,
        index: Option<IndexStatus>,
    ) -> Result<(), Problem> {
        if step.status == api::pipelines::RunStatus::Running {
            let now = base::clock::now();
            let spent_ms = step.started_at.map_or(0, |started| now.ms_since(started));
            step.not_before = now.plus_ms((spent_ms / 10).clamp(*POLL_MS.start(), *POLL_MS.end()));
            step.error = index.and_then(|index| index.resting);
        }
        self.commit_step(at, step, Transaction::default()).await
    }
}
