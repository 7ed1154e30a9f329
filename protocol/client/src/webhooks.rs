//! Client calls for webhooks and their deliveries.

use std::collections::BTreeMap;

pub use api::webhooks::{DeletedWebhook, Webhook, WebhookDelivery};
use serde::Serialize;

use crate::{Answer, Call, Client, ClientError, List, new_idempotency_key};

const WEBHOOKS: &str = "/v1/webhooks";

/// The body of `POST /v1/webhooks`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewWebhook {
    pub url: String,
    pub events: Vec<String>,
    /// Random if absent.
    pub secret: Option<String>,
}

/// The body of `POST /v1/webhooks/{id}/rotate`.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Rotation {
    /// Seconds for which the old secret signs too; a day if absent.
    pub overlap_s: Option<u64>,
    /// Random if absent.
    pub secret: Option<String>,
}

impl Client {
    pub async fn create_webhook(&self, new: &NewWebhook) -> Result<Answer<Webhook>, ClientError> {
        self.json(Call::post(WEBHOOKS).json(new)?.idempotency_key(new_idempotency_key())).await
    }

    /// A page of the webhooks, oldest first.
    pub async fn webhooks(
        &self,
        cursor: Option<&str>,
    ) -> Result<Answer<List<Webhook>>, ClientError> {
        self.json(Call::get(WEBHOOKS).query("cursor", cursor)).await
    }

    pub async fn webhook(&self, id: u32) -> Result<Answer<Webhook>, ClientError> {
        self.json(Call::get(WEBHOOKS).segment(id.to_string())).await
    }

    /// A page of its deliveries, oldest first.
    pub async fn webhook_deliveries(
        &self,
        id: u32,
        cursor: Option<&str>,
    ) -> Result<Answer<List<WebhookDelivery>>, ClientError> {
        self.json(
            Call::get(WEBHOOKS)
                .segment(id.to_string())
                .segment("deliveries")
                .query("cursor", cursor),
        )
        .await
    }

    pub async fn pause_webhook(&self, id: u32) -> Result<Answer<Webhook>, ClientError> {
        self.json(
            Call::post(WEBHOOKS)
                .segment(id.to_string())
                .segment("pause")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }

    pub async fn resume_webhook(&self, id: u32) -> Result<Answer<Webhook>, ClientError> {
        self.json(
            Call::post(WEBHOOKS)
                .segment(id.to_string())
                .segment("resume")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }

    /// Replaces its secret. The answer has the new one.
    pub async fn rotate_webhook(
        &self,
        id: u32,
        rotation: &Rotation,
    ) -> Result<Answer<Webhook>, ClientError> {
        let call = Call::post(WEBHOOKS).segment(id.to_string()).segment("rotate");
        self.json(call.json(rotation)?.idempotency_key(new_idempotency_key())).await
    }

    /// Replaces all of its secret headers.
    pub async fn put_webhook_headers(
        &self,
        id: u32,
        headers: &BTreeMap<String, String>,
    ) -> Result<Answer<Webhook>, ClientError> {
        let call = Call::put(WEBHOOKS).segment(id.to_string()).segment("headers");
        let body = serde_json::json!({"headers": headers});
        self.json(call.json(&body)?.idempotency_key(new_idempotency_key())).await
    }

    pub async fn delete_webhook(&self, id: u32) -> Result<Answer<DeletedWebhook>, ClientError> {
        self.json(
            Call::delete(WEBHOOKS).segment(id.to_string()).idempotency_key(new_idempotency_key()),
        )
        .await
    }

    /// Sends a delivery again, or tries a pending one now.
    pub async fn retry_delivery(&self, id: &str) -> Result<Answer<WebhookDelivery>, ClientError> {
        self.json(
            Call::post("/v1/webhooks/deliveries")
                .segment(id)
                .segment("retry")
                .idempotency_key(new_idempotency_key()),
        )
        .await
    }
}
