//! Tells users by mail that a document was shared with them. The mails enter the outbox in one transaction with the
//! record that limits them, so concurrent requests neither repeat a mail nor exceed a limit.

use actors::outbox::Mail;
use base::clock;
use base::host_names::folded_address;
use protocol::Time;
use protocol::documents::{Access, Document};
use protocol::id::DocumentId;
use protocol::records::{Admission, Collection as _, Transaction};
use tracing::warn;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_WRITE};
use web::error::{Problem, internal};
use web::optimistic::{ATTEMPTS_MAX, contended};
use web::users::{self, Settings};

use super::sent::{DAY_MS, SentMail, SentMails};

/// Most characters of a title or a sender, so that a mail has little room for a message of the tenant.
const QUOTE_CHARS_MAX: usize = 100;

/// The mails of one committed change of an access.
pub(super) struct Notification<'a> {
    pub(super) app: &'a App,
    pub(super) caller: &'a Caller<DOCUMENTS_WRITE>,
    pub(super) id: DocumentId,
    pub(super) access_version: u64,
    pub(super) idempotency_key: Option<&'a str>,
}

impl Notification<'_> {
    /// Mails the users who had no grant before, and returns the number of mails. A failure is only logged, because
    /// the access is already changed.
    pub(super) async fn send(&self, before: &Document, access: &Access) -> usize {
        self.try_send(before, access).await.unwrap_or_else(|problem| {
            warn!(tenant = %self.caller.tenant, code = ?problem.code(), "mails about a shared document not sent");
            0
        })
    }

    /// For a repeated request: the number of mails of the first one.
    pub(super) async fn count_sent(&self) -> Result<usize, Problem> {
        let (sent, _) = self.read_sent().await?;
        Ok(sent.count_of(self.request()?))
    }

    async fn try_send(&self, before: &Document, access: &Access) -> Result<usize, Problem> {
        let settings = self.app.feature::<Settings>()?;
        if !settings.has_mail {
            return Ok(0);
        }
        let link = format!("{}/console/#/documents/{}", settings.public_url(self.app)?, self.id);
        let sender =
            self.caller.user().map(|it| it.email.as_deref().unwrap_or_else(|| it.id.name.as_str()));
        let text = text(sender, before.title.as_deref(), &link);
        let addresses = self.new_addresses(&before.access, access).await?;
        let mails = Vec::from_iter(addresses.into_iter().map(|to| Mail {
            kind: "mail.share".to_owned(),
            to,
            subject: "A document was shared with you on skep".to_owned(),
            text: text.clone(),
            expires_at: clock::now().plus_ms(DAY_MS),
        }));
        self.enqueue(&mails).await
    }

    async fn new_addresses(
        &self,
        before: &Access,
        access: &Access,
    ) -> Result<Vec<String>, Problem> {
        let sender = self.caller.user().map(|user| &user.id);
        let grantees = access.grants.iter().map(|grant| &grant.user);
        let names: Vec<String> = grantees
            .filter(|&user| before.granted(user).is_none() && Some(user) != sender)
            .map(|user| user.name.to_string())
            .collect();
        let accounts = users::by_names(self.app, self.caller.tenant, names).await?;
        let active = accounts.into_iter().flatten().filter(|account| {
            !account.user.is_suspended && access.granted(&account.id()).is_some()
        });
        Ok(active.filter_map(|account| account.user.email).collect())
    }

    /// Adds the mails that the limits admit to the outbox, and returns their number.
    async fn enqueue(&self, mails: &[Mail]) -> Result<usize, Problem> {
        let tenant = self.caller.tenant;
        for _ in 0..ATTEMPTS_MAX {
            let (mut sent, version) = self.read_sent().await?;
            // A suspended tenant may add grants while it restricts a document, but it must send no mail.
            let admission =
                Admission::Request { billing: self.caller.billing(self.app).0, units: 0 };
            let mut transaction = Transaction { admission, ..Transaction::default() };
            for mail in mails {
                if sent.admit(self.entry(&mail.to, clock::now())?) {
                    transaction.writes.push(users::send_mail(self.app, tenant, mail)?);
                }
            }
            let count = transaction.writes.len();
            if count == 0 {
                return Ok(0);
            }
            transaction.replace(&sent, version).map_err(internal)?;
            let proposed = self.app.propose_transaction(tenant, transaction).await?;
            if !proposed.is_changed() {
                return proposed.written().map(|_| count);
            }
        }
        Err(contended())
    }

    async fn read_sent(&self) -> Result<(SentMails, u64), Problem> {
        let key = SentMails::default().key();
        Ok(self.app.find::<SentMails>(self.caller.tenant, key).await?.unwrap_or_default())
    }

    fn entry(&self, address: &str, at: Time) -> Result<SentMail, Problem> {
        Ok(SentMail {
            at,
            address: self.digest(&folded_address(address))?,
            document: self.digest(&self.id.to_string())?,
            request: self.request()?,
        })
    }

    fn request(&self) -> Result<u64, Problem> {
        let key = self.idempotency_key.unwrap_or_default();
        self.digest(&format!("{} {} {key}", self.id, self.access_version))
    }

    fn digest(&self, text: &str) -> Result<u64, Problem> {
        let tenant = self.caller.tenant.0.to_be_bytes();
        Ok(self.app.digest(SentMails::NAME, &[&tenant, text.as_bytes()])?.prefix())
    }
}

fn text(sender: Option<&str>, title: Option<&str>, link: &str) -> String {
    let sender = one_line(sender.unwrap_or("An administrator"));
    let document =
        title.map_or_else(|| "a document".to_owned(), |it| format!("\"{}\"", one_line(it)));
    format!("{sender} has shared {document} with you on skep.\n\nSign in to open it:\n\n{link}\n")
}

/// Removes the characters that would begin a line or reverse the direction of the following text.
fn one_line(text: &str) -> String {
    let start: String = text.chars().take(QUOTE_CHARS_MAX).collect();
    let is_layout = |sign: char| {
        sign.is_control() || matches!(sign, '\u{2028}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
    };
    start.replace(is_layout, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_title_stays_in_its_line() {
        let mail = text(None, Some("<b>Lease</b>\nOpen\u{2028}this"), "https://skep.example");
        let first = "An administrator has shared \"<b>Lease</b> Open this\" with you on skep.";
        assert_eq!(mail.lines().next(), Some(first));
    }
}
