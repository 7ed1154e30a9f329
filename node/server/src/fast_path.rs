//! The fast path: answers `POST /v1/limits/check` before the HTTP parser if the key is cached.
//!
//! It takes only requests in their simplest form that are complete in the buffer, and whose key and units are in
//! the key cache of this node. All others take the normal path. Only the normal path refuses requests; the fast
//! path only admits them.

use std::cell::RefCell;
use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use actors::key_cache::{Admitted, CachedKey, KeyCache, TightestLimit};
use bytes::BytesMut;
use prometheus::{Histogram, IntCounter};
use protocol::id::base62_digits;
use protocol::versions::ProtocolRange;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use web::context::HttpState;
use web::headers::Trace;
use web::limit_headers::reset_s;

const REQUEST_LINE: &[u8] = b"POST /v1/limits/check HTTP/1.1\r\n";
/// Longest body of the fast path: `{"units": 1000000}` with some spaces.
const BODY_BYTES_MAX: usize = 64;
const UNITS_MAX: u64 = 1_000_000;
const CREDENTIAL_BYTES_MAX: usize = 2048;

/// Admits and counts requests. Clones share their state.
#[derive(Clone)]
pub struct FastPath {
    inner: Arc<Inner>,
}

struct Inner {
    key_cache: KeyCache,
    http_state: HttpState,
    answered: IntCounter,
    seconds: Histogram,
    /// The protocol version never falls, so the cluster map is read only until this is set.
    serves_tenants: AtomicBool,
}

impl std::fmt::Debug for FastPath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FastPath")
    }
}

impl FastPath {
    /// A fast path that admits requests from this key cache.
    pub fn new(key_cache: KeyCache, http_state: HttpState) -> Self {
        let (answered, seconds) = http_state.metrics.handles("POST", "/v1/limits/check", "200");
        let serves_tenants = AtomicBool::new(false);
        Self { inner: Arc::new(Inner { key_cache, http_state, answered, seconds, serves_tenants }) }
    }

    /// The length of the body that follows a head, if the request may take the fast path.
    pub(super) fn body_of(head: &[u8]) -> Option<usize> {
        head.starts_with(REQUEST_LINE).then(|| Plain::read(head).map(|plain| plain.length))?
    }

    /// Writes the response to a whole request into `out`, or returns `false` for the normal path.
    pub(super) fn answer(&self, head: &[u8], body: &[u8], out: &mut BytesMut) -> bool {
        if !self.serves_tenants() {
            return false;
        }
        let began = Instant::now();
        let Some(plain) = Plain::read(head) else { return false };
        let Some(units) = units(body) else { return false };
        let write = |key: &CachedKey, admitted: &Admitted| self.write(key, admitted, out);
        if self.inner.key_cache.admit(plain.credential, units, write).is_none() {
            return false;
        }
        self.inner.answered.inc();
        self.inner.seconds.observe(began.elapsed().as_secs_f64());
        true
    }

    fn serves_tenants(&self) -> bool {
        let Inner { serves_tenants, http_state, .. } = &*self.inner;
        if serves_tenants.load(Ordering::Relaxed) {
            return true;
        }
        let is_served = http_state.status.wire().active >= Some(ProtocolRange::OLDEST_SERVED);
        serves_tenants.store(is_served, Ordering::Relaxed);
        is_served
    }

    fn write(&self, key: &CachedKey, admitted: &Admitted, out: &mut BytesMut) {
        LOCAL.with_borrow_mut(|local| {
            local.body(admitted.tightest.as_ref());
            out.reserve(768);
            // The common headers, as the context layer sets them.
            out.extend_from_slice(
                b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncache-control: no-store\r\n\
                  vary: Authorization, X-API-Key, X-Tenant-Id\r\n",
            );
            if let Some(tightest) = &admitted.tightest {
                local.limits(tightest, key.policies(), out);
            }
            out.extend_from_slice(b"x-request-id: req_");
            local.request_id(out);
            out.extend_from_slice(b"\r\ntraceparent: ");
            local.trace(out);
            if let Some(node) = self.inner.http_state.status.node() {
                out.extend_from_slice(b"\r\nskep-node: ");
                out.extend_from_slice(node.as_bytes());
            }
            if let Some(owner) = admitted.owner {
                out.extend_from_slice(b"\r\nskep-owner: ");
                write_into(out, format_args!("{owner}"));
            }
            out.extend_from_slice(b"\r\ncontent-length: ");
            write_into(out, format_args!("{}", local.body.len()));
            out.extend_from_slice(b"\r\ndate: ");
            out.extend_from_slice(local.date());
            out.extend_from_slice(b"\r\n\r\n");
            out.extend_from_slice(local.body.as_bytes());
        });
    }
}

