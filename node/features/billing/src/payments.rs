//! `/v1/payments`: a tenant pays an invoice, buys a plan or adds a credit. The record comes first and the call to the
//! provider after it, so no event can name a payment that skep does not know.

use std::time::Duration;

use api::List;
use api::records::{Resource, Versioned};
use axum::http::StatusCode;
use base::clock;
use protocol::billing::{self, CURRENCY};
use protocol::id::{PaymentId, base62_of_u128};
use protocol::records::timers::Timer;
use protocol::records::{self, Collection, RecordId, RecordKey};
use protocol::versions::ProtocolRange;
use protocol::{Name, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, KEYS_WRITE, USAGE_READ};
use web::error::{Code, HttpResult, Limited, Outcome, Problem};
use web::idempotency::IdempotentWrite;
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Page, Query, Read, Segments};
use web::{boxed, reads};

pub use crate::gateway::Status;
use crate::provider::Provider;
use crate::reports;
use crate::stripe::{Checkout, Failure};

/// The largest amount that Stripe takes: eight digits.
const AMOUNT_MINOR_MAX: u64 = 99_999_999;
const HOUR_MS: u64 = 3_600_000;
/// A payment that was never confirmed is deleted after this time. Until then a late confirmation counts.
const UNCONFIRMED_KEPT_MS: u64 = 400 * 24 * HOUR_MS;
/// Payments that a tenant may begin in an hour. No limit of the plan counts them, so that it can always pay.
const HOURLY_MAX: u32 = 60;

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(create), Guards::WRITE.while_suspended())
        .with(handler!(list), Guards::READ.while_suspended())
        .with(handler!(get), Guards::READ.while_suspended())
}

/// A payment as it is stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Payment {
    /// A [`PaymentId`] followed by the digits of the tenant, which an event has no other way to name.
    pub id: RecordKey,
    pub(crate) status: Status,
    pub order: Order,
    pub url: Option<String>,
    /// Nodes differ in their default, and Stripe refuses a repeated call with another one.
    pub(crate) return_url: String,
    pub(crate) created_at: Time,
    pub(crate) confirmed_at: Option<Time>,
}

/// The request for a payment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Order {
    pub amount_minor: u64,
    pub order_id: String,
    pub invoice: Option<String>,
    pub plan: Option<Name>,
}

impl Collection for Payment {
    const NAME: &'static str = "payments";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 100_000;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn timer(&self) -> Option<Timer> {
        let end = self.created_at.plus_ms(UNCONFIRMED_KEPT_MS);
        self.confirmed_at.is_none().then(|| RecordId::of::<Self>(self.key()).expiry(end))
    }
}

impl Resource for Payment {
    type Shown = api::billing::Payment;

    fn show(self, _: Versioned) -> api::billing::Payment {
        self.shown()
    }
}

impl Payment {
    /// The tenant of a payment.
    pub(crate) fn tenant_of(id: &str) -> Option<TenantId> {
        let digits = id.get(id.len().checked_sub(base62_of_u128(0).len())?..)?;
        TenantId::parse(&format!("tnt_{digits}")).ok()
    }

    /// A payment of a tenant; 404 if there is none.
    #[boxed]
    pub async fn find(app: &App, tenant: TenantId, id: &str) -> Result<(Self, u64), Problem> {
        let key = RecordKey::parse(id).map_err(|_| Problem::not_found())?;
        app.find(tenant, key).await?.ok_or_else(Problem::not_found)
    }

    /// The payment as the API shows it now.
    #[must_use]
    pub fn shown(self) -> api::billing::Payment {
        let expires_at = self.expires_at();
        let is_over = self.status == Status::Pending && clock::now() >= expires_at;
        api::billing::Payment {
            id: self.id.to_string(),
            status: if is_over { Status::Expired } else { self.status }.name().to_owned(),
            amount_minor: self.order.amount_minor,
            currency: CURRENCY.to_owned(),
            order_id: self.order.order_id,
            invoice: self.order.invoice,
            plan: self.order.plan.map(|plan| plan.to_string()),
            url: self.url,
            created_at: self.created_at.to_string(),
            expires_at: expires_at.to_string(),
            confirmed_at: self.confirmed_at.map(|at| at.to_string()),
        }
    }

    fn expires_at(&self) -> Time {
        self.created_at.plus_ms(HOUR_MS)
    }
}

/// Reads an amount of money.
pub(crate) fn cents(item: Item<'_, '_>) -> Option<u64> {
    item.about("In cents").integer(1..=AMOUNT_MINOR_MAX)
}

