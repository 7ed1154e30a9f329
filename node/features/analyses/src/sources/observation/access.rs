//! Reads the access logs of nginx and Apache.

use std::borrow::Cow;
use std::net::IpAddr;

use super::draft::{Draft, is_given};
use super::{Format, addresses};
use crate::sources::event::{Event, Login, Place, Stage};

/// Parts of the paths at which applications check passwords.
const LOGIN_PATHS: [&str; 8] =
    ["login", "logon", "signin", "sign-in", "sign_in", "auth", "session", "token"];
/// These answer a wrong password with 200.
const WORDPRESS_LOGINS: [&str; 2] = ["/wp-login.php", "/xmlrpc.php"];

/// The first line of an HTTP request.
#[derive(Clone, Copy, Default)]
pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    pub(super) target: &'a str,
}

impl<'a> Request<'a> {
    /// A target may have spaces. Junk without a method is a target as a whole.
    pub(super) fn split(line: &'a str) -> Self {
        let versioned = line
            .rsplit_once(' ')
            .filter(|(_, last)| last.starts_with("HTTP/") && last.len() <= "HTTP/1.1".len());
        match versioned.map_or(line, |(start, _)| start).split_once(' ') {
            Some((method, target))
                if method.bytes().all(|byte| byte.is_ascii_uppercase())
                    && (versioned.is_some() || target.starts_with('/')) =>
            {
                Self { method, target }
            }
            Some(_) | None => Self { method: "", target: line },
        }
    }

    /// Notes the meaning of the status in an event that already has its user.
    pub(super) fn answered(self, status: u16, event: &mut Event) {
        // A browser gets one 401 before it asks for the password.
        if status == 401 && event.user.is_some() || self.is_refused_form(status) {
            event.login = Some(Login::Failed { times: 1, stage: Stage::Password });
        } else if (200..300).contains(&status) && event.user.is_some() {
            event.login.get_or_insert(Login::Served);
        }
        if status == 404 && is_given(self.target) {
            event.missing_path = self.target.split('?').next().map(str::to_owned);
        }
    }

    fn is_refused_form(self, status: u16) -> bool {
        if !self.method.eq_ignore_ascii_case("POST") {
            return false;
        }
        let path = self.target.split('?').next().unwrap_or_default().to_ascii_lowercase();
        match status {
            200 => WORDPRESS_LOGINS.iter().any(|page| self.target.ends_with(page)),
            401 => LOGIN_PATHS.iter().any(|word| path.contains(word)),
            _ => false,
        }
    }
}

pub(super) fn read(draft: &mut Draft<'_>, line: &str) -> Option<Format> {
    // Servers escape the quotes of a user name, so the first of these follows the real time.
    let (head, rest) = line.split_once("] \"")?;
    let (head, time) = head.rsplit_once('[')?;
    let time = draft.clock.of_text(time)?;
    let (hosts, user) = head.split_once(" - ").or_else(|| head.trim_end().rsplit_once(' '))?;
    let mut parts = between_quotes(rest);
    let request = unescape(parts.next()?);
    let request = Request::split(&request);
    let status = parts.next().and_then(|part| part.split_whitespace().next()?.parse().ok());
    draft.time = Some(time);
    draft.set_user(&unescape(user.trim().trim_start_matches("\"\"")));
    draft.add_text(Place::Target, request.target);
    draft.event.address = peer(hosts);
    if hosts.parse::<IpAddr>().is_err() {
        // A virtual host or a forwarded list comes from the client's headers.
        draft.add_text(Place::Header, hosts);
    }
    let Some(status) = status else {
        // The line is cut off, or its server has left a quote of the request unescaped.
        draft.add_text(Place::Target, &unescape(rest));
        return Some(Format::Access);
    };
    request.answered(status, &mut draft.event);
    for (index, field) in parts.step_by(2).enumerate() {
        // The first two are the referrer and the user agent.
        if index >= 2 {
            draft.event.address = draft.event.address.map(|peer| addresses::client(peer, field));
        }
        draft.add_text(Place::Header, &unescape(field));
    }
    Some(Format::Access)
}

/// Reads `[VHOST:PORT] PEER [FORWARDED]`, or a forwarded list in the place of the peer.
fn peer(hosts: &str) -> Option<IpAddr> {
    let mut rest = hosts;
    while let Some((word, after)) = rest.split_once(' ') {
        if word.ends_with(',') {
            return Some(addresses::client(addresses::parse(rest.rsplit(' ').next()?)?, rest));
        }
        if let Ok(peer) = word.parse::<IpAddr>() {
            return Some(addresses::client(peer.to_canonical(), after));
        }
        rest = after;
    }
    addresses::parse(rest)
}

fn between_quotes(text: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    text.split(move |next| {
        let is_quote = next == '"' && !is_escaped;
        is_escaped = next == '\\' && !is_escaped;
        is_quote
    })
}

/// Undoes nginx's `\x22` and Apache's `\"`.
fn unescape(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return text.into();
    }
    let digit = |byte: &u8| char::from(*byte).to_digit(16).unwrap_or_default() as u8;
    let mut plain = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    loop {
        let (byte, after) = match rest {
            [b'\\', b'x', high, low, after @ ..]
                if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() =>
            {
                (digit(high) * 16 + digit(low), after)
            }
            [b'\\', b'n', after @ ..] => (b'\n', after),
            [b'\\', b'r', after @ ..] => (b'\r', after),
            [b'\\', b't', after @ ..] => (b'\t', after),
            [b'\\', byte @ (b'"' | b'\\'), after @ ..] | [byte, after @ ..] => (*byte, after),
            [] => return String::from_utf8_lossy(&plain).into_owned().into(),
        };
        plain.push(byte);
        rest = after;
    }
}
