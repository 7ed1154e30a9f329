//! Deletes the documents of pages that are gone. Invariant: it deletes only documents that this pipeline has stored from
//! an earlier reading, and takes a page without links to it for gone only after a reading of the whole site.

use std::collections::{BTreeMap, HashSet};

use base::grant::Grant;
use jobs::runs::{Guard, Run};
use protocol::Time;
use protocol::audit::RequestInfo;
use protocol::documents::{Change, ExternalId, Lineage};
use protocol::id::DocumentId;
use protocol::records::{RecordKey, Transaction};
use web::error::{Code, Problem, internal};

use super::turns::read_at;
use super::{Driver, FAILED, NOT_REACHED};
use crate::flow::{self, Cause};

const DELETED_PERCENT_MAX: u32 = 25;
/// So many deletions pass the guard of a small site, unless the step sets its own share.
const FEW: usize = 5;

/// The knowledge of a run about the pages of its site.
#[derive(Default)]
struct Survey {
    present: HashSet<String>,
    gone: HashSet<String>,
    /// Pages without usable content. One that had some may have had links too.
    unusable: HashSet<String>,
    has_gaps: bool,
}

impl Driver {
    /// Prunes for a store. `passed` has the ids that have reached it.
    pub(super) async fn prune(
        &mut self,
        at: usize,
        collection: Option<&RecordKey>,
        passed: HashSet<String>,
    ) -> Result<(), Problem> {
        let Some(read_at) = read_at(&self.run) else { return Ok(()) };
        if Some(read_at) < self.superseded_before().await? {
            return Ok(());
        }
        let mut survey = self.survey(at, passed).await?;
        let unlinked = self.unlinked(&survey).await?;
        survey.gone.extend(unlinked);
        let mut doomed = BTreeMap::new();
        for id in survey.gone.difference(&survey.present) {
            doomed.extend(
                self.own_document(collection, id, read_at)
                    .await?
                    .map(|document| (id.clone(), document)),
            );
        }
        let kept = survey.present.len().saturating_sub(self.run.written.created as usize);
        self.guard(at, &doomed, kept).await?;
        for id in doomed.into_values() {
            if !self.is_running() {
                break;
            }
            let audited = RequestInfo::of_system(format!("/v1/runs/{}", self.run.id));
            let change = Change::Delete { id, if_version: None };
            match documents::change_as_system(
                &self.app,
                Grant::of_erasure(self.tenant),
                &change,
                audited,
            )
            .await
            {
                Err(problem) if problem.code() == Code::NotFound => continue,
                outcome => outcome?,
            }
            // This commit fails if the run was cancelled meanwhile.
            let mut run = self.with_step(at, self.begun(at));
            run.written.deleted += 1;
            self.commit(&run, Transaction::default()).await?;
        }
        Ok(())
    }

    async fn survey(&self, at: usize, present: HashSet<String>) -> Result<Survey, Problem> {
        // The pages of another reader may not have reached this store.
        let has_gaps = self.run.readers().count()
            > self.graph.before(at).iter().filter(|&&it| self.graph.needs(it).is_empty()).count();
        let mut survey = Survey { present, has_gaps, ..Survey::default() };
        for step in &self.run.steps {
            survey.has_gaps |= step.definition.options.max_depth == Some(0);
            if let Some(blob) = step.unchanged {
                survey.present.extend(flow::parsed::<String>(&self.app, self.tenant, blob).await?);
            }
            let is_reader = self.run.readers().any(|it| it.definition.name == step.definition.name);
            for rejected in flow::rejected(&self.app, self.tenant, step).await? {
                match (is_reader && rejected.status == FAILED).then(|| Cause::of(&rejected.reason))
                {
                    Some(Cause::Gone) => _ = survey.gone.insert(rejected.id),
                    Some(Cause::Unusable) => _ = survey.unusable.insert(rejected.id),
                    Some(Cause::Outage) => survey.has_gaps = true,
                    None if rejected.status == NOT_REACHED => survey.has_gaps = true,
                    None => _ = survey.present.insert(rejected.id),
                }
            }
        }
        Ok(survey)
    }

    /// The stored pages of the site that the run has not met, if it has met all that exist.
    async fn unlinked(&self, survey: &Survey) -> Result<Vec<String>, Problem> {
        let Some(site) = self.run.site.clone().filter(|_| !survey.has_gaps) else {
            return Ok(Vec::new());
        };
        let mut unlinked = Vec::new();
        let mut pages = self.app.pages::<Lineage>(self.tenant, Some(Lineage::of_site(site)));
        while let Some(page) = pages.next().await? {
            for (_, record) in page {
                let id = record.value::<Lineage>().map_err(internal)?.trail.source;
                if survey.unusable.contains(&id) {
                    return Ok(Vec::new());
                }
                if !survey.present.contains(&id) {
                    unlinked.push(id);
                }
            }
        }
        Ok(unlinked)
    }

    async fn own_document(
        &self,
        collection: Option<&RecordKey>,
        id: &str,
        before: Time,
    ) -> Result<Option<DocumentId>, Problem> {
        let Some((external, _)) = self
            .app
            .find::<ExternalId>(self.tenant, ExternalId::record(collection, id).key)
            .await?
        else {
            return Ok(None);
        };
        let found =
            self.app.find::<Lineage>(self.tenant, Lineage::record(external.document).key).await?;
        let own = found.filter(|(it, _)| {
            it.trail.pipeline == self.run.pipeline && it.trail.read_at < Some(before)
        });
        Ok(own.map(|_| external.document))
    }

    async fn guard(
        &mut self,
        at: usize,
        doomed: &BTreeMap<String, DocumentId>,
        kept: usize,
    ) -> Result<(), Problem> {
        let chosen = self.run.steps[at].definition.options.max_deleted_percent;
        let percent = chosen.unwrap_or(DELETED_PERCENT_MAX) as usize;
        let count = doomed.len();
        let total = count + kept;
        if self.run.guard == Guard::Lifted
            || count * 100 <= percent * total
            || chosen.is_none() && count <= FEW
        {
            return Ok(());
        }
        self.commit(&Run { guard: Guard::Tripped, ..self.run.clone() }, Transaction::default())
            .await?;
        let first = doomed.keys().next().map_or("", String::as_str);
        Err(Problem::new(Code::Conflict).detail(format!("{count} of {total} documents are gone, which is more than {percent} %; retry with force to delete them. The first is {first}")))
    }
}
