//! `/v1/books/terms`: the seller, the currency, and the rules by which invoices are collected.

use actors::outbox::Mail;
use api::books::BillingTerms;
use axum::http::StatusCode;
use protocol::billing::books::{Query, Report};
use protocol::billing::terms::{self, Party, Terms};
use protocol::operators::Right;
use protocol::versions::ProtocolRange;
use protocol::{Command, TenantId, nodes};
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Outcome, Problem};
use web::json::{FromShape, Item, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};

use crate::booking::{self, conflict};

const PATH: &str = "/v1/books/terms";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::operator(Right::Monitor))
        .with(handler!(update), Guards::operator(Right::Tenants).since(ProtocolRange::BOOKS))
}

/// The fields of a seller or a buyer that a request sets. An empty one is cleared.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartyChange {
    name: Option<String>,
    address: Option<String>,
    tax_id: Option<String>,
    email: Option<String>,
}

/// Body of `PATCH`.
#[derive(Debug)]
struct Update {
    currency: Option<String>,
    seller: Option<PartyChange>,
    footer: Option<String>,
    collects: Option<bool>,
    due_days: Option<u16>,
    grace_days: Option<u16>,
    retry_days: Option<Vec<u16>>,
    notice_days: Option<u16>,
    minimum_minor: Option<u64>,
    events_tenant: Option<Option<TenantId>>,
}

request_schemas!(Update = "UpdateBillingTerms");

impl PartyChange {
    pub(crate) fn read(item: Item<'_, '_>) -> Option<Self> {
        let address = |text: &str| {
            let is_valid = text.is_empty() || Mail::is_address(text);
            is_valid.then(|| text.to_owned()).ok_or("must be a mail address")
        };
        item.object(|object| {
            Some(Self {
                name: object.optional("name", |it| it.text(0..=200)),
                address: object
                    .optional("address", |it| it.about("It may have several lines").text(0..=500)),
                tax_id: object.optional("tax_id", |it| it.text(0..=64)),
                email: object
                    .optional("email", |it| it.example("billing@example.com").parsed(address)),
            })
        })
    }

    pub(crate) fn over(self, old: Party) -> Party {
        Party {
            name: self.name.unwrap_or(old.name),
            address: self.address.unwrap_or(old.address),
            tax_id: self.tax_id.unwrap_or(old.tax_id),
            email: self.email.unwrap_or(old.email),
        }
    }
}

impl FromShape for Update {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let days = |about| move |it: Item<'_, '_>| it.about(about).integer(0..=365);
        Some(Self {
            currency: object.optional("currency", |it| {
                it.about("It stays once the books have an amount")
                    .example("USD")
                    .parsed(terms::currency)
            }),
            seller: object.optional("seller", PartyChange::read),
            footer: object
                .optional("footer", |it| it.about("The end of each invoice").text(0..=1000)),
            collects: object.optional("collect", |it| {
                it.about("Charge, remind and suspend for the invoices from now on").boolean()
            }),
            due_days: object.optional("due_days", days("From an invoice to its due date")),
            grace_days: object.optional("grace_days", days("From the reminder to the suspension")),
            retry_days: object.optional("retry_days", |it| {
                it.about("The pause after each declined charge")
                    .list(0..=8, |it| it.integer(1..=60))
            }),
            notice_days: object.optional("notice_days", days("The least notice of new prices")),
            minimum_minor: object.optional("minimum_minor", |it| {
                it.about("A smaller debt is carried forward").integer(0..=10_000_000)
            }),
            events_tenant: object.nullable("events_tenant", |it| {
                it.about("Your own tenant, whose feed gets all entries").parsed(TenantId::parse)
            }),
        })
    }
}

impl Update {
    fn over(self, old: Terms) -> Terms {
        Terms {
            version: old.version + 1,
            seller: self.seller.unwrap_or_default().over(old.seller),
            currency: self.currency.unwrap_or(old.currency),
            footer: self.footer.unwrap_or(old.footer),
            collects: self.collects.unwrap_or(old.collects),
            due_days: self.due_days.unwrap_or(old.due_days),
            grace_days: self.grace_days.unwrap_or(old.grace_days),
            retry_days: self.retry_days.unwrap_or(old.retry_days),
            notice_days: self.notice_days.unwrap_or(old.notice_days),
            minimum_minor: self.minimum_minor.unwrap_or(old.minimum_minor),
            events_tenant: self.events_tenant.unwrap_or(old.events_tenant),
        }
    }

    async fn check(&self, app: &App, old: &Terms) -> Result<(), Problem> {
        if let Some(Some(tenant)) = self.events_tenant
            && let Err(problem) = app.fetch(web::reads::tenant(tenant)).await
        {
            let is_missing = problem.code() == Code::NotFound;
            return Err(if is_missing {
                Problem::invalid("/events_tenant", "is no tenant")
            } else {
                problem
            });
        }
        let has_money = |report: &Report| matches!(report, Report::Summary(it) if it.has_money);
        if self.currency.as_ref().is_some_and(|new| *new != old.currency)
            && booking::of_all_shards(app, &Query::Summary).await?.iter().any(has_money)
        {
            return Err(conflict(format!(
                "the books have amounts in {}, so the currency stays",
                old.currency
            )));
        }
        Ok(())
    }
}

/// The terms on which the cluster sells
#[utoipa::path(get, path = PATH, tag = "books", operation_id = "books_terms",
    responses((status = 200, description = "The terms", body = BillingTerms)))]
async fn get(app: App, _: Operator) -> Result<axum::Json<BillingTerms>, Problem> {
    Ok(axum::Json(newest(&app).await?.into()))
}

/// Change the terms. Closed invoices keep theirs
#[utoipa::path(patch, path = PATH, tag = "books", operation_id = "books_set_terms",
    responses((status = 200, description = "The terms", body = BillingTerms),
        (status = 409, response = ProblemResponse)))]
async fn update(app: App, operator: Operator, body: Json<Update>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let old = newest(&app).await?;
    body.value.check(&app, &old).await?;
    let command = nodes::Command::SetTerms(Box::new(body.value.over(old)));
    let written = app.propose_meta(command, &write, None, StatusCode::OK).await?;
    // Owners that are not reached adopt them by themselves.
    let terms = spread(&app).await.map_err(|problem| problem.outcome(Outcome::Unknown))?;
    Ok(written.respond(StatusCode::OK, &BillingTerms::from(terms)))
}

async fn spread(app: &App) -> Result<Terms, Problem> {
    let terms = newest(app).await?;
    app.propose_to_all_shards(Command::Terms(Box::new(terms.clone()))).await?;
    Ok(terms)
}

async fn newest(app: &App) -> Result<Terms, Problem> {
    app.sync_map().await?;
    Ok(app.system.router.terms())
}
