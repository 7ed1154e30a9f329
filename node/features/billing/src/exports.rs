//! `/v1/tenants/{id}/meter-export`: sends the meters of a tenant to those of its customer at Stripe.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use api::billing::{MeterExport, meters};
use api::records::DeletedRecord;
use axum::http::StatusCode;
use base::clock;
use protocol::billing::Query;
use protocol::operators::Right;
use protocol::prices::{Counts, Meter, Urgency};
use protocol::records::timers::{Action, Queue, Timer};
use protocol::records::{Check, Collection, RecordId, RecordKey, Transaction, Write};
use protocol::versions::ProtocolRange;
use protocol::{Name, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::Operator;
use web::error::{Code, HttpResult, Problem};
use web::json::{BodyDigests, FromShape, Json, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::replacing;
use web::query::Segments;

use self::ledger::Position;
use self::rejections::Rejection;
use self::series::Series;
use crate::provider::Provider;
use crate::reports::{self, NamedTenant};

mod ledger;
pub(crate) mod rejections;
pub(crate) mod runner;
mod series;

const ONE: &str = "/v1/tenants/{id}/meter-export";
const KEY: &str = "stripe";

pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::operator(Right::Read))
        .with(handler!(put), Guards::operator(Right::Tenants))
        .with(handler!(delete), Guards::operator(Right::Tenants))
}

/// The export of a tenant, as it is stored. A node of an earlier release drops the fields after `next_at`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Export {
    customer: Name,
    /// The totals of the tenant up to which each meter is exported or in `events`.
    reached: Counts,
    sent: Counts,
    /// An event is stored before its first attempt, so that each attempt is the same.
    events: Vec<Event>,
    meters: Vec<Meter>,
    error: Option<String>,
    next_at: Time,
    /// `reached` in the ledger. Empty before [`ProtocolRange::BOOKS`].
    #[serde(default)]
    positions: BTreeMap<Meter, Position>,
    /// The priorities that have a meter of their own at Stripe.
    #[serde(default)]
    apart: BTreeSet<Series>,
    rejection: Option<Rejection>,
}

/// Units that Stripe has not accepted yet.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Event {
    identifier: String,
    meter: Meter,
    value: u64,
    at: Time,
    /// `None` for units that were not read from the ledger.
    urgency: Option<Urgency>,
}

impl Collection for Export {
    const NAME: &'static str = "meter_exports";
    const IS_PERSONAL: bool = false;
    const RECORDS_MAX: u64 = 1;

    fn key(&self) -> RecordKey {
        RecordKey::constant(KEY)
    }

    fn timer(&self) -> Option<Timer> {
        Some(Timer { due: self.next_at, action: Action::Wake(Queue::MeterExports) })
    }
}

impl Export {
    async fn find(app: &App, tenant: TenantId) -> Result<Option<(Self, u64)>, Problem> {
        app.find(tenant, RecordKey::constant(KEY)).await
    }

    /// The units of a meter that are in no event yet.
    fn new_units(&self, totals: &Counts, meter: Meter) -> u64 {
        let of = |counts: &Counts| counts.get(&meter).copied().unwrap_or(0);
        of(totals).saturating_sub(of(&self.reached))
    }

    /// Finds the meters in the ledger that have only a total, as soon as no node would forget the result.
    async fn locate(&mut self, app: &App, tenant: TenantId) -> Result<(), Problem> {
        if app.check_protocol(ProtocolRange::BOOKS).is_err() {
            return Ok(());
        }
        for &meter in &self.meters {
            if let Entry::Vacant(position) = self.positions.entry(meter) {
                let reached = self.reached.get(&meter).copied().unwrap_or(0);
                position.insert(Position::after(app, tenant, meter, reached).await?);
            }
        }
        Ok(())
    }

    /// Goes on with the meters that an earlier link had too.
    fn resume(&mut self, mut earlier: Self) {
        for meter in earlier.meters {
            self.reached.insert(meter, earlier.reached.get(&meter).copied().unwrap_or(0));
        }
        earlier.events.retain(|event| self.meters.contains(&event.meter));
        earlier.positions.retain(|meter, _| self.meters.contains(meter));
        self.sent = earlier.sent;
        self.events = earlier.events;
        self.positions = earlier.positions;
    }

    fn shown(&self, totals: &Counts) -> MeterExport {
        let new = self.meters.iter().map(|&meter| (meter, self.new_units(totals, meter)));
        let mut unsent: Counts = new.collect();
        for event in &self.events {
            *unsent.entry(event.meter).or_default() += event.value;
        }
        MeterExport {
            customer: self.customer.to_string(),
            sent: meters(&self.sent),
            unsent: meters(&unsent),
            error: self.error.clone().or_else(|| self.rejection.as_ref().map(Rejection::to_string)),
            next_at: self.next_at.to_string(),
        }
    }
}

