//! Reads the error logs of nginx and Apache. Their failed logins are also in the access log, so they count in
//! another stage.

use std::net::IpAddr;

use super::access::Request;
use super::draft::Draft;
use super::{Format, addresses, logins};
use crate::sources::event::{Login, Place, Stage};

const LEVELS: [&str; 8] = ["debug", "info", "notice", "warn", "error", "crit", "alert", "emerg"];
/// The words after the name of a refused user.
const REFUSALS: [&str; 4] = [
    "\": password mismatch",
    "\" was not found in ",
    ": authentication failure for ",
    " not found: ",
];

pub(super) fn read(draft: &mut Draft<'_>, mut message: &str) -> Option<Format> {
    // Inside of syslog, nginx writes its own time too.
    draft.clock.take(&mut message);
    let (level, rest) = message.trim_start().strip_prefix('[')?.split_once("] ")?;
    if !LEVELS.contains(&level.rsplit(':').next()?) {
        return None;
    }
    let text = nginx(draft, rest).or_else(|| apache(draft, rest, level));
    // Other programs write such levels too, and report their logins in other words.
    if text.is_none() && (draft.time.is_none() || logins::reports_failure(rest)) {
        return None;
    }
    if let Some(user) = text.and_then(refused_user) {
        draft.event.login = Some(Login::Failed { times: 1, stage: Stage::Pam });
        draft.set_user(user);
    }
    draft.add_text(Place::Message, rest);
    Some(Format::Error)
}

/// Reads `7#7: *1 TEXT, client: ADDRESS, ...`, and returns the text.
fn nginx<'a>(draft: &mut Draft<'_>, message: &'a str) -> Option<&'a str> {
    let (process, rest) = message.split_once(' ')?;
    process.split_once('#')?;
    let (text, context) = rest.split_once(' ')?.1.split_once(", client: ")?;
    // The client's words stand unescaped on both sides, so either of two addresses may be forged.
    if !context.contains(", client: ") {
        draft.event.address = context.split(',').next().and_then(addresses::parse);
    }
    if let Some((_, request)) = context.split_once(", request: \"") {
        let line = request.split("\", ").next()?.trim_end_matches('"');
        draft.add_text(Place::Target, Request::split(line).target);
    }
    Some(text)
}

/// Reads `[pid 7] [client ADDRESS] TEXT`, and returns the text.
fn apache<'a>(draft: &mut Draft<'_>, message: &'a str, level: &str) -> Option<&'a str> {
    let (client, text) = message.split_once("[client ")?.1.split_once("] ")?;
    // Apache 2.4 names the module before the level, and appends the port even to IPv6 without brackets.
    let with_port = level.contains(':').then(|| before_port(client)).flatten();
    draft.event.address = with_port.or_else(|| addresses::parse(client));
    let coded = text.strip_prefix("AH").and_then(|rest| rest.split_once(": "));
    Some(coded.map_or(text, |(_, text)| text))
}

fn before_port(client: &str) -> Option<IpAddr> {
    addresses::parse(client.rsplit_once(':')?.0)
}

fn refused_user(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("user ")?;
    let user = REFUSALS.iter().find_map(|refusal| rest.split_once(refusal))?.0;
    Some(user.strip_prefix('"').unwrap_or(user))
}
