//! Writes that depend on stored records: read, decide, propose with [`Transaction::replace`], and begin again if a
//! record has changed meanwhile.

use std::time::Duration;

use actors::key_cache::SlotGuard;
use api::records::{Resource, Versioned};
use axum::http::StatusCode;
use protocol::records::{Admission, Check, Collection, RecordId, RecordKey, Transaction};
use protocol::{Command, Reply, TenantId};
use raft::boxed;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::app::{App, CommittedWrite};
use crate::auth::Caller;
use crate::error::{Code, HttpResult, Outcome, Problem, internal};
use crate::idempotency::IdempotentWrite;
use crate::query::Consistency;

pub const ATTEMPTS_MAX: u64 = 40;

/// The amount that a change takes from the limits.
#[derive(Clone, Copy, Debug)]
pub enum Cost {
    /// One request, and so many units of the month.
    Units(u64),
    /// A change that stops work. No limit refuses it.
    Free,
}

impl App {
    /// The value of a record and its version.
    pub async fn find<C: Collection>(
        &self,
        tenant: TenantId,
        key: RecordKey,
    ) -> Result<Option<(C, u64)>, Problem> {
        match self.record(tenant, RecordId::of::<C>(key), Consistency::Linearizable).await {
            Ok((record, _)) => Ok(Some((record.value().map_err(internal)?, record.version))),
            Err(problem) if problem.code() == Code::NotFound => Ok(None),
            Err(problem) => Err(problem),
        }
    }

