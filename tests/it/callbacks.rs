//! Callbacks and webhooks get their events at least once, in order and signed, through kills of owners and failures
//! of the receiver. Every URL names a listener of the test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::http::{HeaderMap, StatusCode, Uri};
use client::{Call, Client, new_idempotency_key};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tests::Options;
use tests::raw::Request;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::python_client::{install, succeeded};
use crate::stage::{
    account, call, eventually, listen, on_shared_nodes, on_three_nodes, restart_owner, same,
    skipped, text,
};

mod headers;
mod manners;
mod watches;
mod webhooks;

const JOBS: usize = 1_000;
const DESTINATIONS: usize = 4;
const WITHIN: Duration = Duration::from_secs(120);
const VERIFY: &str = "
import json, sys
from standardwebhooks import Webhook
for secret, body, headers in json.load(open(sys.argv[1])):
    Webhook(secret).verify(body, headers)
";

/// A request that the receiver got.
#[derive(Clone)]
struct Attempt {
    path: String,
    headers: BTreeMap<String, String>,
    body: String,
    event: Value,
    is_accepted: bool,
}

/// An HTTP server of the test that records the deliveries that it gets.
pub(crate) struct Receiver {
    pub(crate) address: String,
    attempts: Arc<Mutex<Vec<Attempt>>>,
}

impl Receiver {
    /// Answers 500 to the requests for which `fails` holds.
    pub(crate) async fn start(
        fails: impl Fn(&str, &Value) -> bool + Clone + Send + Sync + 'static,
    ) -> Result<Self> {
        let listener = listen().await?;
        let receiver =
            Self { address: listener.local_addr()?.to_string(), attempts: Arc::default() };
        let attempts = Arc::clone(&receiver.attempts);
        let receive = move |uri: Uri, headers: HeaderMap, body: String| async move {
            let (path, event) =
                (uri.path().to_owned(), serde_json::from_str(&body).unwrap_or_default());
            let headers = headers.iter().filter_map(|(name, value)| {
                Some((name.to_string(), value.to_str().ok()?.to_owned()))
            });
            let (headers, is_accepted) = (headers.collect(), !fails(&path, &event));
            attempts.lock().expect("no panic").push(Attempt {
                path,
                headers,
                body,
                event,
                is_accepted,
            });
            if is_accepted { StatusCode::NO_CONTENT } else { StatusCode::INTERNAL_SERVER_ERROR }
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(receive)).into_future());
        Ok(receiver)
    }

    pub(crate) fn options(&self) -> Options {
        Options::default().set(&format!("fetch.allow={}", self.address))
    }

    fn attempts(&self) -> MutexGuard<'_, Vec<Attempt>> {
        self.attempts.lock().expect("no panic")
    }

    /// The bodies of the accepted deliveries.
    pub(crate) fn events(&self) -> Vec<Value> {
        self.attempts().iter().filter(|it| it.is_accepted).map(|it| it.event.clone()).collect()
    }

    /// Waits for this many different messages, and returns the first accepted attempt of each.
    async fn accepted(&self, count: usize) -> Result<Vec<Attempt>> {
        eventually("the callbacks", WITHIN, async || {
            let (attempts, mut ids) = (self.attempts(), BTreeSet::new());
            let first = attempts
                .iter()
                .filter(|one| one.is_accepted && ids.insert(&one.headers["webhook-id"]));
            let first: Vec<_> = first.collect();
            same("messages", first.len().min(count), count)?;
            Ok(first.into_iter().cloned().collect())
        })
        .await
    }
}

fn job(url: &str) -> Value {
    json!({"type": "scan", "documents": [{"id": "a", "content": "hello"}], "callback_url": url})
}

async fn submit(client: &Client, job: &Value) -> Result<Value> {
    let call = Call::post("/v1/jobs").json(job)?.idempotency_key(new_idempotency_key());
    Ok(client.json(call).await?.body)
}

#[tier::programs]
async fn a_thousand_callbacks_and_webhook_events_survive_three_owners_and_a_minute_of_errors()
-> Result<()> {
    let recovers_at = Arc::new(std::sync::OnceLock::new());
    let receiver = Receiver::start(move |path, _| {
        ["/0", "/webhook"].contains(&path)
            && Instant::now()
                < *recovers_at.get_or_init(|| Instant::now() + Duration::from_secs(60))
    })
    .await?;
    on_three_nodes(receiver.options().set("storage.checkpoint_interval_s=2"), async |cluster| {
        let home =
            account(cluster, "home", json!({"overrides": client::tenants::unlimited()})).await?;
        let client = cluster.clients_of(&home.key)?;
        let webhook = webhooks::create(&client, &receiver, "webhook", "job.completed").await?;
        let submissions = stream::iter(0..JOBS).map(async |number| {
            let url = format!("http://{}/{}", receiver.address, number % DESTINATIONS);
            let submitted = submit(&client, &job(&url)).await?;
            anyhow::Ok((text(&submitted, "id")?, text(&submitted, "callback_secret")?))
        });
        let kills = async {
            for delivered in [JOBS / 10, JOBS / 3, JOBS * 3 / 2] {
                receiver.accepted(delivered).await?;
                restart_owner(cluster, &client).await?;
            }
            anyhow::Ok(())
        };
        let (secrets, ()): (BTreeMap<_, _>, _) =
            tokio::try_join!(submissions.buffered(4).try_collect(), kills)?;
        receiver.accepted(2 * JOBS).await?;
        let attempts = receiver.attempts().clone();
        let (events, callbacks): (Vec<_>, Vec<_>) =
            attempts.iter().cloned().partition(|one| one.path == "/webhook");
        for attempts in [&events, &callbacks] {
            are_in_order_with_stable_ids(attempts)?;
            let failed = attempts.iter().filter(|attempt| !attempt.is_accepted).count();
            ensure!((3..20).contains(&failed), "{failed} attempts in a minute");
        }
        webhooks::are_listed(&client, webhook.id, &events).await?;
        cluster.digests().await?;
        same("left", client.outbox("pending", None).await?.body.data, Vec::new())?;
        verify(&attempts, |one| match one.path.as_str() {
            "/webhook" => webhook.secret.clone(),
            _ => secrets.get(one.event["data"]["id"].as_str()?).cloned(),
        })
        .await
    })
    .await;
    Ok(())
}

