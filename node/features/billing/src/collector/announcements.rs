//! Tells the operator and the customer of new entries.

use actors::outbox::Mail;
use api::books::BookEntry;
use protocol::billing::books::{self, Listed, Listing, Position, Statement, Value};
use protocol::billing::entries::Entry;
use protocol::billing::{Query, Report};
use protocol::outbox::Event;
use protocol::people::{FixedRole, User};
use protocol::records::{Transaction, Write};
use protocol::webhooks::BOOKS_ENTRY;
use web::app::App;
use web::error::{Problem, internal};
use web::users::{Settings, send_mail};

use super::mails::{Context, Letter};
use crate::{booking, links, reports};

const ENTRIES_MAX: u32 = 32;
const ADMINS_MAX: usize = 5;
const MAIL_LIFE_DAYS: u16 = 7;

/// The oldest entries of the statement that are not announced.
pub(super) async fn next(app: &App, statement: &Statement) -> Result<Vec<Entry>, Problem> {
    let Statement { id, customer, .. } = statement;
    let after = Some(Position { customer: *id, number: customer.announced, id: String::new() });
    let listing = Listing {
        of: Listed::Entries,
        customer: Some(*id),
        since: None,
        before: None,
        after,
        limit: ENTRIES_MAX,
    };
    let report = reports::report(app, *id, Query::Books(books::Query::List(listing))).await?;
    let Report::Books(books::Report::Page(page)) = report else { return Err(internal(())) };
    let entries = page
        .rows
        .into_iter()
        .filter_map(|row| if let Value::Entry(entry) = row.value { Some(entry) } else { None });
    Ok(entries.filter(|entry| entry.number <= customer.entries).collect())
}

/// Publishes entries in the feed of the operator's tenant. After a failover one can be there twice.
pub(super) async fn forward(
    app: &App,
    statement: &Statement,
    entries: &[Entry],
) -> Result<(), Problem> {
    let Some(tenant) = statement.terms.events_tenant.filter(|_| !entries.is_empty()) else {
        return Ok(());
    };
    let mut transaction = Transaction::default();
    for entry in entries {
        let shown = BookEntry::of(
            statement.id,
            &statement.customer.name,
            &statement.terms.currency,
            entry.clone(),
        );
        transaction.writes.push(Write::Publish(Event::new(BOOKS_ENTRY, &shown).map_err(internal)?));
    }
    if let Err(refusal) = app.propose_transaction(tenant, transaction).await?.outcome() {
        tracing::warn!(%tenant, %refusal, "entries not published: see events_tenant of the terms");
    }
    Ok(())
}

/// The mails for some entries. Only a cluster that collects sends any.
pub(super) async fn mails(
    app: &App,
    statement: &Statement,
    entries: &[Entry],
) -> Result<Vec<Write>, Problem> {
    let settings = app.feature::<Settings>()?;
    let is_wanted = settings.has_mail && statement.terms.collects && !entries.is_empty();
    let Some(tenant) = statement.tenant.as_ref().filter(|_| is_wanted) else {
        return Ok(Vec::new());
    };
    let recipients = recipients(app, statement).await?;
    let mut context = Context {
        statement,
        tenant,
        listed: app.map()?.plans.get(&tenant.plan.name).cloned(),
        invoice: None,
        payment: None,
        link: links::of(app, statement)?,
        console: format!("{}/console/#/billing", settings.public_url(app)?),
    };
    let mut writes = Vec::new();
    for entry in entries {
        context.invoice = match entry.invoice {
            Some(number) => Some(reports::invoice(app, tenant.id, Query::Invoice(number)).await?.0),
            None => None,
        };
        context.payment =
            booking::payment(app, tenant.id, entry.payment.as_deref().unwrap_or_default()).await?;
        let Some(Letter { subject, text }) = context.letter(entry) else { continue };
        for to in &recipients {
            let expires_at = statement.now.plus_days(MAIL_LIFE_DAYS);
            let mail = Mail {
                kind: format!("mail.{}", entry.kind.name()),
                to: to.clone(),
                subject: subject.clone(),
                text: text.clone(),
                expires_at,
            };
            writes.push(send_mail(app, tenant.id, &mail)?);
        }
    }
    Ok(writes)
}

/// The address of the buyer, or else those of the tenant's admins.
async fn recipients(app: &App, statement: &Statement) -> Result<Vec<String>, Problem> {
    let buyer = &statement.customer.details.buyer;
    if !buyer.email.is_empty() {
        return Ok(vec![buyer.email.clone()]);
    }
    let mut admins = Vec::new();
    let mut pages = app.pages::<User>(statement.id, None);
    while admins.len() < ADMINS_MAX
        && let Some(page) = pages.next().await?
    {
        let users = page.iter().filter_map(|(_, record)| record.value::<User>().ok());
        let active = users
            .filter(|user| user.role.as_str() == FixedRole::Admin.name() && !user.is_suspended);
        admins.extend(active.filter_map(|user| user.email));
    }
    admins.truncate(ADMINS_MAX);
    Ok(admins)
}
