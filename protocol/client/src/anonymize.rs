//! The client call that replaces personal data and secrets in texts.

use std::time::Duration;

pub use api::anonymize::{
    AnonymizeAnswer, AnonymizeOptions, AnonymizedText, Mode, ReplacedEntity, Sensitivity,
};
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, new_idempotency_key};

/// Longer than a node works on a request, because the model for names is slow.
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Serialize)]
struct Body<'a> {
    texts: &'a [&'a str],
    #[serde(flatten)]
    options: &'a AnonymizeOptions,
}

impl Client {
    /// Anonymizes at most 1,000 texts. Equal values get equal labels in all of them.
    pub async fn anonymize(
        &self,
        texts: &[&str],
        options: &AnonymizeOptions,
    ) -> Result<Answer<AnonymizeAnswer>, ClientError> {
        let call = Call::post("/v1/anonymize").json(&Body { texts, options })?;
        let client = self.clone().with_timeout(TIMEOUT);
        client.json(call.idempotency_key(new_idempotency_key())).await
    }
}
