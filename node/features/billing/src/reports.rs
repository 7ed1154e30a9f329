//! Reads and changes the account of a tenant at its owner.

use axum::http::StatusCode;
use protocol::TenantId;
use protocol::billing::books::{self, Listed, Listing, Value};
use protocol::billing::{Amount, Command, Figures, Invoice, Query, Report, RowId};
use protocol::id::InvoiceId;
use protocol::versions::ProtocolRange;
use web::app::{App, CommittedWrite};
use web::error::{Problem, internal};
use web::idempotency::IdempotentWrite;
use web::query::Segments;
use web::{boxed, reads};

/// The tenant in the path of an operator's route.
pub(crate) type NamedTenant = Result<Segments<(TenantId,)>, Problem>;

/// The answer of the owner to a query.
#[boxed]
pub async fn report(app: &App, tenant: TenantId, query: Query) -> Result<Report, Problem> {
    Ok(app.fetch(reads::billing(tenant, query)).await?.value)
}

/// The answer to a query for figures.
#[boxed]
pub async fn figures(app: &App, tenant: TenantId, query: Query) -> Result<Figures, Problem> {
    let Report::Figures(figures) = report(app, tenant, query).await? else {
        return Err(internal(()));
    };
    Ok(figures)
}

/// The answer to a query for one invoice, with the rows if the query asks for them.
#[boxed]
pub async fn invoice(
    app: &App,
    tenant: TenantId,
    query: Query,
) -> Result<(Invoice, Vec<(RowId, Amount)>), Problem> {
    let Report::Invoice(invoice, rows) = report(app, tenant, query).await? else {
        return Err(internal(()));
    };
    Ok((invoice, rows))
}

/// The answer to a query for several invoices.
#[boxed]
pub async fn invoices(app: &App, tenant: TenantId, query: Query) -> Result<Vec<Invoice>, Problem> {
    let Report::Invoices(invoices) = report(app, tenant, query).await? else {
        return Err(internal(()));
    };
    Ok(invoices)
}

/// An invoice by its id, or by the number that people see.
#[boxed]
pub(crate) async fn named_invoice(
    app: &App,
    tenant: TenantId,
    name: &str,
) -> Result<Invoice, Problem> {
    if !name.contains('-') {
        return Ok(invoice(app, tenant, Query::Invoice(number_of(tenant, name)?)).await?.0);
    }
    app.check_protocol(ProtocolRange::BOOKS)?;
    let mut listing = Listing {
        of: Listed::Invoices(None),
        customer: Some(tenant),
        since: None,
        before: None,
        after: None,
        limit: u32::MAX,
    };
    loop {
        let query = Query::Books(books::Query::List(listing.clone()));
        let Report::Books(books::Report::Page(page)) = report(app, tenant, query).await? else {
            return Err(internal(()));
        };
        for row in page.rows {
            if let Value::Invoice { invoice, .. } = row.value
                && invoice.reference(tenant).is_some_and(|it| it.eq_ignore_ascii_case(name))
            {
                return Ok(invoice);
            }
        }
        listing.after = Some(page.next.ok_or_else(Problem::not_found)?);
    }
}

/// The number of a tenant's invoice; 404 for any other text.
pub(crate) fn number_of(tenant: TenantId, id: &str) -> Result<u64, Problem> {
    InvoiceId::parse(id).ok().and_then(|id| id.number(tenant)).ok_or_else(Problem::not_found)
}

/// Proposes a command that creates something.
pub(crate) async fn create(
    app: &App,
    tenant: TenantId,
    command: Command,
    write: &IdempotentWrite,
) -> Result<CommittedWrite, Problem> {
    let command = protocol::Command::Billing(tenant, command);
    let written =
        app.propose(tenant, command, write, None, StatusCode::CREATED).await?.written()?;
    crate::booking::await_journal(app, tenant).await;
    Ok(written)
}
