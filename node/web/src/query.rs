//! Extractors for the URL of a request: [`Query<T>`] parses the query string strictly, [`Page`] has the pagination
//! parameters, and [`Segments`] parses path variables. A route declares its parameters by implementing [`FromQuery`].
//!
//! Unknown, repeated and malformed parameters are listed in one 400 response, as `?name`. An open route without
//! parameters takes [`NoQuery`]; on other routes, the extractor of the caller does that check.
//!
//! The same [`FromQuery`] code generates the parameters in `/openapi.json`: `params(Query<Page>)`.

mod cursor;
mod segments;

use std::fmt::Display;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use protocol::Time;
use protocol::usage::Period;
use utoipa::openapi::path::{Parameter, ParameterBuilder, ParameterIn, ParameterStyle};
use utoipa::openapi::schema::{ArrayBuilder, ObjectBuilder, Schema, Type};
use utoipa::openapi::{RefOr, Required};
use utoipa::{IntoParams, PartialSchema as _};

pub use self::cursor::{Cursor, CursorKey};
pub use self::segments::{FromSegment, Keyed, Segments, key};
use crate::context::Context;
use crate::error::{InvalidField, MISTAKES_MAX, Problem};
use crate::json::schema::{of_integer, of_text, of_words};

/// Items on a page without the parameter `limit`.
pub const PAGE_LIMIT_DEFAULT: usize = 50;
/// Most items on a page; a larger `limit` is refused, not clamped.
pub const PAGE_LIMIT_MAX: usize = 1000;
/// Parameters in one query string.
const PARAMETERS_MAX: usize = 100;
const CURSOR_CHARS_MAX: usize = 512;

/// A type that a query string can be read into.
pub trait FromQuery: Sized {
    /// Takes the parameters that the route knows. Any that remain are reported as unknown.
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self>;
}

/// The query string of a request.
#[derive(Debug, Clone, Copy)]
pub struct Query<T>(pub T);

/// The query string of a route that has no parameters.
pub type NoQuery = Query<()>;

impl FromQuery for () {
    fn from_query(_: &mut Parameters<'_>) -> Option<Self> {
        Some(())
    }
}

impl<S: Sync, T: FromQuery> FromRequestParts<S> for Query<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _state: &S) -> Result<Self, Problem> {
        Self::of_request(parts)
    }
}

impl<T: FromQuery> Query<T> {
    pub(crate) fn of_request(parts: &Parts) -> Result<Self, Problem> {
        let mut parameters = Parameters::split(parts.uri.query().unwrap_or_default());
        let value = T::from_query(&mut parameters);
        let context = parts.extensions.get::<Arc<Context>>();
        if let Some(ignored) = context.and_then(|context| context.ignored.as_ref()) {
            parameters.pairs.drain(..).for_each(|(name, _)| ignored.note(&format!("?{name}")));
        }
        parameters.finish()?;
        // Fallback for a `from_query` that returned `None` without recording an error.
        value.map(Self).ok_or_else(|| Problem::malformed("the query is not valid"))
    }
}

/// Lists the parameters for the API document: runs `from_query` on an empty query and records its calls.
impl<T: FromQuery> IntoParams for Query<T> {
    fn into_params(_: impl Fn() -> Option<ParameterIn>) -> Vec<Parameter> {
        let mut parameters = Parameters { draft: Some(Vec::new()), ..Parameters::split("") };
        let _ = T::from_query(&mut parameters);
        parameters.draft.unwrap_or_default()
    }
}

/// How up to date a response must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Consistency {
    /// The response has every write that was acknowledged before the request.
    #[default]
    Linearizable,
    /// The response may come from the replica on this node, and says how old it is.
    Stale,
}

/// The query of a read that accepts a stale response: `?consistency=stale`.
#[derive(Debug, Clone, Copy)]
pub struct Read<T> {
    pub query: T,
    pub consistency: Consistency,
}

impl<T: FromQuery> FromQuery for Read<T> {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let words = [("linearizable", Consistency::Linearizable), ("stale", Consistency::Stale)];
        let consistency = parameters.one_of("consistency", &words).unwrap_or_default();
        let about = "`stale`: what this node has; `Skep-Staleness-Ms` says how old it may be";
        parameters.about("consistency", about);
        Some(Self { query: T::from_query(parameters)?, consistency })
    }
}

/// The unread parameters of a query string, and the validation errors so far.
pub struct Parameters<'q> {
    pairs: Vec<(String, String)>,
    mistakes: Vec<InvalidField>,
    query: &'q str,
    /// `Some` while the API document is generated: methods then record their parameter here and parse nothing.
    draft: Option<Vec<Parameter>>,
}

impl std::fmt::Debug for Parameters<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.pairs.iter().map(|(name, _)| name)).finish()
    }
}