request_schemas!(Order = "CreatePayment");

impl FromShape for Order {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let amount_minor = object.required("amount_minor", cents);
        let currency = object.required("currency", |it| it.one_of(&[(CURRENCY, ()), ("usd", ())]));
        let order_id = object
            .required("order_id", |id| id.about("A reference of your choice").parsed(Name::parse));
        let invoice = object.optional("invoice", |id| {
            id.about("An open invoice with this total; without one the money becomes a credit")
                .text(1..=64)
        });
        let plan = object.optional("plan", |plan| {
            plan.about(
                "A plan on offer with this base fee. The tenant gets it with the confirmation",
            )
            .parsed(Name::parse)
        });
        currency?;
        Some(Self { amount_minor: amount_minor?, order_id: order_id?.to_string(), invoice, plan })
    }
}

impl Order {
    /// The order for the first month of a plan; `None` if the plan is not on offer.
    #[boxed]
    pub async fn of_plan(app: &App, name: &str) -> Result<Option<Self>, Problem> {
        let provider = Provider::on(app)?;
        app.sync_map().await?;
        let plan = Provider::offers(app)?.into_iter().find(|plan| plan.name() == name);
        Ok(plan.map(|plan| Self {
            amount_minor: provider.payable(plan.pricing.base_minor),
            order_id: format!("plan {name}"),
            invoice: None,
            plan: Some(plan.name),
        }))
    }

    /// Creates the payment. A repeated request also repeats the call to the provider, if the first one has failed.
    #[boxed]
    pub async fn place(
        self,
        app: &App,
        caller: &Caller<KEYS_WRITE>,
        write: &IdempotentWrite,
        status: StatusCode,
    ) -> Result<(CommittedWrite, Payment), Problem> {
        let tenant = caller.tenant;
        let provider = Provider::on(app)?;
        app.check_protocol(ProtocolRange::BILLING)?;
        let decide = || async {
            self.check(app, provider, tenant).await?;
            let payment = self.clone().pending(provider, tenant, provider.return_url(app)?);
            Ok((replacing(&payment, 0)?, payment))
        };
        let decided = Box::pin(app.commit_decision(caller, write, (status, Cost::Free), decide));
        let (written, payment) = match decided.await {
            // The first request with this Idempotency-Key may have paid the invoice.
            Err(problem) if problem.code() == Code::Conflict => {
                let first = app.first_decision(Problem::not_found(), tenant, write).await;
                first
                    .map_err(|other| if other.code() == Code::NotFound { problem } else { other })?
            }
            decided => decided?,
        };
        Ok((written, with_page(app, provider, tenant, payment).await?))
    }

    async fn check(&self, app: &App, provider: &Provider, tenant: TenantId) -> Result<(), Problem> {
        let mut due = None;
        if let Some(id) = &self.invoice {
            let query = billing::Query::Invoice(reports::number_of(tenant, id)?);
            let (invoice, _) = reports::invoice(app, tenant, query).await?;
            if invoice.status != billing::Status::Open {
                let detail = format!("the status of the invoice is {}", invoice.status.name());
                return Err(Problem::new(Code::Conflict).detail(detail));
            }
            due = Some(provider.payable(invoice.total_minor()));
        }
        if let Some(plan) = &self.plan {
            let offer = Self::of_plan(app, plan.as_str()).await?.filter(|_| due.is_none());
            let wrong = || {
                Problem::invalid("/plan", "must be on offer, and the payment without an invoice")
            };
            due = Some(offer.ok_or_else(wrong)?.amount_minor);
        }
        if let Some(due) = due.filter(|&due| due != self.amount_minor) {
            return Err(Problem::invalid("/amount_minor", format!("must be {due}")));
        }
        let least = provider.payable(self.amount_minor);
        if self.amount_minor < least {
            let detail = format!("the provider takes at least {least} cents");
            return Err(Problem::invalid("/amount_minor", detail));
        }
        check_rate(app, tenant).await
    }

    fn pending(self, provider: &Provider, tenant: TenantId, return_url: String) -> Payment {
        let own = PaymentId(clock::new_id().as_u128());
        let id = RecordKey::of_id(format_args!("{own}{}", base62_of_u128(tenant.0)));
        let page = provider.checkout_url.clone().filter(|_| provider.stripe.is_none());
        let url = page.map(|mut url| {
            let mut query = url.query_pairs_mut();
            query.append_pair("payment_id", id.as_str());
            query.append_pair("amount_minor", &self.amount_minor.to_string());
            query.finish().to_string()
        });
        let created_at = clock::now();
        Payment {
            id,
            status: Status::Pending,
            order: self,
            url,
            return_url,
            created_at,
            confirmed_at: None,
        }
    }
}

