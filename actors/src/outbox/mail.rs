//! Mail in the outbox, and its delivery to the operator's SMTP server. The log has a mail only in encrypted form,
//! because it may contain a token.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use base::pepper::Pepper;
use lettre::message::header::ContentType;
use lettre::message::{Mailbox, Message as MimeMessage};
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use protocol::id::MessageId;
use protocol::outbox::{Event, Message};
use protocol::{TenantId, Time};
use raft::faults::{self, FaultKind};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use url::Url;

use super::receiver::{seal, unseal};

/// Longest time for one mail, from connecting to the server's last reply.
const TIMEOUT: Duration = Duration::from_secs(30);
/// One mail may have a wrong address. So many refusals in a row are rather about the sender.
const REFUSED_MAX: u32 = 3;
const REPLY_CHARS_MAX: usize = 300;

/// A mail in plain text to one address.
#[derive(Debug, Serialize, Deserialize)]
pub struct Mail {
    /// Its type in the list of the outbox, such as `mail.invitation`.
    pub kind: String,
    pub to: String,
    pub subject: String,
    pub text: String,
    /// The mail is useless after this time, and is no longer tried.
    pub expires_at: Time,
}

impl Mail {
    /// Whether mail can be sent to a text.
    #[must_use]
    pub fn is_address(text: &str) -> bool {
        text.parse::<Address>().is_ok()
    }

    /// The message for the outbox of a tenant. Its URL orders the mails to one address without showing it.
    #[must_use]
    pub fn message(&self, pepper: &Pepper, tenant: TenantId, id: MessageId) -> Option<Message> {
        let recipient = pepper.digest("mail", &[&tenant.0.to_be_bytes(), self.to.as_bytes()]);
        let sealed = seal(pepper, tenant, &serde_json::to_vec(self).ok()?)?;
        let event = Event::Mail { kind: self.kind.clone(), sealed };
        Some(Message { id, url: format!("mail:{:016x}", recipient.prefix()), event })
    }

    pub(super) fn open(pepper: &Pepper, tenant: TenantId, sealed: &str) -> Option<Self> {
        serde_json::from_slice(&unseal(pepper, tenant, sealed)?).ok()
    }
}

/// Why a mail was not accepted. The text has no address, because all readers of the outbox see it.
#[derive(Debug)]
pub(super) enum MailError {
    Temporary(String),
    Permanent(String),
}

/// The SMTP server of the operator.
#[derive(Clone)]
pub struct Mailer {
    transport: AsyncSmtpTransport<Tokio1Executor>,
    from: Mailbox,
    /// Mails in a row that the server has refused for good.
    refused: Arc<AtomicU32>,
}

impl std::fmt::Debug for Mailer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Mailer")
    }
}

impl Mailer {
    /// The mailer of the settings `mail.url` and `mail.from`. An error never quotes the URL, which may have a password.
    pub fn new(url: &str, from: &str) -> Result<Self, &'static str> {
        const BAD_URL: &str = "mail.url must be smtp://HOST[:PORT] or smtps://HOST[:PORT]";
        let from: Mailbox = from.parse().map_err(|_| "mail.from must be a mail address")?;
        let parsed = Url::parse(url).map_err(|_| BAD_URL)?;
        let host = parsed.host_str().ok_or(BAD_URL)?;
        let mut builder =
            AsyncSmtpTransport::<Tokio1Executor>::from_url(url).map_err(|_| BAD_URL)?;
        if parsed.scheme() == "smtp" && parsed.query().is_none() {
            let tls = TlsParameters::new(host.to_owned()).map_err(|_| BAD_URL)?;
            builder = builder.tls(if parsed.password().is_some() {
                Tls::Required(tls)
            } else {
                Tls::Opportunistic(tls)
            });
        }
        // Relays refuse the default `[127.0.0.1]`, and the unqualified name that a container has.
        if parsed.path().len() <= 1 {
            let domain = from.email.domain();
            let name = url::Host::parse(domain)
                .map_or_else(|_| domain.to_owned(), |host| host.to_string());
            builder = builder.hello_name(ClientId::Domain(name));
        }
        Ok(Self { transport: builder.build(), from, refused: Arc::default() })
    }

    /// Every attempt has the same `Message-ID`, by which a mail program drops a second copy.
    pub(super) async fn send(&self, id: MessageId, mail: Mail) -> Result<(), MailError> {
        let unwritable = || MailError::Permanent("the mail cannot be written".to_owned());
        let message = MimeMessage::builder()
            .from(self.from.clone())
            .to(Mailbox::new(None, mail.to.parse().map_err(|_| unwritable())?))
            .subject(mail.subject.replace(char::is_control, " "))
            .message_id(Some(format!("<{id}@{}>", self.from.email.domain())))
            .header(ContentType::TEXT_PLAIN)
            .body(mail.text)
            .map_err(|_| unwritable())?;
        let sent = self.transmit(message).await;
        faults::set(FaultKind::Mail, self.fault_in(&sent));
        sent
    }

    fn fault_in(&self, sent: &Result<(), MailError>) -> Option<String> {
        match sent {
            Ok(()) => {
                self.refused.store(0, Ordering::Relaxed);
                None
            }
            Err(MailError::Temporary(why)) => Some(format!("mail waits: {why}")),
            Err(MailError::Permanent(why)) => {
                let refused = self.refused.fetch_add(1, Ordering::Relaxed).saturating_add(1);
                (refused >= REFUSED_MAX)
                    .then(|| format!("{refused} mails in a row were refused: {why}"))
            }
        }
    }

    async fn transmit(&self, message: MimeMessage) -> Result<(), MailError> {
        let deadline = Instant::now() + TIMEOUT;
        let Ok(sent) = timeout_at(deadline, self.transport.send(message)).await else {
            return Err(MailError::Temporary("the mail server did not answer in time".to_owned()));
        };
        let Err(error) = sent else { return Ok(()) };
        let Some(status) = error.status() else {
            return Err(MailError::Temporary(format!("the mail server cannot be used: {error}")));
        };
        let text = std::error::Error::source(&error).map(ToString::to_string).unwrap_or_default();
        let status: u16 = status.into();
        match refusal(status, &text) {
            // 554 is also the greeting of a server that takes no mail at all, and the error does not name its step.
            MailError::Permanent(why) if status == 554 => {
                let greeted = timeout_at(deadline, self.transport.test_connection()).await;
                let is_serving = matches!(greeted, Ok(Ok(true)));
                Err(if is_serving { MailError::Permanent(why) } else { MailError::Temporary(why) })
            }
            refused @ (MailError::Permanent(_) | MailError::Temporary(_)) => Err(refused),
        }
    }
}

