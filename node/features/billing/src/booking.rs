//! Reads a customer from the books, and changes it unless it has changed since.

use axum::http::StatusCode;
use base::clock;
use protocol::audit::RequestInfo;
use protocol::billing::books::{Booking, Change, Condition, Query, Report, Statement};
use protocol::billing::entries::Kind;
use protocol::billing::payments::{Order, Payment, Status};
use protocol::id::{PaymentId, base62_of_u128};
use protocol::outbox::Event;
use protocol::records::{RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{Command, TenantId};
use web::app::{App, CommittedWrite};
use web::error::{Code, Problem, internal};
use web::idempotency::IdempotentWrite;
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::{boxed, reads};

/// The name of the provider and of the collector in the audit.
pub(crate) const ACTOR: &str = "payments";

/// Changes of the books, with the records, events and mails of the tenant that belong to them.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) of_books: Vec<Change>,
    pub(crate) of_tenant: Vec<Write>,
}

/// 404 if the books know no such customer.
#[boxed]
pub(crate) async fn statement(app: &App, tenant: TenantId) -> Result<Box<Statement>, Problem> {
    app.check_protocol(ProtocolRange::BOOKS)?;
    let Report::Statement(statement) = read(app, tenant, Query::Statement).await? else {
        return Err(internal(()));
    };
    Ok(statement)
}

/// `None` also while a node of an earlier release is in the cluster.
pub(crate) async fn statement_if_kept(
    app: &App,
    tenant: TenantId,
) -> Result<Option<Box<Statement>>, Problem> {
    if app.check_protocol(ProtocolRange::BOOKS).is_err() {
        return Ok(None);
    }
    match statement(app, tenant).await {
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// A payment from the books, or else from the records of its tenant.
#[boxed]
pub(crate) async fn payment(
    app: &App,
    tenant: TenantId,
    id: &str,
) -> Result<Option<Payment>, Problem> {
    let Ok(key) = RecordKey::parse(id) else { return Ok(None) };
    if let Report::Payment(Some(payment)) = read(app, tenant, Query::Payment(id.to_owned())).await?
    {
        return Ok(Some(*payment));
    }
    Ok(app.find(tenant, key).await?.map(|(payment, _)| payment))
}

/// The answers of all shards.
#[boxed]
pub(crate) async fn of_all_shards(app: &App, query: &Query) -> Result<Vec<Report>, Problem> {
    app.check_protocol(ProtocolRange::BOOKS)?;
    let shards: Vec<_> = app.map()?.shards().map(|(shard, _)| shard).collect();
    let asked = shards
        .into_iter()
        .map(|shard| app.fetch(reads::books(shard, TenantId::CLUSTER, query.clone())));
    match futures::future::try_join_all(asked).await {
        Err(problem) if problem.code() == Code::NotFound => {
            Err(Problem::new(Code::NotReady).detail("a shard has not opened its books yet"))
        }
        all => Ok(all?.into_iter().map(|it| it.value).collect()),
    }
}

async fn read(app: &App, tenant: TenantId, query: Query) -> Result<Report, Problem> {
    Ok(app.fetch(reads::books(app.map()?.shard_of(tenant), tenant, query)).await?.value)
}

/// Commits the changes of a request, and decides again if the customer has changed meanwhile.
pub(crate) async fn request<F>(
    app: &App,
    tenant: TenantId,
    write: &IdempotentWrite,
    decide: impl Fn(Box<Statement>) -> F,
) -> Result<CommittedWrite, Problem>
where
    F: Future<Output = Result<Changes, Problem>>,
{
    for _ in 0..ATTEMPTS_MAX {
        let statement = statement(app, tenant).await?;
        let transaction = match decide(statement.clone()).await {
            Ok(changes) => changes.transaction(&statement),
            Err(problem) if statement.tenant.is_none() => return Err(problem),
            Err(problem) => return app.replay_or(problem, tenant, write).await,
        };
        let command = Command::Transact(tenant, Box::new(transaction));
        let proposed = app.propose(tenant, command, write, None, StatusCode::OK).await?;
        if !proposed.is_changed() {
            return proposed.written();
        }
    }
    Err(contended())
}

/// Waits a short while until the journal has a customer, so that an acknowledged change outlives a restore.
#[boxed]
pub(crate) async fn await_journal(app: &App, tenant: TenantId) {
    let saved = async {
        while app.has_journal()
            && statement(app, tenant).await.is_ok_and(|it| !it.customer.unsaved.is_empty())
        {
            tokio::time::sleep(web::journal::POLL_PAUSE).await;
        }
    };
    // The collector keeps trying, and logs the reason.
    let _ = tokio::time::timeout(web::journal::RESPONSE_WAIT, saved).await;
}

/// A pending payment with a new id.
pub(crate) fn new_payment(app: &App, tenant: TenantId, order: Order) -> Payment {
    let id = format!("{}{}", PaymentId(clock::new_id().as_u128()), base62_of_u128(tenant.0));
    let currency = Some(app.system.router.terms().currency);
    Payment { id, order, currency, created_at: clock::now(), ..Payment::default() }
}

pub(crate) fn conflict(detail: impl Into<String>) -> Problem {
    Problem::new(Code::Conflict).detail(detail.into())
}

impl From<Change> for Changes {
    fn from(change: Change) -> Self {
        Self { of_books: vec![change], of_tenant: Vec::new() }
    }
}

impl Changes {
    /// Stores a payment. One that is confirmed for the first time gets its time and its event.
    pub(crate) fn of_payment(mut payment: Payment, reason: &str) -> Result<Self, Problem> {
        let mut event = None;
        if payment.status == Status::Confirmed && payment.confirmed_at.is_none() {
            payment.confirmed_at = Some(clock::now());
            let shown = api::billing::Payment::of(payment.clone(), clock::now());
            event =
                Some(Write::Publish(Event::new(Kind::Received.name(), &shown).map_err(internal)?));
        }
        let of_tenant =
            [Write::put(&payment).map_err(internal)?].into_iter().chain(event).collect();
        Ok(Self {
            of_books: vec![Change::Payment {
                payment: Box::new(payment),
                reason: reason.to_owned(),
            }],
            of_tenant,
        })
    }

    pub(crate) fn transaction(self, read: &Statement) -> Transaction {
        self.under(Condition::Revision(read.customer.revision), read)
    }

    pub(crate) fn under(self, condition: Condition, read: &Statement) -> Transaction {
        let mut writes = if read.tenant.is_some() { self.of_tenant } else { Vec::new() };
        writes.push(Write::Book(Booking { condition, changes: self.of_books }));
        Transaction { writes, ..Transaction::default() }
    }

    /// Returns `false` if the customer has changed since it was read. `call` becomes the audit record.
    pub(crate) async fn commit(
        self,
        app: &App,
        read: &Statement,
        call: Option<&RequestInfo>,
    ) -> Result<bool, Problem> {
        commit(app, read.id, self.transaction(read), call).await
    }
}

/// See [`Changes::commit`].
#[boxed]
pub(crate) async fn commit(
    app: &App,
    tenant: TenantId,
    transaction: Transaction,
    call: Option<&RequestInfo>,
) -> Result<bool, Problem> {
    let command = Command::Transact(tenant, Box::new(transaction));
    let proposed = app
        .propose_without_key(app.map()?.shard_of(tenant), command, call.cloned().map(Box::new))
        .await?;
    if proposed.is_changed() { Ok(false) } else { proposed.written().map(|_| true) }
}
