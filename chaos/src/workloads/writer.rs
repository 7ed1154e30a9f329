//! Writes for one tenant: one write at a time, repeated with its Idempotency-Key until its outcome is known.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use client::tenants::{Tenant, unlimited};
use client::{Answer, Call, Client, ClientError, Credential, Method, Outcome, Retry};
use launch::Cluster;
use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use crate::history::{ExpectedState, RoundStats};

/// Pause between two writes: the cluster should be busy, but not overloaded.
const PACE: Duration = Duration::from_millis(60);
/// Pause between two attempts of a write.
const PAUSE: Duration = Duration::from_millis(20);
/// Longest wait for a response before a writer tries another node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit for a write, whichever nodes were killed.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);
/// Largest number of API keys of a tenant; above it the writer revokes one first.
const KEYS_MAX: usize = 100;
const PLANS: [&str; 3] = ["starter", "professional", "enterprise"];

/// A tenant, its clients for every node, and its expected state.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) id: String,
    pub(crate) ledger: ExpectedState,
    shard: u32,
    tenant: Vec<Client>,
    operator: Vec<Client>,
    dice: StdRng,
    made: u64,
}

/// A write that the tenant or the operator sends.
#[derive(Debug, Clone)]
enum Write {
    CreateKey(String),
    RevokeKey(u64),
    Plan(&'static str),
    Rename(String),
    Scan(u64),
    Submit(u64),
}

impl Writer {
    pub(crate) fn new(
        cluster: &Cluster,
        tenant: Tenant,
        shard: u32,
        dice: StdRng,
    ) -> Result<Writer> {
        let key = tenant.api_key.context("a new tenant came without a key")?;
        let patient =
            |client: Client| client.with_retry(Retry::NO_RETRY).with_timeout(ATTEMPT_TIMEOUT);
        let (mut own, mut operator) = (Vec::new(), Vec::new());
        for url in cluster.urls() {
            own.push(patient(Client::new(vec![url], Credential::key(&key))?));
        }
        for i in 0..cluster.len() {
            operator.push(patient(cluster.admin_of(i)?));
        }
        let expected = ExpectedState {
            plan: tenant.plan,
            name: tenant.name,
            keys: [(1, "default".to_owned())].into(),
            ..ExpectedState::default()
        };
        Ok(Writer { id: tenant.id, ledger: expected, shard, tenant: own, operator, dice, made: 0 })
    }

    pub(crate) fn shard(&self) -> u32 {
        self.shard
    }

    /// Stops using a node that was removed.
    pub(crate) fn leave_out(&mut self, node: usize) {
        self.tenant.remove(node);
        self.operator.remove(node);
    }

    /// A client for one node with the tenant's API key, which does not retry.
    pub(crate) fn client_at(&self, node: usize) -> &Client {
        &self.tenant[node]
    }

    /// A client for a random node with the tenant's API key, which retries for a long time.
    pub(crate) fn reader(&mut self) -> Client {
        let node = self.dice.random_range(0..self.tenant.len());
        self.tenant[node].clone().with_retry(Retry::DEFAULT)
    }

    /// A client for a random node with the operator key, which retries for a long time.
    pub(crate) fn operator(&mut self) -> Client {
        let node = self.dice.random_range(0..self.operator.len());
        self.operator[node].clone().with_retry(Retry::DEFAULT)
    }

    /// Sends one random write and repeats it until its outcome is known.
    pub(crate) async fn write(&mut self, stats: &RoundStats) -> Result<()> {
        let write = self.choose();
        let answer = self
            .settle(&write, stats)
            .await
            .with_context(|| format!("tenant {} on shard {}: {write:?}", self.id, self.shard))?;
        self.note(write, &answer)?;
        tokio::time::sleep(PACE).await;
        Ok(())
    }

    fn choose(&mut self) -> Write {
        self.made += 1;
        let made = self.made;
        if self.ledger.keys.len() > KEYS_MAX {
            return self.revoke_any();
        }
        match self.dice.random_range(0..100) {
            0..50 => Write::CreateKey(format!("key {made}")),
            50..65 => self.revoke_any(),
            65..75 => Write::Plan(PLANS[self.dice.random_range(0..PLANS.len())]),
            75..88 => Write::Rename(format!("name {made}")),
            88..98 => Write::Scan(self.dice.random_range(1..=3)),
            _ => Write::Submit(self.dice.random_range(1..=5)),
        }
    }

    fn revoke_any(&mut self) -> Write {
        // The writer itself uses key 1, so it never revokes it.
        let others: Vec<u64> = self.ledger.keys.keys().copied().filter(|id| *id != 1).collect();
        if others.is_empty() {
            return Write::CreateKey(format!("key {}", self.made));
        }
        Write::RevokeKey(others[self.dice.random_range(0..others.len())])
    }