/// The parts of a head that the fast path needs.
struct Plain<'h> {
    credential: &'h str,
    length: usize,
}

impl<'h> Plain<'h> {
    /// Reads a head that has only known fields, because an unknown one could change the request. The framer has
    /// already checked that the head is well-formed.
    fn read(head: &'h [u8]) -> Option<Self> {
        let fields = head.get(REQUEST_LINE.len()..head.len().checked_sub(2)?)?;
        let mut credential = None;
        let mut length = None;
        let mut json = false;
        let mut host = false;
        for line in fields.split_inclusive(|&byte| byte == b'\n') {
            let line = line.strip_suffix(b"\r\n")?;
            let colon = line.iter().position(|&byte| byte == b':')?;
            let value = line[colon + 1..].trim_ascii();
            match Field::of(&line[..colon])? {
                Field::Bearer => {
                    let (scheme, token) = value.split_at_checked(7)?;
                    if !scheme.eq_ignore_ascii_case(b"bearer ") || credential.is_some() {
                        return None;
                    }
                    credential = Some(plausible(token)?);
                }
                Field::Key if credential.is_none() => credential = Some(plausible(value)?),
                Field::Length if length.is_none() => {
                    length = number(value).filter(|&length| length <= BODY_BYTES_MAX as u64);
                    length?;
                }
                Field::Type if !json => {
                    json = value.eq_ignore_ascii_case(b"application/json");
                    if !json {
                        return None;
                    }
                }
                Field::Host if !host => host = true,
                Field::Key | Field::Length | Field::Type | Field::Host => return None,
                Field::Ignored => {}
            }
        }
        let length = length? as usize;
        (json && host).then_some(Self { credential: credential?, length })
    }
}

/// Fields that a plain request may have.
enum Field {
    Bearer,
    Key,
    Length,
    Type,
    Host,
    /// A field without effect on the response.
    Ignored,
}

impl Field {
    fn of(name: &[u8]) -> Option<Self> {
        let is = |wanted: &[u8]| name.eq_ignore_ascii_case(wanted);
        match name.len() {
            4 if is(b"host") => Some(Self::Host),
            6 if is(b"accept") => Some(Self::Ignored),
            9 if is(b"x-api-key") => Some(Self::Key),
            10 if is(b"user-agent") => Some(Self::Ignored),
            12 if is(b"content-type") => Some(Self::Type),
            13 if is(b"authorization") => Some(Self::Bearer),
            14 if is(b"content-length") => Some(Self::Length),
            15 if is(b"accept-encoding") || is(b"accept-language") => Some(Self::Ignored),
            _ => None,
        }
    }
}

fn plausible(token: &[u8]) -> Option<&str> {
    let fits = (1..=CREDENTIAL_BYTES_MAX).contains(&token.len());
    let graphic = || token.iter().all(u8::is_ascii_graphic);
    (fits && graphic()).then(|| std::str::from_utf8(token).ok())?
}

fn number(digits: &[u8]) -> Option<u64> {
    let fits = (1..=7).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit);
    fits.then(|| digits.iter().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')))
}

/// The units of `{}` or `{"units": n}`; anything else takes the normal path.
fn units(body: &[u8]) -> Option<u64> {
    let inner = body.trim_ascii().strip_prefix(b"{")?.strip_suffix(b"}")?.trim_ascii();
    if inner.is_empty() {
        return Some(1);
    }
    let value = inner.strip_prefix(b"\"units\"")?.trim_ascii_start().strip_prefix(b":")?;
    let digits = value.trim_ascii();
    // JSON has no leading zeros.
    let units = number(digits).filter(|_| digits[0] != b'0')?;
    (1..=UNITS_MAX).contains(&units).then_some(units)
}

