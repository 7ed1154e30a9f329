//! Reads the messages of OpenSSH. One attempt counts at most once in each stage, and a user name cannot supply the
//! address.

use super::draft::Draft;
use super::logins::{self, Attempt};
use super::{Format, addresses};
use crate::sources::event::{Login, Place, Stage};

const ENDS: [&str; 4] =
    ["Connection closed by ", "Connection reset by ", "Disconnected from ", "Disconnecting "];
/// Starts of messages that repeat another one, or that a client with several keys causes.
const UNCOUNTED: [&str; 7] = [
    "Failed none ",
    "Failed publickey ",
    "Failed keyboard-interactive/pam ",
    "Received disconnect from ",
    "Disconnecting: Too many ",
    "maximum authentication attempts ",
    "input_userauth_request: ",
];

pub(super) fn read(draft: &mut Draft<'_>, message: &str, program: &str) -> Option<Format> {
    let text = message.strip_prefix("error: ").unwrap_or(message);
    let is_uncounted = UNCOUNTED.iter().any(|start| text.starts_with(start));
    let attempt = if is_uncounted { None } else { attempt(text) };
    let is_sshd = attempt.is_some()
        || is_uncounted
        || program.starts_with("sshd")
        || text.ends_with(" [preauth]") && ENDS.iter().any(|start| text.starts_with(start))
        || text.starts_with("pam_unix(sshd:");
    if !is_sshd {
        return None;
    }
    if let Some(attempt) = attempt.or_else(|| logins::pam(text)) {
        attempt.record(draft);
    }
    draft.add_text(Place::Message, message);
    Some(Format::Sshd)
}

fn attempt(text: &str) -> Option<Attempt<'_>> {
    let after = |starts: &[&str]| starts.iter().find_map(|start| text.strip_prefix(start));
    if let Some(rest) = after(&[
        "Failed password",
        "Failed keyboard-interactive",
        "PAM: Authentication failure",
        "PAM: authentication error",
        "PAM: User not known",
    ]) {
        let rest = rest.split_once(" for ")?.1;
        let unknown =
            rest.strip_prefix("invalid user ").or_else(|| rest.strip_prefix("illegal user "));
        return Some(failure(Stage::Password, unknown.unwrap_or(rest)));
    }
    if let Some(rest) = after(&["Invalid user ", "Illegal user "]) {
        return Some(failure(Stage::Connection, rest)).filter(|attempt| attempt.address.is_some());
    }
    if let Some(rest) = after(&["User "]) {
        return Some(failure(Stage::Connection, rest.rsplit_once(" not allowed because ")?.0));
    }
    if let Some(rest) = after(&["Accepted "]) {
        // Here the user exists, and the free text is at the end: the id of a certificate.
        let (user, rest) = rest.split_once(' ')?.1.strip_prefix("for ")?.split_once(" from ")?;
        let address = addresses::parse(rest.split(' ').next()?);
        let is_login = rest.contains(" port ") || text.starts_with("Accepted password ");
        return is_login.then_some(Attempt { login: Login::Succeeded, address, user });
    }
    // The end of an unknown user's connection was counted at its start.
    let rest = after(&ENDS)?.strip_prefix("authenticating user ")?;
    let (user, host) = rest.split_once(" port ")?.0.rsplit_once(' ')?;
    Some(Attempt::failed(1, Stage::Connection, host, user))
}

/// Reads `USER from HOST ...`, where only the last `from` is surely sshd's own.
fn failure(stage: Stage, text: &str) -> Attempt<'_> {
    let (user, rest) = text.rsplit_once(" from ").unwrap_or((text, ""));
    Attempt::failed(1, stage, rest.split(' ').next().unwrap_or_default(), user)
}
