//! The cost of people: requests with an access token beside those with an API key, and the latency of other requests
//! while many users sign in.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::load::{Connection, closed_loop, request};
use crate::sample::{HEAD, Medians, Sample, Seen};
use crate::skep::{Limits, Skep};
use crate::table::{Table, line, preamble};

const PASSWORD: &str = "a password for a benchmark";
const CONNECTIONS: usize = 8;
/// Pause between two requests of the bystander. Without it, the bystander would leave no CPU time for the hashes.
const PACE: Duration = Duration::from_millis(2);
/// The requests that are compared: their line and their body.
const REQUESTS: [(&str, Option<&str>); 3] = [
    ("POST /v1/limits/check", Some("{}")),
    ("GET /v1/me", None),
    ("POST /v1/search", Some(r#"{"query":"deposit"}"#)),
];

/// Options of this benchmark.
#[derive(Debug, Args)]
pub(crate) struct Plan {
    /// Seconds per cell
    #[arg(long, default_value_t = 2.0)]
    secs: f64,
    /// Users that sign in at once
    #[arg(long, default_value_t = 200)]
    users: usize,
    /// Rounds, contestants in turn; medians are reported
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

/// A cluster with a tenant that has users.
struct Bench<'a> {
    plan: &'a Plan,
    skep: &'a Skep,
    key: String,
}

pub(crate) async fn run(plan: &Plan) -> Result<()> {
    preamble("sessions: tokens beside keys, and requests beside sign-ins, at node 1 of three");
    let skep = Skep::start().await?;
    let bench = Bench { plan, skep: &skep, key: skep.tenant("people", Limits::Vast).await?.key };
    let document = json!({"text": "The deposit is due on 1 March."});
    bench.post("/v1/documents", Some(&bench.key), &document).await?;
    for user in 0..plan.users {
        let body = json!({"email": email(user), "role": "editor", "password": PASSWORD});
        bench.post("/v1/users", Some(&bench.key), &body).await?;
    }
    bench.compare_credentials().await?;
    bench.compare_latencies().await?;
    skep.stop().await
}

impl Bench<'_> {
    async fn compare_credentials(&self) -> Result<()> {
        let session = self.sign_in(0).await?;
        let token = session["access_token"].as_str().context("no access token")?;
        let mut table = Table::new(&[&["request", "credential"], HEAD.as_slice()].concat());
        let mut ratios = Vec::new();
        for (name, body) in REQUESTS {
            let mut of_key = Vec::new();
            let mut of_token = Vec::new();
            for _ in 0..self.plan.rounds {
                of_key.push(self.load(name, body, &self.key).await?);
                of_token.push(self.load(name, body, token).await?);
            }
            let of_key = Medians::of(&of_key);
            let of_token = Medians::of(&of_token);
            for (credential, medians) in [("key", of_key), ("token", of_token)] {
                table.row(
                    [&[name.to_owned(), credential.to_owned()], &medians.cells()[..]].concat(),
                );
            }
            ratios.push(format!("{name}: a token has {} of a key", of_token.ratio(&of_key)));
        }
        table.print();
        ratios.iter().for_each(|ratio| line(ratio));
        Ok(())
    }

    async fn load(&self, name: &str, body: Option<&str>, credential: &str) -> Result<Sample> {
        let address = self.skep.address(0);
        let requests = vec![request(name, &address, Some(credential), body); CONNECTIONS];
        let time = Duration::from_secs_f64(self.plan.secs);
        closed_loop(&address, requests, time, &self.skep.pids()).await
    }

    async fn compare_latencies(&self) -> Result<()> {
        let mut beside = Vec::new();
        let mut alone = Vec::new();
        for _ in 0..self.plan.rounds {
            let sign_ins = try_join_all((0..self.plan.users).map(|user| self.sign_in(user)));
            let sample = self.watch(async { sign_ins.await.map(drop) }).await?;
            line(&format!("{} sign-ins at once took {:.1} s", self.plan.users, sample.seconds));
            let as_long = async {
                sleep(Duration::from_secs_f64(sample.seconds)).await;
                Ok(())
            };
            alone.push(self.watch(as_long).await?);
            beside.push(sample);
        }
        let alone = Medians::of(&alone);
        let beside = Medians::of(&beside);
        line(&format!(
            "GET /v1/me alone: p50 {:.2} ms, p99 {:.2} ms; beside the sign-ins: p50 {:.2} ms, p99 {:.2} ms, {:.2}x",
            alone.p50_ms,
            alone.p99_ms,
            beside.p50_ms,
            beside.p99_ms,
            beside.p99_ms / alone.p99_ms
        ));
        Ok(())
    }

    /// Measures the requests of a bystander, in a task of its own, for as long as `work` takes.
    async fn watch(&self, work: impl Future<Output = Result<()>>) -> Result<Sample> {
        let address = self.skep.address(0);
        let asked = request("GET /v1/me", &address, Some(&self.key), None);
        let mut connection = Connection::open(&address).await?;
        let (running, watched) = tokio::sync::oneshot::channel::<()>();
        let bystander = tokio::spawn(async move {
            let began = Instant::now();
            let mut seen = Seen::default();
            while watched.is_empty() {
                let since = Instant::now();
                ensure!(connection.ask(&asked).await? == 200, "{}", connection.text());
                seen.success(since.elapsed());
                sleep(PACE).await;
            }
            Ok(seen.sample(began.elapsed()))
        });
        let worked = work.await;
        // The bystander may have failed already; its result says so.
        let _ = running.send(());
        worked.and(bystander.await?)
    }

    async fn sign_in(&self, user: usize) -> Result<Value> {
        self.post("/v1/sessions", None, &json!({"email": email(user), "password": PASSWORD})).await
    }

    async fn post(&self, path: &str, key: Option<&str>, body: &Value) -> Result<Value> {
        let address = self.skep.address(0);
        let asked = request(&format!("POST {path}"), &address, key, Some(&body.to_string()));
        let mut connection = Connection::open(&address).await?;
        let status = connection.ask(&asked).await?;
        ensure!(status == 201, "POST {path}: {status} {}", connection.text());
        Ok(serde_json::from_slice(connection.body())?)
    }
}

fn email(user: usize) -> String {
    format!("user{user}@example.com")
}
