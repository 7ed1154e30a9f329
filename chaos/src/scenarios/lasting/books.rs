//! The records of a tenant that depend on time: documents with a retention, keys that expire, invoices and backups. A
//! scenario compares them with those of a control, a single node that has no fault.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use launch::{Probe, until};
use serde_json::{Value, json};
use tests::raw::{Request, Response};

use crate::fake_clocks::offset_text;
use crate::live::Live;
use crate::scenarios::TestTenant;

pub(super) const DAY_S: i64 = 86_400;
/// Days after which the documents and the keys end: within a week, and within a year.
const DAYS: [i64; 2] = [3, 90];
/// A time that is this close to the right one counts as right. A cluster does not count the time for which it is off.
const RIGHT_WITHIN_S: i64 = 600;
const TOKEN_S: i64 = 900;
/// Time for a pass of the retention and for two backups.
const EQUAL_WITHIN: Duration = Duration::from_secs(90);

/// Settings with which retention and backups run several times a minute.
pub(super) fn settings(backups: &Path) -> Vec<String> {
    let location = format!("backup.location={}", backups.display());
    let others = ["backup.interval_s=15", "backup.retained_backups=2", "storage.erase_within_s=60"];
    others.map(str::to_owned).into_iter().chain([location]).collect()
}

/// A tenant with things that end.
#[derive(Debug)]
pub(super) struct Books {
    key: String,
    documents: Vec<String>,
    keys: Vec<String>,
}

/// The clients' view of the books. The numbers are statuses, except for the counts.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Balance {
    pub(super) documents: Vec<u16>,
    pub(super) keys: Vec<u16>,
    /// Of a new key for 30 days.
    new_key: u16,
    is_dated_right: bool,
    has_token_of_right_length: bool,
    invoices: usize,
    /// For each complete backup, newest first, whether it is of the last minutes.
    backups: Vec<bool>,
}

impl Books {
    pub(super) async fn open(live: &Live) -> Result<Books> {
        let tenant = TestTenant::create_on(live, "gold", &json!({"base_minor": 3100})).await?;
        let mut books = Books { key: tenant.key, documents: Vec::new(), keys: Vec::new() };
        let url = live.cluster.url(0);
        for days in DAYS {
            let collection = format!("days-{days}");
            let retention = json!({"retention_days": days});
            books.send(&url, "PUT", &format!("/v1/collections/{collection}"), retention).await?;
            let document = json!({"text": "Minutes.", "collection": collection});
            let stored = books.send(&url, "POST", "/v1/documents", document).await?;
            books.documents.push(text(&stored["id"])?);
            books.keys.push(text(&books.new_key(&url, days * DAY_S).await?["api_key"])?);
        }
        let mut user = user();
        user["role"] = json!("editor");
        books.send(&url, "POST", "/v1/users", user).await?;
        Ok(books)
    }

    /// Stores another document with the shorter retention, and returns its id.
    pub(super) async fn store(&self, live: &Live) -> Result<String> {
        let document = json!({"text": "Later minutes.", "collection": format!("days-{}", DAYS[0])});
        text(&self.send(&live.cluster.url(0), "POST", "/v1/documents", document).await?["id"])
    }

    pub(super) async fn status_of(&self, live: &Live, document: &str) -> Result<u16> {
        Ok(get(&live.cluster.url(0), &self.key, &format!("/v1/documents/{document}")).await?.status)
    }

    /// Waits until the books at every node equal those of the control. The right time is `offset_s` from that of this
    /// machine.
    pub(super) async fn expect_as(
        &self,
        live: &Live,
        (control, of_control): (&Live, &Books),
        offset_s: i64,
    ) -> Result<Balance> {
        let mut last = None;
        for node in 0..live.cluster.len() {
            let what = format!("the books of the control at node {node}");
            let equal = until(&what, EQUAL_WITHIN, async || {
                let own = self.balance(live, node, offset_s).await;
                Ok(match (own, of_control.balance(control, 0, offset_s).await) {
                    (Ok(own), Ok(wanted)) if own == wanted && own.backups == [true; 2] => {
                        Probe::Done(own)
                    }
                    differing => {
                        // Each attempt makes a key and a session.
                        tokio::time::sleep(Duration::from_secs(2)).await;
                        Probe::NotYet(format!("{differing:?}"))
                    }
                })
            });
            last = Some(equal.await?);
        }
        last.context("no node")
    }

    async fn balance(&self, live: &Live, node: usize, offset_s: i64) -> Result<Balance> {
        let url = live.cluster.url(node);
        let right = offset_text(offset_s - RIGHT_WITHIN_S)..offset_text(offset_s + RIGHT_WITHIN_S);
        let mut documents = Vec::new();
        for id in &self.documents {
            documents.push(get(&url, &self.key, &format!("/v1/documents/{id}")).await?.status);
        }
        let mut keys = Vec::new();
        for key in &self.keys {
            keys.push(get(&url, key, "/v1/whoami").await?.status);
        }
        let made = self.new_key(&url, offset_s + 30 * DAY_S).await?;
        let invoices = get(&url, &self.key, "/v1/invoices").await?.ok(200)?;
        let backups = live.cluster.admin_of(node)?.backups().await?.body.data;
        let complete = backups.iter().filter(|backup| backup.state == "complete");
        Ok(Balance {
            documents,
            keys,
            new_key: get(&url, &text(&made["api_key"])?, "/v1/whoami").await?.status,
            is_dated_right: right.contains(&text(&made["created_at"])?),
            has_token_of_right_length: (token_s(&url).await? - offset_s - TOKEN_S).abs()
                < RIGHT_WITHIN_S,
            invoices: invoices["data"].as_array().context("no invoices")?.len(),
            backups: complete.map(|backup| right.contains(&backup.started_at)).collect(),
        })
    }

    async fn new_key(&self, url: &str, ends_in_s: i64) -> Result<Value> {
        let key = json!({"name": "ending", "expires_at": offset_text(ends_in_s)});
        self.send(url, "POST", "/v1/keys", key).await
    }

    async fn send(&self, url: &str, method: &str, path: &str, body: Value) -> Result<Value> {
        let request = Request::new(method, path).bearer(&self.key).json(body.to_string());
        let response = request.send(url).await?;
        response.ok(200).or_else(|_| response.ok(201))
    }
}

fn user() -> Value {
    json!({"email": "editor@example.com", "password": "a long and random password"})
}

/// Seconds from now until the end of a new access token.
async fn token_s(url: &str) -> Result<i64> {
    let session = Request::post("/v1/sessions").json(user().to_string()).send(url).await?.json()?;
    let token = text(&session["access_token"])?;
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1).context("no JWT")?)?;
    let ends_s = serde_json::from_slice::<Value>(&claims)?["exp"].as_i64().context("no exp")?;
    Ok(ends_s - SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs().cast_signed())
}

async fn get(url: &str, key: &str, path: &str) -> Result<Response> {
    Request::get(path).bearer(key).send(url).await
}

fn text(value: &Value) -> Result<String> {
    Ok(value.as_str().with_context(|| format!("{value} is no text"))?.to_owned())
}
