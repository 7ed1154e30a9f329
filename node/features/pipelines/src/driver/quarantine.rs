//! Holds back the documents in which a scan has found an attack, unless a person has released their text.

use actors::task_lines::Document;
use api::pipelines::{RejectedDocument, StepType};
use api::scan::Verdict;
use jobs::runs::{Pipeline, Step};
use protocol::Digest;
use web::error::Problem;

use super::{Driver, QUARANTINED, rejection, shortened};
use crate::releases::release_of;

const PASSAGES_MAX: usize = 3;

/// The present releases of the pipeline of a run.
pub(super) struct Releases {
    all: Vec<String>,
    anonymizes: bool,
}

impl Driver {
    pub(super) async fn releases(&self) -> Result<Releases, Problem> {
        let found = self.app.find::<Pipeline>(self.tenant, self.run.pipeline.clone()).await?;
        Ok(Releases {
            all: found.map(|(pipeline, _)| pipeline.releases).unwrap_or_default(),
            anonymizes: self
                .run
                .steps
                .iter()
                .any(|step| step.definition.kind == StepType::Anonymize),
        })
    }
}

impl Releases {
    pub(super) fn quarantine(
        &self,
        step: &Step,
        document: Document,
        attack: &Verdict,
    ) -> Option<RejectedDocument> {
        let sha256 = Digest::of(&document.content).to_string();
        if self.all.contains(&release_of(&sha256)) {
            return None;
        }
        // The passages outlive the input, so they must not keep what a client has sent to be anonymized.
        let is_fetched = document.carried.as_ref().is_some_and(|it| it.read_at.is_some());
        let spans = attack
            .spans
            .iter()
            .filter(|span| (is_fetched || !self.anonymizes) && !span.reason.starts_with("pii"));
        let mut shown_end = 0;
        let spans = spans.filter(|span| {
            let is_new = span.end > shown_end;
            shown_end = shown_end.max(span.end);
            is_new
        });
        let passages =
            spans.take(PASSAGES_MAX).map(|span| shortened(&span.text.replace('\n', " "))).collect();
        Some(RejectedDocument {
            passages,
            sha256: Some(sha256),
            ..rejection(step, document, QUARANTINED, &attack.reasons.join(", "))
        })
    }
}