impl<'q> Parameters<'q> {
    fn split(query: &'q str) -> Self {
        let mut parameters = Self { pairs: Vec::new(), mistakes: Vec::new(), query, draft: None };
        for part in query.split('&').filter(|part| !part.is_empty()).take(PARAMETERS_MAX + 1) {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let Some(name) = decode(name) else {
                parameters.mistake("", "is not percent-encoded UTF-8");
                continue;
            };
            if parameters.pairs.iter().any(|(known, _)| *known == name) {
                parameters.mistake(&name, "is repeated");
                continue;
            }
            match decode(value) {
                Some(value) => parameters.pairs.push((name, value)),
                None => parameters.mistake(&name, "is not percent-encoded UTF-8"),
            }
        }
        parameters
    }

    /// Records a parameter for the API document. Returns `false` while a real request is parsed.
    fn describe(&mut self, name: &str, schema: impl FnOnce() -> RefOr<Schema>) -> bool {
        let Some(draft) = &mut self.draft else { return false };
        let parameter = ParameterBuilder::new().name(name).parameter_in(ParameterIn::Query);
        draft.push(parameter.required(Required::False).schema(Some(schema())).build());
        true
    }

    /// Changes the description of a parameter that has been read.
    fn amend(&mut self, name: &str, change: impl FnOnce(&mut Parameter)) {
        let mut draft = self.draft.iter_mut().flatten();
        if let Some(parameter) = draft.find(|parameter| parameter.name == name) {
            change(parameter);
        }
    }

    /// Describes a parameter that has been read, for the API document.
    pub fn about(&mut self, name: &str, text: &str) {
        self.amend(name, |parameter| parameter.description = Some(text.to_owned()));
    }

    /// The text of a parameter, if it was sent.
    pub fn text(&mut self, name: &str) -> Option<String> {
        if self.describe(name, String::schema) {
            return None;
        }
        let at = self.pairs.iter().position(|(known, _)| known == name)?;
        Some(self.pairs.remove(at).1)
    }

    /// Parses an optional parameter. An error of `parse` becomes the message for the client.
    pub fn parsed<T: 'static, E: Display>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        if self.describe(name, of_text::<T>) {
            return None;
        }
        let text = self.text(name)?;
        match parse(&text) {
            Ok(value) => Some(value),
            Err(cause) => {
                self.mistake(name, cause);
                None
            }
        }
    }

    /// Like [`Self::parsed`], but a missing parameter is a mistake.
    pub fn required<T: 'static, E: Display>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        if self.describe(name, of_text::<T>) {
            self.amend(name, |parameter| parameter.required = Required::True);
            return None;
        }
        if !self.pairs.iter().any(|(known, _)| known == name) {
            // A parameter that was repeated or malformed has been reported already.
            if !self.mistakes.iter().any(|mistake| mistake.pointer == format!("?{name}")) {
                self.mistake(name, "is missing");
            }
            return None;
        }
        self.parsed(name, parse)
    }

    /// A whole number in a range, written in plain digits.
    pub fn integer(&mut self, name: &str, range: std::ops::RangeInclusive<u64>) -> Option<u64> {
        if self.describe(name, || of_integer(&range).into()) {
            return None;
        }
        self.parsed(name, |text| {
            let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
            let number = if digits { text.parse().ok() } else { None };
            number
                .filter(|number| range.contains(number))
                .ok_or_else(|| format!("must be {} to {}", range.start(), range.end()))
        })
    }

    /// Reads a parameter that must be one of `words`, and returns the value paired with it.
    pub fn one_of<T: Copy + 'static>(&mut self, name: &str, words: &[(&str, T)]) -> Option<T> {
        if self.describe(name, || of_words(words).into()) {
            return None;
        }
        self.parsed(name, |text| {
            let found = find(words, text);
            found.ok_or_else(|| format!("must be one of {}", listed(words)))
        })
    }

    /// Like [`Self::one_of`], for a comma-separated list.
    pub fn some_of<T: Copy + 'static>(
        &mut self,
        name: &str,
        words: &[(&str, T)],
    ) -> Option<Vec<T>> {
        if self.describe(name, || ArrayBuilder::new().items(of_words(words)).into()) {
            self.amend(name, |parameter| {
                (parameter.style, parameter.explode) = (Some(ParameterStyle::Form), Some(false));
            });
            return None;
        }
        self.parsed(name, |text| {
            let found: Option<Vec<T>> = text.split(',').map(|word| find(words, word)).collect();
            found.ok_or_else(|| format!("must be some of {}, separated by commas", listed(words)))
        })
    }

    /// A switch: `?name`, `?name=true`, `?name=false`.
    pub fn flag(&mut self, name: &str) -> bool {
        if self.describe(name, || ObjectBuilder::new().schema_type(Type::Boolean).into()) {
            return false;
        }
        self.one_of(name, &[("true", true), ("", true), ("false", false)]).unwrap_or(false)
    }

    /// Accepts the parameters that have not been read, for a query that another server writes.
    pub fn ignore_others(&mut self) {
        self.pairs.clear();
    }

    /// Records a validation error for the 400 response.
    pub fn mistake(&mut self, name: &str, detail: impl Display) {
        if self.mistakes.len() < MISTAKES_MAX {
            let pointer = format!("?{name}");
            self.mistakes.push(InvalidField { pointer, detail: detail.to_string() });
        }
    }

    /// The query string without `cursor` and `limit`: a cursor is valid only for this text.
    fn scope(&self) -> String {
        let bound = |part: &&str| {
            let name = part.split('=').next().unwrap_or_default();
            !matches!(name, "cursor" | "limit" | "")
        };
        let mut parts: Vec<_> = self.query.split('&').filter(bound).collect();
        parts.sort_unstable();
        parts.join("&")
    }

    fn finish(mut self) -> Result<(), Problem> {
        for (name, _) in std::mem::take(&mut self.pairs) {
            self.mistake(&name, "is not a parameter of this route");
        }
        match self.mistakes {
            none if none.is_empty() => Ok(()),
            mistakes => Err(Problem::bad_request(mistakes)),
        }
    }
}

