//! Spans of traced requests. The node sends them to an OpenTelemetry collector if it has the address of one.
//!
//! A request that is not traced costs one look at a thread-local value per span.

use std::future::Future;

use futures::future::Either;
use opentelemetry::trace::{
    FutureExt as _, SpanBuilder, SpanContext, SpanId, SpanKind, TraceContextExt as _, TraceFlags,
    TraceId, TraceState, Tracer as _, WithContext,
};
use opentelemetry::{Context, KeyValue, global};

/// Name of the instrumentation scope.
pub const SCOPE: &str = "skep";

/// Runs `work` as a span of the current request, if that is traced.
pub fn span<F: Future, const N: usize>(
    name: &'static str,
    attributes: impl FnOnce() -> [KeyValue; N],
    work: F,
) -> Either<F, WithContext<F>> {
    if !Context::map_current(is_sampled) {
        return Either::Left(work);
    }
    let parent = Context::current();
    let builder = SpanBuilder::from_name(name).with_attributes(attributes());
    Either::Right(work.with_context(started(builder, &parent)))
}

/// Runs `work` as the part of a request that another node has sent with [`current`].
pub fn remote_span<F: Future>(
    name: &'static str,
    sent: &[u8; 25],
    work: F,
) -> Either<F, WithContext<F>> {
    let Some(parent) = parse(sent).filter(SpanContext::is_sampled) else {
        return Either::Left(work);
    };
    let parent = Context::new().with_remote_span_context(parent);
    let builder = SpanBuilder::from_name(name).with_kind(SpanKind::Server);
    Either::Right(work.with_context(started(builder, &parent)))
}

/// The current span for a message to another node: trace id, span id and flags. Zeros if the request is not traced.
pub fn current() -> [u8; 25] {
    let mut bytes = [0; 25];
    Context::map_current(|context| {
        if is_sampled(context) {
            let span = context.span();
            let span = span.span_context();
            bytes[..16].copy_from_slice(&span.trace_id().to_bytes());
            bytes[16..24].copy_from_slice(&span.span_id().to_bytes());
            bytes[24] = span.trace_flags().to_u8();
        }
    });
    bytes
}

fn parse(bytes: &[u8; 25]) -> Option<SpanContext> {
    let (trace, span) = bytes[..24].split_at(16);
    let trace = TraceId::from_bytes(trace.try_into().ok()?);
    let span = SpanId::from_bytes(span.try_into().ok()?);
    let flags = TraceFlags::new(bytes[24]);
    let context = SpanContext::new(trace, span, flags, true, TraceState::NONE);
    context.is_valid().then_some(context)
}

fn is_sampled(context: &Context) -> bool {
    context.span().span_context().is_sampled()
}

fn started(builder: SpanBuilder, parent: &Context) -> Context {
    let span = global::tracer(SCOPE).build_with_context(builder, parent);
    parent.with_span(span)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_span_of_a_request_reaches_the_next_node_and_none_is_zeros() {
        assert_eq!((current(), parse(&[0; 25])), ([0; 25], None));
        let (trace, span) = (TraceId::from_bytes([7; 16]), SpanId::from_bytes([9; 8]));
        let flags = TraceFlags::SAMPLED;
        let sent = SpanContext::new(trace, span, flags, true, TraceState::NONE);
        let guard = Context::new().with_remote_span_context(sent.clone()).attach();
        let bytes = current();
        drop(guard);
        assert_eq!(parse(&bytes), Some(sent));
        assert_eq!(current(), [0; 25]);
    }
}
