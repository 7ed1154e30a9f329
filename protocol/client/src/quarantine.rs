//! Client calls to review the documents that a job has quarantined.

pub use api::quarantine::{QuarantinedDocument, ReviewSummary, ReviewThreshold};
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const JOBS: &str = "/v1/jobs";

/// The decision about a quarantined document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// It is harmless.
    Release,
    /// It is dangerous.
    Confirm,
}

impl Client {
    /// A page of the quarantined documents of a job. `review` is `pending`, `released` or `confirmed`.
    pub async fn quarantined(
        &self,
        job: &str,
        review: Option<&str>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<QuarantinedDocument>>, ClientError> {
        let call = Call::get(JOBS).segment(job).segment("quarantine").query("limit", Some(1_000));
        self.json(call.query("review", review).query("cursor", cursor)).await
    }

    pub async fn review_summary(&self, job: &str) -> Result<Answer<ReviewSummary>, ClientError> {
        self.json(Call::get(JOBS).segment(job).segment("quarantine").segment("summary")).await
    }

    /// Records a decision, which replaces an earlier one.
    pub async fn review(
        &self,
        job: &str,
        document: &str,
        decision: Decision,
        note: Option<&str>,
    ) -> Result<Answer<QuarantinedDocument>, ClientError> {
        let verb = if decision == Decision::Release { "release" } else { "confirm" };
        let call =
            Call::post(JOBS).segment(job).segment("documents").segment(document).segment(verb);
        self.json(call.json(&json!({"note": note}))?.idempotency_key(new_idempotency_key())).await
    }
}
