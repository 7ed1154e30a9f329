//! `/v1/signed/pay`: the link of a mail, which leads to a page for all that a customer owes at that moment. Stripe's
//! pages expire within a day, so a mail cannot have one.

use axum::http::Method;
use axum::response::{IntoResponse as _, Redirect};
use axum::routing::MethodFilter;
use protocol::audit::RequestInfo;
use protocol::billing::Query;
use protocol::billing::books::Statement;
use protocol::billing::payments::{Order, Payment, Source, Status};
use protocol::id::InvoiceId;
use web::app::App;
use web::error::{HttpResult, Problem};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::signed::{self, Origin, Signed};
use web::users::Settings;

use crate::booking::{self, Changes, conflict};
use crate::notices::AMOUNT_MINOR_MAX;
use crate::payments::{self, Hints, pages};
use crate::provider::Provider;
use crate::{methods, reports};

const PATH: &str = "/v1/signed/pay";
const LIFE_DAYS: u16 = 90;
/// A page with less time left is not shown again.
const PAGE_LEFT_MS_MIN: u64 = 600_000;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(follow), Guards::OPEN).undescribed(
        PATH,
        signed::refusing(MethodFilter::PUT),
        Guards::OPEN,
    )
}

/// `None` if the provider has no pages.
pub(crate) fn of(app: &App, statement: &Statement) -> Result<Option<String>, Problem> {
    if !Provider::on(app).is_ok_and(|it| it.stripe.is_some() || it.checkout_url.is_some()) {
        return Ok(None);
    }
    let origin = Origin(app.feature::<Settings>()?.public_url(app)?);
    origin.sign(app, &Method::GET, PATH, statement.id, statement.now.plus_days(LIFE_DAYS)).map(Some)
}

/// The order for the collected debts of a customer. It names the newest of their invoices.
pub(crate) async fn order_of_debts(app: &App, statement: &Statement) -> Result<Order, Problem> {
    let (number, debt) = statement.customer.collected().last().ok_or_else(Problem::not_found)?;
    let (invoice, _) = reports::invoice(app, statement.id, Query::Invoice(number)).await?;
    let amount_minor = Provider::on(app)?
        .payable(app, statement.customer.chargeable_minor())
        .min(AMOUNT_MINOR_MAX);
    let others = if statement.customer.chargeable_minor() > debt.amount_minor {
        " and earlier ones"
    } else {
        ""
    };
    Ok(Order {
        amount_minor,
        order_id: format!(
            "Invoice {}{others}",
            invoice.reference(statement.id).unwrap_or_default()
        ),
        invoice: Some(InvoiceId::of(statement.id, number).to_string()),
        plan: None,
    })
}

/// Pay the open invoices, by the link of a mail
#[utoipa::path(get, path = PATH, tag = "signed", operation_id = "signed_pay",
    params(("tenant" = String, Query), ("expires" = u64, Query), ("signature" = String, Query)),
    responses((status = 303, description = "To the page of the provider"),
        (status = 200, description = "Nothing is to pay", body = String, content_type = "text/plain"),
        (status = 403, response = ProblemResponse), (status = 409, response = ProblemResponse)))]
async fn follow(app: App, Signed(tenant): Signed) -> HttpResult {
    if let Some(stripe) = Provider::stripe(&app) {
        methods::customer(&app, stripe, tenant).await?;
    }
    for _ in 0..ATTEMPTS_MAX {
        let statement = booking::statement(&app, tenant).await?;
        if statement.customer.chargeable_minor() == 0 {
            return Ok("Nothing is to pay. Your payments have arrived or are on their way.\n"
                .into_response());
        }
        if let Some(payment) = payment(&app, &statement).await? {
            let url = pages::open(&app, tenant, payment).await?.url;
            return Ok(Redirect::to(&url.ok_or_else(|| conflict("the payment has no page"))?)
                .into_response());
        }
    }
    Err(contended())
}

/// The pending payment of an earlier visit, or a new one. `None` if the customer has changed.
async fn payment(app: &App, statement: &Statement) -> Result<Option<Payment>, Problem> {
    let order = order_of_debts(app, statement).await?;
    let is_open = |it: &&Payment| {
        it.source == Source::Link
            && it.order == order
            && it.status_at(statement.now.plus_ms(PAGE_LEFT_MS_MIN)) == Status::Pending
    };
    if let Some(open) = statement.live.iter().find(is_open) {
        return Ok(Some(open.clone()));
    }
    payments::check_rate(app, statement.id).await?;
    let payment = Payment {
        source: Source::Link,
        customer: statement.customer.provider_id.clone(),
        ..pages::pending(app, statement.id, order, &Hints::new())?
    };
    let mut changes = Changes::of_payment(payment.clone(), "")?;
    pages::make_way(app, statement, &payment, &mut changes).await?;
    let call = RequestInfo::of_system(PATH.to_owned());
    Ok(changes.commit(app, statement, Some(&call)).await?.then_some(payment))
}