    /// Changes a record and answers with it.
    pub async fn change_record<R: Resource, const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        key: RecordKey,
        write: &IdempotentWrite,
        cost: Cost,
        change: impl Fn(&mut R),
    ) -> HttpResult {
        let (written, shown) = self.commit_change(caller, key, write, cost, change).await?;
        Ok(written.respond(StatusCode::OK, &shown))
    }

    /// Changes a record and returns it.
    pub async fn commit_change<R: Resource, const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        key: RecordKey,
        write: &IdempotentWrite,
        cost: Cost,
        change: impl Fn(&mut R),
    ) -> Result<(CommittedWrite, R::Shown), Problem> {
        let decide = || async {
            let found = self.find::<R>(caller.tenant, key.clone()).await?;
            let (mut value, version) = found.ok_or_else(Problem::not_found)?;
            change(&mut value);
            Ok((replacing(&value, version)?, value))
        };
        let (written, value) =
            self.commit_decision(caller, write, (StatusCode::OK, cost), decide).await?;
        let shown = value.show(written.versioned()?);
        Ok((written, shown))
    }

    /// Commits the transaction of `decide` at a cost, unless it has an admission of its own. The
    /// value is stored with the Idempotency-Key, so a repeated request gets the first one.
    pub async fn commit_decision<T, F, const SCOPE: u8>(
        &self,
        caller: &Caller<SCOPE>,
        write: &IdempotentWrite,
        (status, cost): (StatusCode, Cost),
        decide: impl Fn() -> F,
    ) -> Result<(CommittedWrite, T), Problem>
    where
        T: Serialize + DeserializeOwned,
        F: Future<Output = Result<(Transaction, T), Problem>>,
    {
        let charge = |transaction: &mut Transaction| {
            let mut held = None;
            if let (Admission::Free, Cost::Units(units)) = (&transaction.admission, cost) {
                (transaction.admission, held) =
                    self.admission_of(caller, &transaction.writes, units)?;
            }
            Ok(held)
        };
        self.commit_charged(caller.tenant, write, status, charge, decide).await
    }

    /// Like [`Self::commit_decision`], for an operator who names the tenant in the path. The status is 200.
    pub async fn commit_for_operator<T, F>(
        &self,
        tenant: TenantId,
        write: &IdempotentWrite,
        decide: impl Fn() -> F,
    ) -> Result<(CommittedWrite, T), Problem>
    where
        T: Serialize + DeserializeOwned,
        F: Future<Output = Result<(Transaction, T), Problem>>,
    {
        self.commit_charged(tenant, write, StatusCode::OK, |_| Ok(None), decide).await
    }

    /// `charge` sets the admission of each attempt, and gives the concurrency slot that the attempt holds.
    async fn commit_charged<T, F>(
        &self,
        tenant: TenantId,
        write: &IdempotentWrite,
        status: StatusCode,
        charge: impl Fn(&mut Transaction) -> Result<Option<SlotGuard>, Problem>,
        decide: impl Fn() -> F,
    ) -> Result<(CommittedWrite, T), Problem>
    where
        T: Serialize + DeserializeOwned,
        F: Future<Output = Result<(Transaction, T), Problem>>,
    {
        for attempt in 1..=ATTEMPTS_MAX {
            let (mut transaction, value) = match decide().await {
                Ok(decided) => decided,
                Err(problem) => {
                    return Box::pin(self.first_decision(problem, tenant, write)).await;
                }
            };
            let _held = charge(&mut transaction)?;
            let mut json = serde_json::to_string(&value).map_err(internal)?;
            let command = Command::Transact(tenant, Box::new(transaction));
            let proposed = self.propose(tenant, command, write, Some(&json), status).await?;
            if proposed.is_changed() {
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..=4 * attempt)))
                    .await;
                continue;
            }
            let written = proposed.written()?;
            if let Some(Some(sealed)) = &written.replayed {
                json = self.unseal(write, sealed)?;
            }
            // The first response is parsed too, because parsing may change the last digit of a number.
            return Ok((written, serde_json::from_str(&json).map_err(internal)?));
        }
        Err(contended())
    }

    /// The value of the first request, if the record of a repeated one has gone since. Otherwise the problem.
    pub async fn first_decision<T: DeserializeOwned>(
        &self,
        problem: Problem,
        tenant: TenantId,
        write: &IdempotentWrite,
    ) -> Result<(CommittedWrite, T), Problem> {
        if problem.code() != Code::NotFound {
            return Err(problem);
        }
        let first = self.replay_or(problem, tenant, write).await?;
        let sealed = first.replayed.clone().flatten().ok_or_else(|| internal(()))?;
        let value = serde_json::from_str(&self.unseal(write, &sealed)?).map_err(internal)?;
        Ok((first, value))
    }

    /// For a submission that a read has refused with 404 or 409: the first response under its Idempotency-Key, because
    /// the state may have been another then. Otherwise the problem.
    #[boxed]
    pub async fn replay_or(
        &self,
        problem: Problem,
        tenant: TenantId,
        write: &IdempotentWrite,
    ) -> Result<CommittedWrite, Problem> {
        let is_of_state = matches!(problem.code(), Code::NotFound | Code::Conflict);
        if write.key.is_none() || !is_of_state {
            return Err(problem);
        }
        // No record has this version, and the refusal is neither stored under the key nor audited.
        let name = RecordKey::constant("replay");
        let id = RecordId { collection: name.clone(), key: name };
        let checks = vec![(id, Check::Unchanged(u64::MAX))];
        let command =
            Command::Transact(tenant, Box::new(Transaction { checks, ..Transaction::default() }));
        let proposed = self.propose(tenant, command, write, None, StatusCode::ACCEPTED).await?;
        if proposed.is_changed() { Err(problem) } else { proposed.written() }
    }
}

impl CommittedWrite {
    /// Version and times of the first record that a transaction has put.
    pub fn versioned(&self) -> Result<Versioned, Problem> {
        let Reply::Transacted(versions) = &self.reply else { return Err(internal(())) };
        versions.first().map(|&first| first.into()).ok_or_else(|| internal(()))
    }
}

/// A transaction that begins with [`Transaction::replace`].
pub fn replacing(value: &impl Collection, read: u64) -> Result<Transaction, Problem> {
    let mut transaction = Transaction::default();
    transaction.replace(value, read).map_err(internal)?;
    Ok(transaction)
}

pub fn contended() -> Problem {
    Problem::new(Code::Overloaded)
        .detail("too many requests change the same record")
        .outcome(Outcome::NotApplied)
}
