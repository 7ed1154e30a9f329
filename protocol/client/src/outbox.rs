//! Client calls for the outbox: a tenant's callbacks that have not been delivered.

pub use api::outbox::OutboxMessage;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const OUTBOX: &str = "/v1/outbox";

impl Client {
    /// A page of the messages with a status: `pending` or `dead`.
    pub async fn outbox(
        &self,
        status: &str,
        cursor: Option<&str>,
    ) -> Result<Answer<List<OutboxMessage>>, ClientError> {
        self.json(Call::get(OUTBOX).query("status", Some(status)).query("cursor", cursor)).await
    }

    /// Queues a dead letter again, or tries a pending message now.
    pub async fn retry_message(&self, id: &str) -> Result<Answer<OutboxMessage>, ClientError> {
        let call = Call::post(OUTBOX).segment(id).segment("retry");
        self.json(call.idempotency_key(new_idempotency_key())).await
    }
}