thread_local! {
    static LOCAL: RefCell<Local> = RefCell::new(Local::new());
}

/// Data that a thread reuses for its responses.
struct Local {
    random: SmallRng,
    body: String,
    date: [u8; 29],
    date_at: Option<Instant>,
    /// Milliseconds since 1970 at `date_at`.
    date_ms: u64,
}

impl Local {
    fn new() -> Self {
        let random = SmallRng::from_rng(&mut rand::rng());
        Self { random, body: String::new(), date: [0; 29], date_at: None, date_ms: 0 }
    }

    fn body(&mut self, tightest: Option<&TightestLimit>) {
        self.body.clear();
        self.body.push_str("{\"allowed\":true");
        match tightest {
            Some(tightest) => {
                self.field("policy", format_args!("\"{}\"", tightest.policy));
                self.field("limit", format_args!("{}", tightest.limit));
                self.field("remaining", format_args!("{}", tightest.remaining));
                self.field("reset_s", format_args!("{}", reset_s(tightest.reset_ms)));
            }
            None => self
                .body
                .push_str(",\"policy\":null,\"limit\":null,\"remaining\":null,\"reset_s\":0"),
        }
        self.body.push('}');
    }

    fn field(&mut self, name: &str, value: std::fmt::Arguments<'_>) {
        // Writing to a string cannot fail.
        let _ = write!(self.body, ",\"{name}\":{value}");
    }

    fn limits(&mut self, tightest: &TightestLimit, policies: &str, out: &mut BytesMut) {
        out.extend_from_slice(b"ratelimit-policy: ");
        out.extend_from_slice(policies.as_bytes());
        let policy = tightest.policy;
        let limit = tightest.limit;
        let left = tightest.remaining;
        let reset_s = reset_s(tightest.reset_ms);
        let reset_at = self.now_ms() / 1000 + reset_s;
        write_into(
            out,
            format_args!(
                "\r\nratelimit: \"{policy}\";r={left};t={reset_s}\r\nx-ratelimit-limit: {limit}\r\n\
                 x-ratelimit-remaining: {left}\r\nx-ratelimit-reset: {reset_at}\r\n"
            ),
        );
    }

    /// 22 digits of a `UUIDv7`, as `context::request_id` writes it.
    fn request_id(&mut self, out: &mut BytesMut) {
        let ms = u128::from(self.now_ms());
        let low = u128::from(self.random.next_u64() >> 2) | 0b10 << 62;
        let id = ms << 80 | 0x7 << 76 | u128::from(self.random.next_u32() & 0xfff) << 64 | low;
        out.extend_from_slice(&base62_digits(id));
    }

    /// A new trace: requests that belong to a trace take the normal path.
    fn trace(&mut self, out: &mut BytesMut) {
        let mut bits = || self.random.next_u64() | 1;
        let trace = u128::from(bits()) << 64 | u128::from(bits());
        out.extend_from_slice(&Trace::begin(trace, bits()).text());
    }

    fn now_ms(&mut self) -> u64 {
        self.date();
        self.date_at.map_or(0, |at| self.date_ms + at.elapsed().as_millis() as u64)
    }

    /// The date of this second (RFC 9110, section 5.6.7).
    fn date(&mut self) -> &[u8; 29] {
        if self.date_at.is_none_or(|at| at.elapsed() >= Duration::from_millis(500)) {
            let now = SystemTime::now();
            let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            let text = httpdate::fmt_http_date(now);
            if let Some(text) = text.as_bytes().first_chunk() {
                self.date = *text;
            }
            self.date_at = Some(Instant::now());
            self.date_ms = since.as_millis() as u64;
        }
        &self.date
    }
}