/// 429 if the tenant has begun too many payments in the last hour. Their keys sort by time.
async fn check_rate(app: &App, tenant: TenantId) -> Result<(), Problem> {
    let collection = Some(RecordKey::constant(Payment::NAME));
    let query = records::Query {
        collection,
        index: None,
        after: None,
        limit: HOURLY_MAX,
        ascending: false,
    };
    let newest = app.fetch(reads::records(tenant, query)).await?.value.records;
    let Some((_, oldest)) = newest.get(HOURLY_MAX as usize - 1) else { return Ok(()) };
    let retry_after_ms = oldest.created_at.plus_ms(HOUR_MS).ms_since(clock::now());
    if retry_after_ms == 0 {
        return Ok(());
    }
    let policy = "payments".to_owned();
    let reset_s = retry_after_ms.div_ceil(1000);
    let limited =
        Limited { policy, limit: HOURLY_MAX.into(), remaining: 0, reset_s, retry_after_ms };
    Err(Problem::limited(Code::RateLimited, limited))
}

/// Gives a new payment its Checkout session.
async fn with_page(
    app: &App,
    provider: &Provider,
    tenant: TenantId,
    payment: Payment,
) -> Result<Payment, Problem> {
    let Some(stripe) = &provider.stripe else { return Ok(payment) };
    let (mut payment, version) = Payment::find(app, tenant, payment.id.as_str()).await?;
    if payment.url.is_some() || payment.status != Status::Pending {
        return Ok(payment);
    }
    let _place = provider.calls.take(tenant, 1, Duration::from_secs(2)).await?;
    let checkout = Checkout {
        payment: payment.id.as_str(),
        amount_minor: payment.order.amount_minor,
        title: &payment.order.order_id,
        return_url: &payment.return_url,
        expires_at: payment.expires_at(),
    };
    let page = stripe.checkout(&app.system.outbound, checkout).await;
    match &page {
        Ok(url) => payment.url = Some(url.clone()),
        Err(Failure::Refused { .. }) => payment.status = Status::Failed,
        Err(failure @ (Failure::Unavailable { .. } | Failure::Unexpected)) => {
            let problem = Problem::new(Code::NotReady).detail(failure.to_string());
            return Err(problem.outcome(Outcome::Unknown));
        }
    }
    let proposed = app.propose_transaction(tenant, replacing(&payment, version)?).await?;
    // A repetition of the request has stored the same page meanwhile.
    if !proposed.is_changed() {
        proposed.written()?;
    }
    page.map(|_| payment)
        .map_err(|failure| Problem::new(Code::Conflict).detail(failure.to_string()))
}

/// Begin a payment; 409 if the cluster has no provider
#[utoipa::path(post, path = "/v1/payments", tag = "billing", operation_id = "payments_create",
    responses((status = 201, description = "The payment", body = api::billing::Payment),
        (status = 409, response = ProblemResponse)))]
async fn create(app: App, payer: Caller<KEYS_WRITE>, body: Json<Order>) -> HttpResult {
    let write = payer.idempotent_write(body.digests);
    let (written, payment) = body.value.place(&app, &payer, &write, StatusCode::CREATED).await?;
    Ok(written.respond(StatusCode::CREATED, &payment.shown()))
}

/// The payments of the tenant, oldest first
#[utoipa::path(get, path = "/v1/payments", tag = "billing", operation_id = "payments_list",
    params(Query<Read<Page>>),
    responses((status = 200, description = "A page", body = List<api::billing::Payment>)))]
async fn list(app: App, caller: Caller<USAGE_READ>, Query(page): Query<Read<Page>>) -> HttpResult {
    app.list_records::<Payment>(caller.tenant, None, page).await
}

/// One payment
#[utoipa::path(get, path = "/v1/payments/{id}", tag = "billing", operation_id = "payments_get",
    params(("id" = String, Path, description = "The payment")),
    responses((status = 200, description = "The payment", body = api::billing::Payment)))]
async fn get(
    app: App,
    caller: Caller<USAGE_READ>,
    path: Result<Segments<(String,)>, Problem>,
) -> Result<axum::Json<api::billing::Payment>, Problem> {
    Ok(axum::Json(Payment::find(&app, caller.tenant, &path?.0.0).await?.0.shown()))
}