    /// Tries one node after the other with the same idempotency key, until the outcome is known.
    async fn settle(&mut self, write: &Write, stats: &RoundStats) -> Result<Answer<Value>> {
        let key = client::new_idempotency_key();
        let first = Instant::now();
        let mut node = self.dice.random_range(0..self.tenant.len());
        loop {
            let began = Instant::now();
            let failure = match self.attempt(node, write, &key).await {
                Ok(answer) => {
                    stats.acked(self.shard, began, answer.meta.replayed);
                    return Ok(answer);
                }
                Err(failure) => failure,
            };
            if is_unknown(&failure)? {
                stats.unknown();
            } else {
                stats.refused();
            }
            let waited = first.elapsed();
            ensure!(waited < SETTLED_WITHIN, "not settled after {waited:?}: {failure}");
            node = (node + 1) % self.tenant.len();
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn attempt(
        &self,
        node: usize,
        write: &Write,
        key: &str,
    ) -> Result<Answer<Value>, ClientError> {
        let call = self.call(write)?.idempotency_key(key);
        let client = if write.is_operators() { &self.operator[node] } else { &self.tenant[node] };
        client.json(call).await
    }

    fn call(&self, write: &Write) -> Result<Call, ClientError> {
        let tenant = |method| Call::new(method, "/v1/tenants").segment(&self.id);
        match write {
            Write::CreateKey(name) => Call::post("/v1/keys").json(&json!({ "name": name })),
            Write::RevokeKey(id) => Ok(Call::delete("/v1/keys").segment(id.to_string())),
            Write::Plan(plan) => tenant(Method::PUT)
                .segment("plan")
                .json(&json!({ "plan": plan, "overrides": unlimited() })),
            Write::Rename(name) => tenant(Method::PATCH).json(&json!({ "name": name })),
            Write::Scan(count) => {
                Call::post("/v1/scan").json(&json!({ "docs": self.documents(*count) }))
            }
            Write::Submit(count) => {
                let mut documents = self.documents(*count);
                // The input of the largest jobs is stored before their entry.
                if let Some(fifth) = documents.get_mut(4) {
                    fifth["content"] = tests::inline::too_long("A long note").into();
                }
                Call::post("/v1/jobs").json(&json!({ "type": "scan", "documents": documents }))
            }
        }
    }

    /// Documents with a text that no other write has.
    fn documents(&self, count: u64) -> Vec<Value> {
        let made = self.made;
        let content = |i| format!("Note {made}-{i} of {}: nothing new this week.", self.id);
        (0..count).map(|i| json!({ "id": format!("d{i}"), "content": content(i) })).collect()
    }

    fn note(&mut self, write: Write, answer: &Value) -> Result<()> {
        let expected = &mut self.ledger;
        match write {
            Write::CreateKey(name) => {
                let id = answer["key_id"].as_u64().context("a new key came without an id")?;
                let before = expected.keys.insert(id, name);
                ensure!(before.is_none() && !expected.revoked.contains(&id), "key id {id} twice");
            }
            Write::RevokeKey(id) => {
                expected.keys.remove(&id);
                expected.revoked.insert(id);
            }
            Write::Plan(plan) => plan.clone_into(&mut expected.plan),
            Write::Rename(name) => expected.name = name,
            Write::Scan(count) => {
                expected.calls += 1;
                expected.documents += count;
            }
            Write::Submit(count) => {
                let id = answer["id"].as_str().context("a new job came without an id")?;
                expected.calls += 1;
                expected.documents += count;
                let before = expected.jobs.insert(id.to_owned(), count);
                ensure!(before.is_none(), "job id {id} twice");
            }
        }
        Ok(())
    }
}

impl Write {
    fn is_operators(&self) -> bool {
        matches!(self, Write::Plan(_) | Write::Rename(_))
    }
}

/// Whether the write may have been applied. Fails if the fault does not explain the error: a healthy cluster accepts
/// all these writes.
pub(crate) fn is_unknown(failure: &ClientError) -> Result<bool> {
    match failure {
        ClientError::Transport { sent, .. } => Ok(*sent),
        ClientError::Problem(problem) => match (problem.status, problem.code.as_str()) {
            (503 | 504, _) => Ok(problem.outcome == Outcome::Unknown),
            (409, "idempotency_in_progress") => Ok(true),
            _ => bail!("refused: {problem}"),
        },
        ClientError::Decode { .. } | ClientError::TooLarge { .. } | ClientError::Setup(_) => {
            bail!("not understood: {failure}")
        }
    }
}