fn write_into(out: &mut BytesMut, text: std::fmt::Arguments<'_>) {
    // Writing to a growing buffer cannot fail.
    let _ = out.write_fmt(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(fields: &str) -> Vec<u8> {
        let line = std::str::from_utf8(REQUEST_LINE).unwrap();
        format!("{line}host: a\r\ncontent-type: application/json\r\n{fields}\r\n").into_bytes()
    }

    #[test]
    fn only_plain_bodies_are_read() {
        let read = ["{}", " { } ", "{\"units\":7}", "{ \"units\" : 1000000 }\n"];
        assert_eq!(
            read.map(|body| units(body.as_bytes())),
            [Some(1), Some(1), Some(7), Some(1_000_000)]
        );
        for body in [
            "",
            "{",
            "[]",
            "null",
            "{\"units\":0}",
            "{\"units\":01}",
            "{\"units\":1.0}",
            "{\"units\":-1}",
            "{\"units\":1000001}",
            "{\"units\":1,}",
            "{\"units\":1}}",
            "{\"policy\":\"rate\"}",
            "{\"units\":1,\"units\":2}",
            "{\"units\":\"1\"}",
            "{\"unit\":1}",
            "{}\0",
            "{\"units\":99999999999999999999}",
        ] {
            assert_eq!(units(body.as_bytes()), None, "{body}");
        }
    }

    #[test]
    fn only_plain_heads_are_read() {
        let plain = head("Authorization: bearer sk_live_x\r\nContent-Length: 2\r\naccept: */*\r\n");
        let read = Plain::read(&plain).unwrap();
        assert_eq!((read.credential, read.length), ("sk_live_x", 2));
        let key = head("X-API-Key: sk_live_y\r\ncontent-length: 0\r\n");
        assert_eq!(Plain::read(&key).unwrap().credential, "sk_live_y");
        for fields in [
            "content-length: 2\r\n",
            "authorization: Bearer x\r\n",
            "authorization: Bearer x\r\ncontent-length: 65\r\n",
            "authorization: Bearer x\r\ncontent-length: -1\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\ncontent-length: 2\r\n",
            "authorization: Bearer x\r\nauthorization: Bearer x\r\ncontent-length: 2\r\n",
            "authorization: Bearer x\r\nx-api-key: x\r\ncontent-length: 2\r\n",
            "authorization: Basic x\r\ncontent-length: 2\r\n",
            "authorization: Bearer x y\r\ncontent-length: 2\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\nidempotency-key: 1\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\nx-tenant-id: t\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\nconnection: close\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\nexpect: 100-continue\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\ncontent-encoding: gzip\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\ntransfer-encoding: chunked\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\ntraceparent: 00-1-1-00\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\nhost: b\r\n",
            "authorization: Bearer x\r\ncontent-length: 2\r\ncontent-type: text/plain\r\n",
        ] {
            assert!(Plain::read(&head(fields)).is_none(), "{fields}");
        }
        assert!(FastPath::body_of(b"POST /v1/limits/check HTTP/1.0\r\n\r\n").is_none());
        assert!(FastPath::body_of(b"POST /v1/limits/check?a=1 HTTP/1.1\r\n\r\n").is_none());
        assert!(FastPath::body_of(REQUEST_LINE).is_none());
    }

    #[test]
    fn ids_are_unique_and_sort_by_time() {
        let mut local = Local::new();
        let ids: Vec<_> = (0..1_000)
            .map(|_| {
                let mut out = BytesMut::new();
                local.request_id(&mut out);
                out
            })
            .collect();
        assert!(ids.iter().all(|id| id.len() == 22));
        assert_eq!(ids.iter().collect::<std::collections::BTreeSet<_>>().len(), ids.len());
        let ordinary = web::context::request_id();
        // The same millisecond or a few later: the first digits agree.
        assert_eq!(&ordinary.as_bytes()[4..8], &ids[0][..4]);
    }

    #[test]
    fn an_answer_without_limits_has_nulls() {
        let mut local = Local::new();
        local.body(None);
        let body: api::limits::Checked = serde_json::from_str(&local.body).unwrap();
        assert_eq!((body.allowed, body.policy, body.limit), (true, None, None));
    }
}
