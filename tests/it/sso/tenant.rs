//! A tenant with an identity provider of its own, on nodes that the tests of single sign-on share.

use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tests::raw::Response;
use tests::{Cluster, Options};

use super::provider::{Grant, Granted, Provider};
use crate::stage::{Account, NODES, Shared, call, text, unlimited_account};

pub(super) const PUBLIC_URL: &str = "https://skep.example/skep";

pub(super) struct Tenant<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) account: Account,
    pub(super) provider: Arc<Provider>,
}

pub(super) async fn with_tenant(script: impl AsyncFnOnce(&Tenant<'_>) -> Result<()>) {
    static CLUSTER: Shared<Cluster> = Shared::new();
    let options = Options::default().patient().set("fetch.allow=127.0.0.1");
    let options = options.set(&format!("http.public_url={PUBLIC_URL}"));
    let with_provider = async |cluster: &Cluster| {
        let account = unlimited_account(cluster, &client::new_idempotency_key()).await?;
        let tenant = Tenant { cluster, account, provider: Provider::start().await? };
        tenant.put(&tenant.provider.settings()).await?.ok(200)?;
        script(&tenant).await
    };
    CLUSTER.run(async || Cluster::start(NODES, options).await, with_provider).await;
}

impl Tenant<'_> {
    pub(super) async fn put(&self, settings: &Value) -> Result<Response> {
        self.call("PUT", "/v1/identity-provider", Some(settings)).await
    }

    pub(super) async fn call(
        &self,
        method: &str,
        target: &str,
        body: Option<&Value>,
    ) -> Result<Response> {
        call(self.cluster, 0, &self.account.key, method, target, body).await
    }

    /// Begins a sign-in on node 0.
    pub(super) async fn begin(&self, grant: Grant) -> Result<Granted> {
        self.provider.grant(&self.cluster.url(0), &self.account.id, grant).await
    }

    /// Begins a sign-in on node 0, and finishes it on node 1.
    pub(super) async fn sign_in(&self, grant: Grant) -> Result<Response> {
        self.begin(grant).await?.finish(&self.cluster.url(1)).await
    }

    /// The access token of a new session.
    pub(super) async fn token(&self, claims: Value) -> Result<String> {
        text(&self.sign_in(Grant::of(claims)).await?.ok(200)?, "access_token")
    }

    /// The response of node 2 to `GET /v1/me`.
    pub(super) async fn me(&self, token: &str) -> Result<Response> {
        call(self.cluster, 2, token, "GET", "/v1/me", None).await
    }

    /// The user that a sign-in leads to.
    pub(super) async fn user(&self, claims: Value) -> Result<Value> {
        Ok(self.me(&self.token(claims).await?).await?.ok(200)?["user"].take())
    }
}

/// Fails unless a response is a 400 whose detail has a text.
pub(super) fn is_refused(response: &Response, reason: &str) -> Result<()> {
    let detail = text(&response.problem(400, "malformed")?, "detail")?;
    ensure!(detail.contains(reason), "{}", json!({"detail": detail, "expected": reason}));
    Ok(())
}