fn refusal(status: u16, text: &str) -> MailError {
    let words = text
        .split_whitespace()
        .map(|word| if word.contains('@') || word.contains("sk_") { "…" } else { word });
    let words = Vec::from_iter(words).join(" ");
    let text =
        String::from_iter(words.chars().filter(|sign| !sign.is_control()).take(REPLY_CHARS_MAX));
    let reason = format!("the mail server answered {status} {text}");
    if is_about_the_mail(status, &text) {
        MailError::Permanent(reason)
    } else {
        MailError::Temporary(reason)
    }
}

/// Whether a reply refuses this mail for good. The operator can correct a refused login, and a refusal by policy, which
/// is class 5.7 of RFC 3463.
fn is_about_the_mail(status: u16, text: &str) -> bool {
    let is_policy = text.starts_with("5.7.") || text.to_lowercase().contains("relay");
    (550..=556).contains(&status) && (text.starts_with("5.1.1 ") || !is_policy)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use super::*;

    /// Returns the commands that a server without TLS has received, and then the outcome. It refuses to relay.
    async fn transcript(url_end: &str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("smtp://user:secret@{}{url_end}", listener.local_addr().unwrap());
        let server = tokio::task::spawn_blocking(move || serve(&listener));
        let mailer = Mailer::new(&url, "skep@firm.example").unwrap();
        let message = MimeMessage::builder().from(mailer.from.clone()).to(mailer.from.clone());
        let sent = mailer.transmit(message.body("text".to_owned()).unwrap()).await;
        format!("{}{sent:?}", server.await.unwrap())
    }

    fn serve(listener: &TcpListener) -> String {
        let (mut stream, _) = listener.accept().unwrap();
        stream.write_all(b"220 ready\r\n").unwrap();
        let mut heard = String::new();
        for line in BufReader::new(stream.try_clone().unwrap()).lines().map_while(Result::ok) {
            heard += &line;
            let reply = match &line[..4] {
                "EHLO" => "250-hello\r\n250 AUTH PLAIN",
                "AUTH" => "235 ok",
                "RCPT" => "554 5.7.1 <skep@firm.example>: Relay access denied",
                "QUIT" => break,
                _ => "250 ok",
            };
            write!(stream, "{reply}\r\n").unwrap();
        }
        heard
    }

    #[tokio::test]
    async fn a_password_is_not_sent_without_tls() {
        let seen = transcript("").await;
        assert!(seen.starts_with("EHLO firm.example") && seen.contains("Temporary"), "{seen}");
        assert!(!seen.contains("AUTH"), "{seen}");
    }

    #[tokio::test]
    async fn an_operator_allows_a_plain_login_and_sees_why_the_relay_refuses() {
        let seen = transcript("/node.example?tls=opportunistic").await;
        assert!(seen.starts_with("EHLO node.example") && seen.contains("AUTH"), "{seen}");
        assert!(seen.contains("Temporary") && seen.contains("554 5.7.1 … Relay access"), "{seen}");
    }

    #[test]
    fn an_unknown_recipient_is_final() {
        assert!(is_about_the_mail(550, "5.1.1 User unknown in relay recipient table"));
        assert!(is_about_the_mail(554, "delivery error: no such account"));
    }
}