fn find<T: Copy>(words: &[(&str, T)], text: &str) -> Option<T> {
    words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value)
}

fn listed<T>(words: &[(&str, T)]) -> String {
    words.iter().map(|(word, _)| *word).collect::<Vec<_>>().join(", ")
}

/// Percent-decoding with `+` as space. Unlike forms in browsers, a broken escape is refused.
fn decode(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => hex(rest.next()?)? << 4 | hex(rest.next()?)?,
            other => other,
        });
    }
    String::from_utf8(bytes).ok()
}

fn hex(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

/// Order of a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Order {
    /// Oldest first.
    #[default]
    Ascending,
    /// Newest first.
    Descending,
}

/// `?limit=&cursor=&order=` of every list. Routes with more parameters call [`Page::read`] from
/// their own [`FromQuery`].
#[derive(Debug, Clone)]
pub struct Page {
    /// Most items on the page.
    pub limit: usize,
    /// Order of the items.
    pub order: Order,
    cursor: Option<String>,
    scope: String,
}

/// Query that names a period of usage.
#[derive(Debug)]
pub struct UsageQuery(pub Period);

impl FromQuery for UsageQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let all = [Period::CurrentMonth, Period::LastMonth, Period::YearToDate];
        let words = all.map(|period| (period.name(), period));
        let period = parameters.one_of("period", &words);
        Some(Self(period.unwrap_or(Period::CurrentMonth)))
    }
}

impl Page {
    /// Reads the three parameters.
    pub fn read(parameters: &mut Parameters<'_>) -> Self {
        let limit = parameters.integer("limit", 1..=PAGE_LIMIT_MAX as u64);
        let words = [("asc", Order::Ascending), ("desc", Order::Descending)];
        let order = parameters.one_of("order", &words);
        let cursor = parameters.parsed("cursor", |text| match text.len() {
            1..=CURSOR_CHARS_MAX => Ok(text.to_owned()),
            _ => Err("is not a cursor of this list"),
        });
        parameters.about("limit", "Most items on the page; 50 if absent");
        parameters.about("order", "By age: `asc`, the default, begins with the oldest");
        parameters.about("cursor", "`next_cursor` of the page before");
        let scope = parameters.scope();
        Self {
            limit: limit.map_or(PAGE_LIMIT_DEFAULT, |limit| limit as usize),
            order: order.unwrap_or_default(),
            cursor,
            scope,
        }
    }

    /// The position after which the page begins; `None` is the start. A cursor is 400 if it was altered, or made
    /// for another tenant, route or query.
    pub fn after(
        &self,
        key: &CursorKey,
        tenant: &str,
        route: &str,
    ) -> Result<Option<Vec<u8>>, Problem> {
        let Some(text) = &self.cursor else { return Ok(None) };
        let position = Cursor { tenant, route, query: &self.scope }.decode(key, text);
        position.map(Some).ok_or_else(|| {
            Problem::bad_request(vec![InvalidField {
                pointer: "?cursor".to_owned(),
                detail: "is not a cursor of this list".to_owned(),
            }])
        })
    }

    /// The cursor of the page that follows `position`, for `next_cursor`.
    pub fn next(&self, key: &CursorKey, tenant: &str, route: &str, position: &[u8]) -> String {
        Cursor { tenant, route, query: &self.scope }.encode(key, position)
    }
}

impl FromQuery for Page {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        Some(Self::read(parameters))
    }
}

/// Reads a time in RFC 3339. A time before 1970 is clamped to the Unix epoch.
pub fn time(text: &str) -> Result<Time, &'static str> {
    let at: jiff::Timestamp =
        text.parse().map_err(|_| "must be a time like 2027-01-31T12:00:00Z")?;
    Ok(u64::try_from(at.as_millisecond()).map_or_else(|_| Time::default(), Time))
}

#[cfg(test)]
mod tests;
