//! Reads a JSON event for threats. Its fields win against the line in its message.

use std::borrow::Cow;
use std::net::IpAddr;

use serde_json::{Map, Value};

use super::access::Request;
use super::draft::{Draft, NAME_BYTES_MAX, cut, is_given};
use super::measurements::{measurement, number};
use super::names::{self, Role};
use super::times::{BAD_TIME, Stamp};
use super::{Format, addresses, lines, logins};
use crate::sources::event::{Login, Place, Stage};

const STATEMENTS: [&str; 5] = ["select", "insert", "update", "delete", "with"];

pub(super) fn read(draft: &mut Draft<'_>, fields: &Map<String, Value>) {
    let mut found = Found::default();
    for (name, value) in fields {
        match names::check(name) {
            Ok(()) => found.visit(draft, &Field { name, key: names::key("", name) }, value),
            Err(reason) => draft.ignore(name, reason),
        }
    }
    if let Some(line) = &found.line {
        lines::read(draft, &lines::clean(line), found.program);
    }
    found.record(draft);
    // This also drops the numbers of an object inside of the message, whose names could repeat.
    draft.numbers.clear();
    for (name, value) in fields {
        if value.is_number() && found.is_measurement(draft, name, value) {
            match measurement(value) {
                Ok(number) => draft.numbers.push((name.clone(), number)),
                Err(reason) => draft.ignore(name, reason),
            }
        }
    }
}

/// The position of a value in an event.
struct Field<'a> {
    /// Of the field at the top level.
    name: &'a str,
    key: String,
}

impl Field<'_> {
    fn fill<T>(&self, slot: &mut Option<T>, value: T) {
        if slot.is_none() || names::is_preferred(&self.key) {
            *slot = Some(value);
        }
    }
}

/// The values of the fields that have a role.
#[derive(Default)]
struct Found<'a> {
    time: Option<Stamp>,
    address: Option<IpAddr>,
    forwarded_for: &'a str,
    port: Option<u16>,
    country: Option<&'a str>,
    user: Option<&'a str>,
    failed_logins: Option<u64>,
    outcome: Option<Login>,
    is_authentication: bool,
    phrase: Option<Login>,
    method: Option<&'a str>,
    status: Option<u16>,
    target: Option<&'a str>,
    line: Option<Cow<'a, str>>,
    program: &'a str,
}

impl<'a> Found<'a> {
    fn visit(&mut self, draft: &mut Draft<'_>, field: &Field<'_>, value: &'a Value) {
        match value {
            Value::Null => {}
            Value::Object(fields) => {
                for (name, value) in fields {
                    self.visit(
                        draft,
                        &Field { name: field.name, key: names::key(&field.key, name) },
                        value,
                    );
                }
            }
            // journald writes a message with control characters as its bytes.
            Value::Array(items) if field.name == "MESSAGE" && items.iter().all(Value::is_u64) => {
                let bytes: Vec<u8> = items.iter().filter_map(integer).collect();
                self.line = Some(
                    draft.limit(field.name, &String::from_utf8_lossy(&bytes)).to_owned().into(),
                );
            }
            Value::Array(items) => items.iter().for_each(|item| self.visit(draft, field, item)),
            Value::String(_) | Value::Number(_) | Value::Bool(_) => {
                let text = draft.limit(field.name, value.as_str().unwrap_or_default());
                if let Err(reason) = self.add(draft, field, value, text) {
                    draft.ignore(field.name, reason);
                    // A program may have copied a header of the client into the field.
                    draft.add_text(Place::Value, text);
                }
            }
        }
    }

