//! Helpers for the tests: clusters of three nodes, and tenants on it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tests::raw::{Request, Response};
use tests::{Cluster, Options, Probe, until};
use tokio::sync::Mutex;

pub(crate) mod inbox;
pub(crate) mod lasting;

pub(crate) use lasting::{Profile, listen, shared_nodes};
pub(crate) use skip::skipped;

pub(crate) const NODES: usize = 3;

/// Runs a test on three nodes of its own.
pub(crate) async fn on_three_nodes(
    options: Options,
    script: impl AsyncFnOnce(&mut Cluster) -> Result<()>,
) {
    on_nodes(NODES, options, script).await;
}

/// Runs a test on nodes of its own. A failure panics while the cluster exists, so that its logs are kept.
pub(crate) async fn on_nodes(
    count: usize,
    options: Options,
    script: impl AsyncFnOnce(&mut Cluster) -> Result<()>,
) {
    let played = match Cluster::start(count, options).await {
        Ok(mut cluster) => script(&mut cluster).await.map_err(|error| (error, Some(cluster))),
        Err(error) => Err((error, None)),
    };
    if let Err((error, _cluster)) = played {
        panic!("{error:#}");
    }
}

/// Runs a test on the [`shared_nodes`].
pub(crate) async fn on_shared_nodes(script: impl AsyncFnOnce(&Cluster) -> Result<()>) {
    on_profile(Profile::Main, script).await;
}

/// Runs a test on the lasting nodes of a profile.
pub(crate) async fn on_profile(profile: Profile, script: impl AsyncFnOnce(&Cluster) -> Result<()>) {
    let played = match profile.nodes().await {
        Ok(cluster) => script(&cluster).await,
        Err(error) => Err(error),
    };
    if let Err(error) = played {
        panic!("{error:#}");
    }
}

/// A fixture for the tests of one module, whose settings contradict those of every [`Profile`]. It ends when no
/// test uses it; the tests of a module run together.
pub(crate) struct Shared<T>(Mutex<Weak<T>>);

impl<T> Shared<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::const_new(Weak::new()))
    }

    /// Runs a test on the fixture, which `start` makes unless another test is using it.
    pub(crate) async fn run(
        &self,
        start: impl AsyncFnOnce() -> Result<T>,
        script: impl AsyncFnOnce(&T) -> Result<()>,
    ) {
        let mut shared = self.0.lock().await;
        let fixture = match shared.upgrade() {
            Some(fixture) => fixture,
            None => Arc::new(Box::pin(start()).await.expect("a fixture")),
        };
        *shared = Arc::downgrade(&fixture);
        drop(shared);
        if let Err(error) = script(&fixture).await {
            panic!("{error:#}");
        }
    }
}

/// Settings with which each node scores one document at a time, in 20 ms.
pub(crate) fn slow_slot() -> Options {
    Options::default().set("inference.slots=1").set("inference.delay_ms=20")
}

/// A tenant with its first API key, which has every scope.
#[derive(Debug, Clone)]
pub(crate) struct Account {
    pub(crate) id: String,
    pub(crate) key: String,
}

/// Creates a tenant through node 0. `more` has additional fields of the request.
pub(crate) async fn account(cluster: &Cluster, name: &str, more: Value) -> Result<Account> {
    let mut body = json!({"name": name, "plan": "enterprise"});
    let fields = body.as_object_mut().context("an object")?;
    fields.extend(more.as_object().cloned().unwrap_or_default());
    let made = operator(cluster, 0, "POST", "/v1/tenants", Some(&body)).await?.ok(201)?;
    Ok(Account { id: text(&made, "id")?, key: text(&made, "api_key")? })
}

/// Creates a tenant without limits through node 0.
pub(crate) async fn unlimited_account(cluster: &Cluster, name: &str) -> Result<Account> {
    account(cluster, name, json!({"overrides": client::tenants::unlimited()})).await
}

/// Sends an operator's request to node `i`.
pub(crate) async fn operator(
    cluster: &Cluster,
    i: usize,
    method: &str,
    target: &str,
    body: Option<&Value>,
) -> Result<Response> {
    call(cluster, i, cluster.admin_key()?, method, target, body).await
}

/// Sends a request to node `i` with an API key.
pub(crate) async fn call(
    cluster: &Cluster,
    i: usize,
    key: &str,
    method: &str,
    target: &str,
    body: Option<&Value>,
) -> Result<Response> {
    let mut request = Request::new(method, target).bearer(key);
    if let Some(body) = body {
        request = request.json(body.to_string());
    }
    request.send(&cluster.url(i)).await
}

/// Kills the owner of the shard of a client's tenant, and starts it again.
pub(crate) async fn restart_owner(cluster: &mut Cluster, client: &client::Client) -> Result<()> {
    let owner = client.usage().await?.meta.owner;
    let dead = owner.and_then(|id| cluster.index_of(&id)).context("no owner")?;
    cluster.kill(dead).await?;
    cluster.restart(dead).await
}

/// The value of a member that must be a string.
pub(crate) fn text(value: &Value, name: &str) -> Result<String> {
    let text = value[name].as_str().with_context(|| format!("no text {name} in {value}"))?;
    Ok(text.to_owned())
}

/// Fails with both values unless they are equal.
pub(crate) fn same<T: PartialEq + std::fmt::Debug>(what: &str, got: T, wanted: T) -> Result<()> {
    ensure!(got == wanted, "{what}: {got:?}, expected {wanted:?}");
    Ok(())
}

/// Repeats a check until it succeeds. After the time limit it fails with the last error.
pub(crate) async fn eventually<T>(
    what: &str,
    within: Duration,
    check: impl AsyncFn() -> Result<T>,
) -> Result<T> {
    let began = std::time::Instant::now();
    let probe = async || {
        // Frequent checks during a long wait would take a core from the other tests.
        tokio::time::sleep((began.elapsed() / 20).min(Duration::from_millis(500))).await;
        Ok(check().await.map_or_else(|error| Probe::NotYet(format!("{error:#}")), Probe::Done))
    };
    Ok(until(what, within, probe).await?)
}
