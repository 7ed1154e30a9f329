//! The purchase of a plan, which the billing calls of APFA and `SentinelDF` share.

use axum::http::StatusCode;
use billing::payments::{self, Hints};
use web::app::{App, CommittedWrite};
use web::auth::{Caller, KEYS_WRITE};
use web::error::Problem;
use web::json::{FromShape, Json, Object, request_schemas};

/// The name of a plan.
#[derive(Debug)]
pub(crate) struct Tier(String);

request_schemas!(Tier = "BuyTier");

impl FromShape for Tier {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        object
            .required("tier", |name| name.about("A plan of payments.plans").text(1..=200))
            .map(Self)
    }
}

/// Begins the payment for the first month of a plan.
pub(crate) async fn buy(
    app: &App,
    payer: &Caller<KEYS_WRITE>,
    body: Json<Tier>,
) -> Result<(CommittedWrite, api::billing::Payment), Problem> {
    let write = payer.idempotent_write(body.digests);
    let order = payments::order_of_plan(app, &body.value.0).await?;
    let order = order.ok_or_else(|| Problem::invalid("/tier", "is not a plan on offer"))?;
    let (written, payment) =
        payments::place(app, order, &Hints::new(), payer, &write, StatusCode::OK).await?;
    Ok((written, payments::shown(payment)))
}