    fn add(
        &mut self,
        draft: &mut Draft<'_>,
        field: &Field<'_>,
        value: &Value,
        text: &'a str,
    ) -> Result<(), &'static str> {
        match names::role(&field.key) {
            Role::Time => match draft.clock.of_value(value) {
                Some(time) => field.fill(&mut self.time, time),
                None if field.key == "time" && value.is_number() => {}
                None => return Err(BAD_TIME),
            },
            Role::Address => field
                .fill(&mut self.address, addresses::parse(text).ok_or("must be an IP address")?),
            Role::Port => {
                field.fill(&mut self.port, integer(value).ok_or("must be an integer, 0 to 65535")?)
            }
            Role::Country if is_given(text) && text.len() <= NAME_BYTES_MAX => {
                field.fill(&mut self.country, text)
            }
            Role::Country => return Err("must be a text of 1 to 64 bytes"),
            Role::FailedLogins => {
                self.failed_logins = Some(integer(value).ok_or("must be an integer from 0")?)
            }
            Role::AuthSuccess => {
                self.is_authentication = true;
                self.outcome = value
                    .as_bool()
                    .map(|is_success| if is_success { Login::Succeeded } else { failed(1) });
            }
            Role::Status if number(value).is_some() => {
                self.status = self.status.or_else(|| integer(value))
            }
            _ if !is_given(text) => {}
            Role::Outcome if text == "success" => self.outcome = Some(Login::Succeeded),
            Role::Outcome if matches!(text, "failure" | "failed") => self.outcome = Some(failed(1)),
            Role::Category if matches!(text, "authentication" | "login") => {
                self.is_authentication = true
            }
            Role::Forwarded => self.forwarded_for = judged(draft, Place::Header, text),
            Role::User => field.fill(&mut self.user, judged(draft, Place::Value, text)),
            Role::Method => self.method = Some(judged(draft, Place::Value, text)),
            Role::Program => self.program = judged(draft, Place::Message, text),
            Role::Target => self.add_request(draft, field, Request::split(text)),
            Role::Query if field.key == "query" && is_statement(text) => {
                draft.add_text(Place::Message, text)
            }
            Role::Query => draft.add_text(Place::Target, text),
            Role::Line if self.line.is_none() || names::is_preferred(&field.key) => {
                if let Some(other) = self.line.replace(text.into()) {
                    self.add_text(draft, field, &other);
                }
            }
            Role::Line | Role::Status | Role::Outcome | Role::Category | Role::Other => {
                self.add_text(draft, field, text)
            }
        }
        Ok(())
    }

    fn add_request(&mut self, draft: &mut Draft<'_>, field: &Field<'_>, request: Request<'a>) {
        if !request.method.is_empty() {
            self.method = Some(request.method);
        }
        field.fill(&mut self.target, judged(draft, Place::Target, request.target));
    }

    fn add_text(&mut self, draft: &mut Draft<'_>, field: &Field<'_>, text: &str) {
        let place = names::place(&field.key);
        if place != Place::Header {
            self.phrase = self.phrase.or_else(|| logins::in_phrase(text));
        }
        draft.add_text(place, text);
    }

    fn record(&self, draft: &mut Draft<'_>) {
        draft.time = self.time.or(draft.time);
        let event = &mut draft.event;
        event.address =
            self.address.or(event.address).map(|peer| addresses::client(peer, self.forwarded_for));
        event.port = self.port.or(event.port);
        if let Some(country) = self.country {
            event.country = Some(country.to_lowercase());
        }
        if let Some(user) = self.user {
            event.user = Some(cut(user, NAME_BYTES_MAX).to_owned());
        }
        if let Some(status) = self.status {
            let request = Request {
                method: self.method.unwrap_or_default(),
                target: self.target.unwrap_or_default(),
            };
            request.answered(status, event);
        }
        // Shippers mark each of sshd's lines about one attempt as a failure; only the line tells the stage.
        if matches!(event.login, None | Some(Login::Served)) && draft.format != Format::Sshd {
            let outcome = self.outcome.filter(|_| self.is_authentication);
            event.login = outcome.or(self.phrase).or(event.login);
        }
        match self.failed_logins {
            Some(0) => event.login = event.login.filter(|login| *login == Login::Succeeded),
            Some(times) => event.login = Some(failed(times.try_into().unwrap_or(u32::MAX))),
            None => {}
        }
    }

    fn is_measurement(&self, draft: &Draft<'_>, name: &str, value: &Value) -> bool {
        let key = names::key("", name);
        let is_duration = key == "time" && draft.clock.of_value(value).is_none();
        let is_request = self.target.is_some()
            || self.method.is_some() && self.status.is_some()
            || draft.format == Format::Access;
        // Each large download would be a threat.
        if names::check(name).is_err() || is_request && names::is_cost(&key) {
            return false;
        }
        is_duration || names::role(&key) == Role::Other && !names::is_identifier(&key)
    }
}

/// Hands a text to the rules, and returns it.
fn judged<'a>(draft: &mut Draft<'_>, place: Place, text: &'a str) -> &'a str {
    draft.add_text(place, text);
    text
}

fn failed(times: u32) -> Login {
    Login::Failed { times, stage: Stage::Password }
}

fn integer<T: TryFrom<u64>>(value: &Value) -> Option<T> {
    let whole = number(value).filter(|number| *number >= 0.0 && number.fract() == 0.0)?;
    (whole as u64).try_into().ok()
}

fn is_statement(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    STATEMENTS.iter().any(|verb| verb.eq_ignore_ascii_case(first))
}
