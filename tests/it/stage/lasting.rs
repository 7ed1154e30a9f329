//! The three nodes that the tests of a tier share. They start for the first test that asks, and last until the tier
//! has ended.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Result, anyhow};
use serde_json::Value;
use tests::{Cluster, Options};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{NODES, same};

/// The nodes may call every port of this address. They refuse `127.0.0.1`, as by default.
const ALLOWED: &str = "127.0.0.2";

/// A failed start is kept, so that the other tests fail at once.
static LASTING: Mutex<Option<Result<Lasting>>> = Mutex::new(None);

struct Lasting {
    cluster: Arc<Cluster>,
    /// The models at the start. One more would change the results of all later tests.
    models: Value,
    /// It watches the processes, and outlives the runtime of each test.
    runtime: Runtime,
}

/// The shared nodes, with a new tenant for the calling test. The test may change only its own tenants, plans and keys.
pub(crate) async fn shared_nodes() -> Result<Cluster> {
    let started = tokio::task::spawn_blocking(|| match lock().get_or_insert_with(Lasting::start) {
        Ok(lasting) => Ok(Arc::clone(&lasting.cluster)),
        Err(error) => Err(anyhow!("the shared nodes did not start: {error:#}")),
    });
    started.await??.share().await
}

/// A listener that the shared nodes may call.
pub(crate) async fn listen() -> Result<TcpListener> {
    Ok(TcpListener::bind((ALLOWED, 0)).await?)
}

/// Ends the nodes. Fails if one has ended before, if a test has changed their models, or if their replicas differ.
pub(crate) fn end(keeps_logs: bool) -> Result<()> {
    let Some(Ok(Lasting { cluster, models, runtime })) = lock().take() else { return Ok(()) };
    let checked = runtime.block_on(async {
        cluster.check_alive()?;
        same("models", models_of(&cluster).await?, models)?;
        cluster.digests().await
    });
    if let Some(mut cluster) = Arc::into_inner(cluster).filter(|_| keeps_logs || checked.is_err()) {
        cluster.keep_logs();
    }
    checked.map(drop)
}

impl Lasting {
    fn start() -> Result<Self> {
        let options =
            Options::default().set(&format!("fetch.allow={ALLOWED}")).set("fetch.max_mib=1");
        let runtime = Runtime::new()?;
        let cluster = runtime.block_on(Cluster::start(NODES, options))?;
        let models = runtime.block_on(models_of(&cluster))?;
        Ok(Self { cluster: Arc::new(cluster), models, runtime })
    }
}

/// The names of the models that have a version.
async fn models_of(cluster: &Cluster) -> Result<Value> {
    let models = cluster.admins()?.models().await?.body.data;
    Ok(models
        .into_iter()
        .filter(|model| !model.versions.is_empty())
        .map(|model| model.name)
        .collect())
}

fn lock() -> MutexGuard<'static, Option<Result<Lasting>>> {
    LASTING.lock().unwrap_or_else(PoisonError::into_inner)
}
