//! The nodes that the tests of a tier share. Those of a profile start for the first test that asks, and last until the
//! tier has ended.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result, anyhow};
use serde_json::Value;
use tests::{Cluster, Options};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{NODES, same};
use crate::{front_door, language_model, models, payments, search};

/// The nodes may call every port of this address. They refuse `127.0.0.1`, as by default.
const ALLOWED: &str = "127.0.0.2";

/// The nodes of each profile. A failed start is kept, so that the other tests fail at once.
static LASTING: [Mutex<Option<Result<Lasting>>>; Profile::ALL.len()] =
    [const { Mutex::new(None) }; Profile::ALL.len()];

/// The settings and models of lasting nodes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Profile {
    /// Three nodes with 16 shards.
    Main,
    /// One node behind a proxy, with sign-up and the signed payment gateway. It has no model and no OCR.
    Public,
    /// One node that asks a language model. Tests get it through [`language_model::server::Server::lasting`].
    LanguageModel,
    /// One node with the encoder `encoder` and the classifier `mood`.
    Models,
}

struct Lasting {
    cluster: Arc<Cluster>,
    /// The models at the start. One more would change the results of all later tests.
    models: Value,
    /// It watches the processes, and outlives the runtime of each test.
    runtime: Runtime,
}

/// The nodes of [`Profile::Main`], with a new tenant for the calling test.
pub(crate) async fn shared_nodes() -> Result<Cluster> {
    Profile::Main.nodes().await
}

/// A listener that the nodes of every profile may call.
pub(crate) async fn listen() -> Result<TcpListener> {
    Ok(TcpListener::bind((ALLOWED, 0)).await?)
}

/// Ends the nodes. Fails if one has ended before, if a test has changed their models, or if their replicas differ.
pub(crate) fn end(keeps_logs: bool) -> Result<()> {
    let mut verdict = Ok(());
    for profile in Profile::ALL {
        let Some(Ok(lasting)) = profile.lock().take() else { continue };
        let ended = lasting.end(keeps_logs).with_context(|| format!("profile {profile:?}"));
        verdict = verdict.and(ended);
    }
    verdict
}

impl Profile {
    const ALL: [Self; 4] = [Self::Main, Self::Public, Self::LanguageModel, Self::Models];

    /// The nodes, with a new tenant for the calling test. The test may change only its own tenants, plans and keys.
    pub(crate) async fn nodes(self) -> Result<Cluster> {
        let find = move || match self.lock().get_or_insert_with(|| Lasting::start(self)) {
            Ok(lasting) => Ok(Arc::clone(&lasting.cluster)),
            Err(error) => Err(anyhow!("the shared nodes did not start: {error:#}")),
        };
        tokio::task::spawn_blocking(find).await??.share().await
    }

    async fn start(self) -> Result<Cluster> {
        let (count, options) = match self {
            Self::Main => {
                (NODES, Options::default().set("cluster.shards=16").set("fetch.max_mib=1"))
            }
            Self::Public => {
                let options = front_door::settings(payments::gateway());
                (1, options.set("auth.signup=true").set("ocr.program=no-such-program"))
            }
            Self::LanguageModel => (1, language_model::server::serve().await?),
            Self::Models => (1, Options::default()),
        };
        let options = options.set(&format!("fetch.allow={ALLOWED}")).patient();
        let cluster = Cluster::start(count, options).await?;
        if matches!(self, Self::Models) {
            search::serve(&cluster, "encoder", models::bundle("vector.tar")?).await?;
            search::serve(&cluster, "mood", models::bundle("small.tar")?).await?;
        }
        Ok(cluster)
    }

    fn lock(self) -> MutexGuard<'static, Option<Result<Lasting>>> {
        LASTING[self as usize].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Lasting {
    fn start(profile: Profile) -> Result<Self> {
        let runtime = Runtime::new()?;
        let cluster = runtime.block_on(profile.start())?;
        let models = runtime.block_on(models_of(&cluster))?;
        Ok(Self { cluster: Arc::new(cluster), models, runtime })
    }

    fn end(self, keeps_logs: bool) -> Result<()> {
        let Self { cluster, models, runtime } = self;
        let checked = runtime.block_on(async {
            cluster.check_alive()?;
            same("models", models_of(&cluster).await?, models)?;
            cluster.digests().await
        });
        if let Some(mut cluster) =
            Arc::into_inner(cluster).filter(|_| keeps_logs || checked.is_err())
        {
            cluster.keep_logs();
        }
        checked.map(drop)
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
