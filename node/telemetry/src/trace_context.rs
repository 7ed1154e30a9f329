//! The header `traceparent`, which connects a request with the trace of its caller.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};
use rand::RngExt as _;

/// W3C trace context.
pub const TRACEPARENT: HeaderName = HeaderName::from_static("traceparent");

/// Trace of a request: the caller's trace id if it sent a valid one, and a new span id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trace {
    trace: u128,
    span: u64,
    flags: u8,
}

impl Trace {
    /// Continues the trace in `traceparent`, or begins one.
    pub fn read(headers: &HeaderMap) -> Self {
        let span = rand::rng().random_range(1..=u64::MAX);
        match Self::sent(headers) {
            Some(sent) => Self { span, ..sent },
            None => Self { trace: rand::rng().random_range(1..=u128::MAX), span, flags: 0 },
        }
    }

    /// The caller's trace and span, if the header is valid.
    pub fn sent(headers: &HeaderMap) -> Option<Self> {
        headers.get(TRACEPARENT)?.to_str().ok().and_then(parse_traceparent)
    }

    /// The trace of a span of this node.
    pub fn of(span: &SpanContext) -> Self {
        let trace = u128::from_be_bytes(span.trace_id().to_bytes());
        let id = u64::from_be_bytes(span.span_id().to_bytes());
        Self { trace, span: id, flags: span.trace_flags().to_u8() }
    }

    /// The same for the tracing library, as a span of another process.
    pub fn span_context(self) -> SpanContext {
        let trace = self.trace.to_be_bytes();
        let span = self.span.to_be_bytes();
        let flags = TraceFlags::new(self.flags);
        let ids = (TraceId::from_bytes(trace), SpanId::from_bytes(span));
        SpanContext::new(ids.0, ids.1, flags, true, TraceState::NONE)
    }

    /// The trace id: 32 hex digits that connect the log lines of one request across systems.
    pub fn id(&self) -> String {
        String::from_utf8_lossy(&hex_of::<32>(self.trace)).into_owned()
    }

    /// The header for the response and for outgoing requests.
    pub fn header(&self) -> HeaderValue {
        HeaderValue::from_bytes(&self.text()).unwrap_or_else(|_| HeaderValue::from_static("00"))
    }

    /// A new trace with these ids, which must not be 0.
    pub fn begin(trace: u128, span: u64) -> Self {
        Self { trace, span, flags: 0 }
    }

    /// The value of the header.
    pub fn text(&self) -> [u8; 55] {
        let mut text = *b"00-00000000000000000000000000000000-0000000000000000-00";
        text[3..35].copy_from_slice(&hex_of::<32>(self.trace));
        text[36..52].copy_from_slice(&hex_of::<16>(self.span.into()));
        text[53..].copy_from_slice(&hex_of::<2>(self.flags.into()));
        text
    }
}

/// The last hex digits of a number, lower-case.
fn hex_of<const DIGITS: usize>(number: u128) -> [u8; DIGITS] {
    let digit = |place: usize| (number >> (4 * (DIGITS - 1 - place)) & 15) as usize;
    std::array::from_fn(|place| b"0123456789abcdef"[digit(place)])
}

fn parse_traceparent(text: &str) -> Option<Trace> {
    let mut parts = text.split('-');
    let version = hex(parts.next()?, 2)?;
    let trace = hex(parts.next()?, 32)?;
    let span = hex(parts.next()?, 16)?;
    let flags = hex(parts.next()?, 2)?;
    let known = version != 0xff && (version != 0 || parts.next().is_none());
    let found = Trace { trace, span: span as u64, flags: (flags & 1) as u8 };
    (known && trace != 0 && span != 0).then_some(found)
}

fn hex(text: &str, digits: usize) -> Option<u128> {
    let lower = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    (text.len() == digits && text.bytes().all(lower))
        .then(|| u128::from_str_radix(text, 16).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sending(value: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(TRACEPARENT, HeaderValue::from_static(value))])
    }

    #[test]
    fn a_valid_trace_is_continued_and_an_invalid_one_replaced() {
        let sent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        let trace = Trace::read(&sending(sent));
        assert_eq!(trace.id(), "0af7651916cd43dd8448eb211c80319c");
        let answer = trace.header();
        assert!(answer.to_str().unwrap().ends_with("-01"));
        assert_ne!(answer, sent);
        for bad in ["", "00-0-0-0", "00-00000000000000000000000000000000-b7ad6b7169203331-01"] {
            let trace = Trace::read(&sending(bad));
            assert!(parse_traceparent(trace.header().to_str().unwrap()).is_some(), "{bad}");
        }
    }
}
