//! Finds logins in the messages of PAM, mail servers and other programs.

use std::net::IpAddr;

use super::addresses;
use super::draft::Draft;
use super::lines::word_after;
use crate::sources::event::{Login, Stage};

const FAILURES: [&str; 9] = [
    "bad password attempt",
    "fail login",
    "failed authentication",
    "failed password",
    "authentication failure",
    "authentication failed",
    "login failed",
    "failed login",
    "login_failed",
];
const SUCCESSES: [&str; 5] =
    ["accepted password", "login succeeded", "login success", "login_success", "successful login"];
const ADDRESS_LABELS: [&str; 5] = ["from", "ip", "client", "src_ip", "rhost"];

/// A login that a message reports.
pub(super) struct Attempt<'a> {
    pub(super) login: Login,
    pub(super) address: Option<IpAddr>,
    /// Empty if the message names none.
    pub(super) user: &'a str,
}

impl<'a> Attempt<'a> {
    pub(super) fn failed(times: u32, stage: Stage, host: &str, user: &'a str) -> Self {
        Self { login: Login::Failed { times, stage }, address: addresses::parse(host), user }
    }

    pub(super) fn record(self, draft: &mut Draft<'_>) {
        draft.event.login = Some(self.login);
        draft.event.address = self.address;
        draft.set_user(self.user);
    }
}

pub(super) fn find<'a>(message: &'a str, program: &str) -> Option<Attempt<'a>> {
    if let Some(attempt) = pam(message).or_else(|| postfix(message)).or_else(|| dovecot(message)) {
        return Some(attempt);
    }
    // These repeat a failure that is counted above, or quote a command such as a search for the phrase.
    let is_echo = message.starts_with("pam_")
        || matches!(program, "dovecot" | "sudo")
        || program.starts_with("postfix");
    let login = in_phrase(message).filter(|_| !is_echo)?;
    Some(Attempt { login, address: client(message), user: "" })
}

/// A success must begin the text, because "unsuccessful login" and "last successful login" are none.
pub(super) fn in_phrase(text: &str) -> Option<Login> {
    if reports_failure(text) {
        return Some(Login::Failed { times: 1, stage: Stage::Password });
    }
    let begins = |phrase: &&str| {
        text.get(..phrase.len()).is_some_and(|start| start.eq_ignore_ascii_case(phrase))
    };
    SUCCESSES.iter().any(begins).then_some(Login::Succeeded)
}

pub(super) fn reports_failure(text: &str) -> bool {
    if !text.contains("ail") && !text.contains("AIL") && !text.contains("ad password") {
        return false;
    }
    let text = text.to_ascii_lowercase();
    FAILURES.iter().any(|phrase| text.contains(phrase))
}

/// Only `pam_unix` counts, because each further module reports the same attempt again.
pub(super) fn pam(message: &str) -> Option<Attempt<'_>> {
    let text = match message.strip_prefix("pam_unix(") {
        Some(rest) => rest.split_once("): ")?.1,
        None => message.strip_prefix("PAM ").unwrap_or(message),
    };
    let (count, rest) = text.split_once(' ')?;
    let times = if rest.starts_with("more authentication failure") {
        count.parse().ok()?
    } else {
        text.starts_with("authentication failure;").then_some(1)?
    };
    // The client chooses `ruser`, which comes before the host.
    let rest = rest.rsplit_once(" rhost=").map_or("", |(_, rest)| rest);
    let user = word_after(rest, " user=").unwrap_or_default();
    Some(Attempt::failed(times, Stage::Pam, rest.split(' ').next()?, user))
}

fn postfix(message: &str) -> Option<Attempt<'_>> {
    let (peer, rest) = message.strip_prefix("warning: ")?.split_once(": SASL ")?;
    let rest = rest.split_once(" authentication failed")?.1;
    let user = word_after(rest, "sasl_username=").filter(|user| *user != "(unavailable)");
    Some(Attempt::failed(1, Stage::Password, peer.split_once('[')?.1, user.unwrap_or_default()))
}

fn dovecot(message: &str) -> Option<Attempt<'_>> {
    if !message.contains(", rip=") {
        return None;
    }
    let (before, rest) = message.rsplit_once(", rip=")?;
    let (outcome, user) = before.split_once(" user=<")?;
    let login = if outcome.ends_with("Login:") || outcome.ends_with("Logged in:") {
        Login::Succeeded
    } else {
        Login::Failed {
            times: word_after(outcome, "auth failed, ")?.parse().ok()?,
            stage: Stage::Password,
        }
    };
    Some(Attempt {
        login,
        address: addresses::parse(rest.split(',').next()?),
        user: user.rsplit_once('>')?.0,
    })
}

/// The last address with a label such as `from`. One without may as well be the server that refused this host.
fn client(message: &str) -> Option<IpAddr> {
    let mut found = None;
    let mut label = "";
    for word in
        message.split([' ', '=', ',', ';', '(', ')', '"', '\'']).filter(|word| !word.is_empty())
    {
        if ADDRESS_LABELS.iter().any(|known| known.eq_ignore_ascii_case(label)) {
            found = addresses::parse(word)
                .or_else(|| addresses::parse(word.trim_end_matches(['.', ':'])))
                .or(found);
        }
        label = word.trim_matches(['[', ':']);
    }
    found
}