async fn totals(app: &App, tenant: TenantId) -> Result<Counts, Problem> {
    Ok(reports::figures(app, tenant, Query::Totals).await?.meters)
}

/// The export of a tenant's meters to Stripe, with the units that have not arrived there
#[utoipa::path(get, path = ONE, tag = "tenants", operation_id = "meter_export_get",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 200, description = "The export", body = MeterExport)))]
async fn get(app: App, _: Operator, path: NamedTenant) -> Result<axum::Json<MeterExport>, Problem> {
    let Segments((tenant,)) = path?;
    let (export, _) = Export::find(&app, tenant).await?.ok_or_else(Problem::not_found)?;
    Ok(axum::Json(export.shown(&totals(&app, tenant).await?)))
}

/// Body of `PUT`.
#[derive(Debug)]
struct Link {
    customer: Name,
    meters: Vec<Meter>,
    apart: BTreeSet<Series>,
}

request_schemas!(Link = "PutMeterExport");

impl FromShape for Link {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let customer = object.required("customer", |id| {
            id.about("The id of the customer at Stripe").example("cus_123").parsed(Name::parse)
        });
        let names: Vec<_> = Series::all().into_iter().map(Series::name).collect();
        let words: Vec<_> = names.iter().map(String::as_str).zip(Series::all()).collect();
        let series = object.required("meters", |meters| {
            let meters = meters
                .about("Each needs a meter at Stripe whose event is named `skep_` and the meter");
            meters.list(1..=words.len(), |meter| meter.one_of(&words))
        });
        let mut series: BTreeSet<Series> = series?.into_iter().collect();
        let meters = series.iter().filter(|it| it.urgency == Urgency::Normal).map(|it| it.meter);
        let meters = meters.collect();
        series.retain(|it| it.urgency != Urgency::Normal);
        Some(Self { customer: customer?, meters, apart: series })
    }
}

/// Export the usage of a tenant from now on; 409 unless the provider is Stripe
#[utoipa::path(put, path = ONE, tag = "tenants", operation_id = "meter_export_put",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 200, description = "The export", body = MeterExport),
        (status = 409, response = ProblemResponse)))]
async fn put(app: App, operator: Operator, path: NamedTenant, body: Json<Link>) -> HttpResult {
    let write = operator.idempotent_write(body.digests);
    let Segments((tenant,)) = path?;
    let Link { customer, meters, apart } = &body.value;
    for series in apart {
        app.check_protocol(ProtocolRange::BOOKS)?;
        if !meters.contains(&series.meter) {
            let reason = format!("has {} without {}", series.name(), series.meter);
            return Err(Problem::invalid("/meters", reason));
        }
    }
    meters.iter().try_for_each(|meter| app.check_protocol(meter.protocol()))?;
    let decide = || async {
        let totals = totals(&app, tenant).await?;
        if Provider::on(&app)?.stripe.is_none() {
            return Err(Problem::new(Code::Conflict).detail("the payment provider is not Stripe"));
        }
        let mut export = Export {
            customer: customer.clone(),
            reached: totals.clone(),
            sent: Counts::new(),
            events: Vec::new(),
            meters: meters.clone(),
            error: None,
            next_at: clock::now(),
            positions: BTreeMap::new(),
            apart: apart.clone(),
            rejection: None,
        };
        let earlier = Export::find(&app, tenant).await?;
        let version = earlier.as_ref().map_or(0, |(_, version)| *version);
        if let Some((earlier, _)) = earlier {
            export.resume(earlier);
        }
        export.locate(&app, tenant).await?;
        Ok((replacing(&export, version)?, export.shown(&totals)))
    };
    let (written, shown) = app.commit_for_operator(tenant, &write, decide).await?;
    Ok(written.respond(StatusCode::OK, &shown))
}

/// End the export. Units that are not sent yet stay unsent
#[utoipa::path(delete, path = ONE, tag = "tenants", operation_id = "meter_export_delete",
    params(("id" = String, Path, description = "The tenant")),
    responses((status = 200, description = "It has ended", body = DeletedRecord)))]
async fn delete(app: App, operator: Operator, path: NamedTenant) -> HttpResult {
    let write = operator.idempotent_write(BodyDigests::of_nothing());
    let Segments((tenant,)) = path?;
    let decide = || async {
        let id = RecordId::of::<Export>(RecordKey::constant(KEY));
        let checks = vec![(id.clone(), Check::Exists)];
        Ok((Transaction { checks, writes: vec![Write::Delete(id)], ..Transaction::default() }, ()))
    };
    let (written, ()) = app.commit_for_operator(tenant, &write, decide).await?;
    Ok(written.respond(StatusCode::OK, &DeletedRecord { id: KEY.to_owned(), deleted: true }))
}