fn are_in_order_with_stable_ids(attempts: &[Attempt]) -> Result<()> {
    let (mut ids, mut last) = (BTreeMap::new(), BTreeMap::new());
    for Attempt { path, headers, event, .. } in attempts {
        let (id, ended) = (&headers["webhook-id"], text(&event["data"], "updated_at")?);
        same("the event", event["type"].as_str(), Some("job.completed"))?;
        match ids.insert(text(&event["data"], "id")?, id) {
            Some(earlier) => same("the id of a repeated message", id, earlier)?,
            None => {
                ensure!(last.insert(path, ended.clone()) <= Some(ended), "{id} is out of order")
            }
        }
    }
    same("jobs", ids.len(), JOBS)
}

/// Checks every signature with the published library.
async fn verify(attempts: &[Attempt], secret: impl Fn(&Attempt) -> Option<String>) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let python = match install(directory.path(), "standardwebhooks==1.0.*").await {
        Ok(python) => python,
        Err(reason) => {
            skipped("standardwebhooks", &format!("{reason:#}"));
            return Ok(());
        }
    };
    let row = |one: &Attempt| Ok(json!([secret(one).context("no secret")?, one.body, one.headers]));
    let file = directory.path().join("attempts.json");
    std::fs::write(&file, attempts.iter().map(row).collect::<Result<Value>>()?.to_string())?;
    let run = tokio::process::Command::new(python).args(["-c", VERIFY]).arg(file).output().await?;
    succeeded("standardwebhooks", run).map(drop)
}

#[tier::faults]
async fn a_dead_letter_lets_the_next_message_pass_and_an_operator_sends_it_again() -> Result<()> {
    let mended = Arc::new(std::sync::OnceLock::new());
    let is_mended = Arc::clone(&mended);
    let receiver = Receiver::start(move |_, event| {
        event["type"] == "job.cancelled" && is_mended.get().is_none()
    })
    .await?;
    let not_allowed = Receiver::start(|_, _| false).await?;
    on_three_nodes(receiver.options().patient().set("outbox.dead_after_s=2"), async |cluster| {
        let home = account(cluster, "home", json!({})).await?;
        let client = cluster.clients_of(&home.key)?;
        let refused = job(&format!("http://{}/", not_allowed.address));
        same(
            "another port",
            call(cluster, 0, &home.key, "POST", "/v1/jobs", Some(&refused)).await?.status,
            422,
        )?;

        let now = job(&format!("http://{}/hook?token=secret", receiver.address));
        let mut later = now.clone();
        later["run_at"] = json!((jiff::Timestamp::now() + Duration::from_secs(3600)).to_string());
        let cancel = format!("/v1/jobs/{}/cancel", text(&submit(&client, &later).await?, "id")?);
        call(cluster, 1, &home.key, "POST", &cancel, None).await?.ok(200)?;
        submit(&client, &now).await?;
        same(
            "the next one",
            &receiver.accepted(1).await?[0].event["type"],
            &json!("job.completed"),
        )?;
        same(
            "of another tenant",
            cluster.clients()?.outbox("dead", None).await?.body.data,
            Vec::new(),
        )?;

        let admin = cluster.admin_key()?;
        let as_operator = async |request: Request| {
            request
                .bearer(admin)
                .header("X-Tenant-Id", &home.id)
                .send(&cluster.url(2))
                .await?
                .ok(200)
        };
        let dead = &as_operator(Request::get("/v1/outbox?status=dead")).await?["data"][0];
        let wanted =
            json!(["the receiver answered 500", format!("http://{}/hook", receiver.address)]);
        same("the dead letter", json!([dead["error"], dead["url"]]), wanted)?;
        mended.get_or_init(|| ());
        let id = text(dead, "id")?;
        as_operator(Request::post(&format!("/v1/outbox/{id}/retry"))).await?;
        same("its id", &receiver.accepted(2).await?[1].headers["webhook-id"], &id)?;
        same("requests to the other port", not_allowed.attempts().len(), 0)
    })
    .await;
    Ok(())
}
