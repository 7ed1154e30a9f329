//! A language model that replies as a test tells it to. A request names no tenant, so the tests take turns.

use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use anyhow::{Context, Result};
use axum::http::{StatusCode, Uri};
use serde_json::Value;
use tests::{Cluster, Options};

use crate::stage::Profile;

static SCRIPT: LazyLock<Mutex<Script>> = LazyLock::new(Mutex::default);
static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The next response of the server, and the requests of the current test.
#[derive(Default)]
pub(super) struct Script {
    pub(super) status: StatusCode,
    pub(super) response: String,
    pub(super) targets: Vec<String>,
    prompts: Vec<String>,
}

/// The model, reserved for one test. It says nothing until the test sets a response.
pub(crate) struct Server {
    script: &'static Mutex<Script>,
    _turn: tokio::sync::MutexGuard<'static, ()>,
}

impl Server {
    /// The model and the lasting node that asks it.
    pub(crate) async fn lasting() -> Result<(Self, Cluster)> {
        let cluster = Profile::LanguageModel.nodes().await?;
        Ok((Self::reserve().await, cluster))
    }

    pub(super) async fn reserve() -> Self {
        let server = Self { script: &SCRIPT, _turn: TURN.lock().await };
        *server.script() = Script::default();
        server
    }

    pub(super) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The last prompt since the previous call.
    pub(crate) fn last_prompt(&self) -> Result<String> {
        std::mem::take(&mut self.script().prompts).pop().context("the model was not asked")
    }
}

/// Listens until the current runtime ends. Returns the options of a node that asks the model.
pub(crate) async fn serve() -> Result<Options> {
    let complete = async |target: Uri, body: String| {
        let body: Value = serde_json::from_str(&body).expect("a request in JSON");
        let messages = body["messages"].as_array().expect("a list of messages").iter();
        let mut script = SCRIPT.lock().unwrap_or_else(PoisonError::into_inner);
        script.targets.push(target.to_string());
        script.prompts.push(messages.filter_map(|message| message["content"].as_str()).collect());
        (script.status, script.response.clone())
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let endpoint = format!("answers.endpoint=http://{}/d?api-version=1", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(complete)).into_future());
    Ok(Options::default().set(&endpoint))
}
