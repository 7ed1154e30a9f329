//! The mails to users: invitation, reset, new address and welcome. They are plain text, and the only text of a tenant in
//! them is its name, which is one line.

use actors::outbox::Mail;
use base::clock;
use protocol::people::User;
use protocol::tenants::Tenant;
use protocol::{TenantId, Time};
use web::app::App;
use web::error::{Problem, internal};
use web::users::Settings;

use crate::tokens::{LinkToken, Purpose};

const HOUR_MS: u64 = 3_600_000;
pub(crate) const WEEK_MS: u64 = 7 * 24 * HOUR_MS;

pub(crate) fn invitation(app: &App, tenant: &Tenant, user: &User) -> Result<Mail, Problem> {
    let expires_at = clock::now().plus_ms(WEEK_MS);
    let link = link(app, tenant.id, user, Purpose::Mailed, expires_at)?;
    let text = format!(
        "You are invited to \"{}\" ({}) on skep.\n\nChoose your password here:\n\n{link}\n\n\
         The link works once and for 7 days.\nIf you expect no invitation, ignore this mail.\n",
        tenant.name, tenant.id
    );
    let subject = "Your invitation to skep".to_owned();
    Ok(Mail { kind: "mail.invitation".to_owned(), to: address(user)?, subject, text, expires_at })
}

/// One mail with a link for each account of an address.
pub(crate) fn reset(app: &App, accounts: &[(Tenant, User)]) -> Result<Mail, Problem> {
    let expires_at = clock::now().plus_ms(HOUR_MS);
    let mut text = "Somebody has asked for a new password for this address on skep.\n\n".to_owned();
    for (tenant, user) in accounts {
        let link = link(app, tenant.id, user, Purpose::Mailed, expires_at)?;
        text += &format!("Choose one for \"{}\" ({}):\n\n{link}\n\n", tenant.name, tenant.id);
    }
    text += "A link works once and for an hour.\nIf you have not asked, ignore this mail.\n";
    let (_, first) = accounts.first().ok_or_else(|| internal(()))?;
    let subject = "A new password for skep".to_owned();
    Ok(Mail { kind: "mail.reset".to_owned(), to: address(first)?, subject, text, expires_at })
}

/// The mail to the pending address of a user.
pub(crate) fn verification(app: &App, tenant: &Tenant, user: &User) -> Result<Mail, Problem> {
    let expires_at = clock::now().plus_ms(24 * HOUR_MS);
    let link = link(app, tenant.id, user, Purpose::Address, expires_at)?;
    let text = format!(
        "Confirm this address for \"{}\" ({}) on skep:\n\n{link}\n\n\
         The link works once and for a day.\nIf you have not asked, ignore this mail.\n",
        tenant.name, tenant.id
    );
    let to = user.pending_email.clone().ok_or_else(|| internal(()))?;
    let subject = "Confirm your address for skep".to_owned();
    Ok(Mail { kind: "mail.verification".to_owned(), to, subject, text, expires_at })
}

pub(crate) fn welcome(app: &App, tenant: &Tenant, user: &User) -> Result<Mail, Problem> {
    let url = app.feature::<Settings>()?.public_url(app)?;
    let text = format!(
        "The trial of \"{}\" ({}) on skep has begun.\n\nSign in with this address:\n\n{url}/console/\n",
        tenant.name, tenant.id
    );
    let subject = "Welcome to skep".to_owned();
    let expires_at = clock::now().plus_ms(WEEK_MS);
    Ok(Mail { kind: "mail.welcome".to_owned(), to: address(user)?, subject, text, expires_at })
}

/// The token is in the fragment, which a browser sends to no server.
pub(crate) fn link(
    app: &App,
    tenant: TenantId,
    user: &User,
    purpose: Purpose,
    expires_at: Time,
) -> Result<String, Problem> {
    let url = app.feature::<Settings>()?.public_url(app)?;
    let token = LinkToken { tenant, user: user.name.clone(), expires_at };
    let page = if purpose == Purpose::Address { "email" } else { "password" };
    Ok(format!("{url}/console/#/{page}?token={}", token.text(&app.pepper()?, user, purpose)))
}

fn address(user: &User) -> Result<String, Problem> {
    user.email.clone().ok_or_else(|| internal(()))
}
