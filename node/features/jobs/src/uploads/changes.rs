//! Writes of many files. The records of 1,000 files may not fit into one message to the owner, so they are divided
//! into transactions.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use protocol::records::{Check, RecordId, Transaction};
use protocol::{Command, Digest, TenantId, codec};
use web::app::{App, CommittedWrite};
use web::boxed;
use web::error::{Code, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::optimistic::contended;

use super::ATTEMPTS_MAX;
use super::file::File;

/// Half of a message between nodes. The other half is for checks, and for the tasks of a job.
const TRANSACTION_BYTES: usize = 256 << 10;

/// Transactions that write files.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// The transaction that goes into the log entry of the request.
    pub main: Transaction,
    /// The writes that do not fit into `main`. Each transaction gets a log entry of its own.
    pub others: Vec<Transaction>,
    pub contents: Contents,
    bytes: usize,
}

impl Changes {
    /// Completes a file with the content that was read at this version.
    pub fn complete(&mut self, file: File, version: u64) -> Result<(), Problem> {
        let id = RecordId::of::<File>(file.id.clone());
        let check = file.same_content(version);
        self.contents.0.insert(id.clone(), file.content_hash());
        self.put(&file.completed(), Some((id, check)))
    }

    /// Writes a file, if the check holds.
    pub(super) fn put(
        &mut self,
        file: &File,
        check: Option<(RecordId, Check)>,
    ) -> Result<(), Problem> {
        let write = file.write()?;
        let bytes = codec::encode(&write).map_err(internal)?.len();
        if self.bytes + bytes > TRANSACTION_BYTES {
            self.others.push(std::mem::take(&mut self.main));
            self.bytes = 0;
        }
        self.bytes += bytes;
        self.main.checks.extend(check);
        self.main.writes.push(write);
        Ok(())
    }

    /// Proposes transactions in order, without a charge or an audit record.
    #[boxed]
    pub async fn propose(
        app: &App,
        tenant: TenantId,
        transactions: Vec<Transaction>,
    ) -> Result<(), Problem> {
        for transaction in transactions {
            app.propose_transaction(tenant, transaction).await?.written()?;
        }
        Ok(())
    }
}

/// The hash that each file had when a job read it.
#[derive(Clone, Debug, Default)]
pub struct Contents(BTreeMap<RecordId, Option<Digest>>);

impl Contents {
    /// Proposes a transaction that completes files; 409 if one has got other content. `write` is the submission.
    #[boxed]
    pub async fn commit(
        &self,
        app: &App,
        tenant: TenantId,
        mut transaction: Transaction,
        write: Option<&IdempotentWrite>,
    ) -> Result<CommittedWrite, Problem> {
        for _ in 0..ATTEMPTS_MAX {
            let response = match write {
                Some(write) => {
                    let command = Command::Transact(tenant, Box::new(transaction.clone()));
                    app.propose(tenant, command, write, None, StatusCode::ACCEPTED).await?
                }
                None => app.propose_transaction(tenant, transaction.clone()).await?,
            };
            let conflict = match response.written() {
                Err(problem) if problem.code() == Code::Conflict => problem,
                written => return written,
            };
            if !self.renew_checks(app, tenant, &mut transaction).await? {
                return Err(conflict);
            }
        }
        Err(contended())
    }

    /// Accepts writes that kept the content, such as the completion by another job. Returns whether there were any.
    #[boxed]
    pub async fn renew_checks(
        &self,
        app: &App,
        tenant: TenantId,
        transaction: &mut Transaction,
    ) -> Result<bool, Problem> {
        let mut is_renewed = false;
        for (id, check) in &mut transaction.checks {
            let Check::Unchanged(read) = *check else { continue };
            let found = app.find::<File>(tenant, id.key.clone()).await?;
            let (file, version) = found.ok_or_else(Problem::not_found)?;
            if version == read {
                continue;
            }
            if self.0.get(&*id) != Some(&file.content_hash()) {
                let detail = format!("{} got other content while the job was submitted", file.id);
                return Err(Problem::new(Code::Conflict).detail(detail));
            }
            *check = file.same_content(version);
            is_renewed = true;
        }
        Ok(is_renewed)
    }
}
