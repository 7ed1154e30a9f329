//! Client calls for the feedback on answers.

pub use api::feedback::{Feedback, Rating};
use api::records::DeletedRecord;
use serde_json::json;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const ANSWERS: &str = "/v1/answers";

impl Client {
    /// Rates an answer, or replaces its rating and comment.
    pub async fn rate_answer(
        &self,
        answer_id: &str,
        rating: Rating,
        comment: Option<&str>,
    ) -> Result<Answer<Feedback>, ClientError> {
        let body = json!({"rating": rating, "comment": comment});
        let call = Call::post(ANSWERS).segment(answer_id).segment("feedback").json(&body)?;
        self.json(call.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the feedback, by the time of the answer.
    pub async fn feedback(
        &self,
        rating: Option<Rating>,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Feedback>>, ClientError> {
        let call = Call::get(ANSWERS).segment("feedback").query("rating", rating.map(Rating::name));
        self.json(call.query("cursor", cursor)).await
    }

    pub async fn delete_feedback(
        &self,
        answer_id: &str,
    ) -> Result<Answer<DeletedRecord>, ClientError> {
        let call = Call::delete(ANSWERS).segment(answer_id).segment("feedback");
        self.json(call.idempotency_key(new_idempotency_key())).await
    }
}
