//! Strict JSON bodies: [`Json<T>`] reads them, [`FromShape`] describes the shape of a request, also for
//! `/openapi.json`.
//!
//! There are two steps, so that a client learns all its mistakes at once. [`tree`] parses the bytes; an error is
//! 400 with a byte offset. [`shape`] reads the tree and collects each mistake with its pointer; all of them are
//! one 422. A request type is written like this:
//!
//! ```ignore
//! struct Create { name: Name, rate: Option<Option<u64>>, documents: Vec<Document> }
//!
//! request_schemas!(Create = "CreateExample");
//!
//! impl FromShape for Create {
//!     fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
//!         let name = object.required("name", |name| name.parsed(Name::parse));
//!         let rate = object.nullable("rate", |rate| rate.integer(0..=1_000_000));
//!         let documents = object.required("documents", |list| {
//!             list.excess_is_413().list(1..=1000, |document| document.object(Document::from_shape))
//!         });
//!         object.unsupported("region", "regions are not part of this build");
//!         Some(Self { name: name?, rate, documents: documents? })
//!     }
//! }
//! ```
//!
//! `required`, `optional` and `nullable` say whether a field may be absent; the closure reads its value. Fields
//! that `from_shape` does not read are mistakes, except in [`crate::foreign`] requests. `about` describes a field where
//! its name does not say enough.

pub mod fields;
pub mod readers;
pub mod schema;
pub mod shape;
pub mod tree;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use axum::extract::{FromRequest, Request};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use base::shares::{Permit, Pool};
use bytes::Bytes;
use protocol::hash::Blake3;
use protocol::{Digest, TenantId};
use serde::Serialize;

pub use self::schema::request_schemas;
use self::shape::ValidationErrors;
pub use self::shape::{FromShape, Item, Object};
use self::tree::Unreadable;
use crate::body;
use crate::context::Context;
use crate::error::{Code, InvalidField, Problem};
use crate::foreign::Ignored;
use crate::headers::IDEMPOTENCY_KEY;

/// Larger bodies are parsed on a blocking thread, so that they do not hold up an executor thread.
const INLINE_BYTES_MAX: usize = 128 << 10;
/// Memory for parsed bodies without their texts: of all tenants, and of one. A smaller tree is not counted.
const TREES_BYTES_MAX: usize = 320 << 20;
const TENANT_TREES_BYTES_MAX: usize = 128 << 20;
const FREE_TREE_BYTES_MAX: usize = 512 << 10;

/// Apart from the memory for bodies, because a request waits for this one while it holds the other.
static TREES: LazyLock<Pool> =
    LazyLock::new(|| Pool::new("parsed_bodies", TREES_BYTES_MAX, TENANT_TREES_BYTES_MAX));

/// A body that has the shape of `T`. Put it last among the arguments of a handler.
#[derive(Debug)]
pub struct Json<T> {
    /// The request.
    pub value: T,
    /// Digests by which this body is recognized.
    pub digests: BodyDigests,
    /// Keeps the memory of the body and of its tree reserved until the handler is done.
    pub permit: [Option<Permit>; 2],
}

/// Digests of a body.
#[derive(Debug, Clone, Copy)]
pub struct BodyDigests {
    /// BLAKE3 of the parsed body, if the request has an Idempotency-Key. Spaces and the order of keys do not
    /// count.
    pub parsed: Option<[u8; 32]>,
    /// SHA-256 of its bytes.
    pub sha256: [u8; 32],
    /// Length in bytes.
    pub bytes: u64,
}

impl BodyDigests {
    /// The digests of an empty body.
    pub fn of_nothing() -> Self {
        Self { parsed: None, sha256: Digest::of(b"").0, bytes: 0 }
    }
}

/// The body of a request without fields: nothing, or `{}`.
#[derive(Debug, Clone, Copy)]
pub struct Empty;

request_schemas!(Empty = "Empty");

impl FromShape for Empty {
    fn from_shape(_: &mut Object<'_, '_>) -> Option<Self> {
        Some(Self)
    }
}

impl<S: Sync, T: FromShape> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _state: &S) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        body::check_head(&head.headers, T::BODY_BYTES_MAX)?;
        let media = media_type(&head.headers);
        if matches!(media, Media::Other) {
            return Err(unsupported().closing());
        }
        let context = head.extensions.get::<Arc<Context>>().cloned();
        // The extractor of the caller has run before this one.
        let caller = context.as_ref().and_then(|context| context.caller());
        let tenant = caller.map_or(TenantId::CLUSTER, |caller| caller.tenant);
        let body::BufferedBody { bytes, permit } =
            body::read(tenant, &head.headers, body, T::BODY_BYTES_MAX).await?;
        if matches!(media, Media::Missing) && !bytes.is_empty() {
            return Err(unsupported());
        }
        let length = bytes.len();
        let digest_wanted = head.headers.contains_key(IDEMPOTENCY_KEY);
        let tree = match tree::memory_bound(&bytes) {
            0..=FREE_TREE_BYTES_MAX => None,
            bound => Some(TREES.take(tenant, bound, body::MEMORY_WAIT).await?),
        };
        // The closure holds the permits, because its thread goes on when the client has gone.
        let parse = move || {
            let sha256 = Digest::of(&bytes).0;
            if let Some(context) = &context {
                // Set once: a second reader would read the same bytes.
                let _ = context.body.set(Digest(sha256));
            }
            let digests = BodyDigests { parsed: None, sha256, bytes: bytes.len() as u64 };
            let ignored = context.as_ref().and_then(|context| context.ignored.as_ref());
            let (value, digests) = parse(&bytes, digest_wanted, digests, ignored)?;
            Ok(Self { value, digests, permit: [permit, tree] })
        };
        if length <= INLINE_BYTES_MAX {
            return parse();
        }
        base::shares::compute(length, parse).await.map_err(|_panic| Problem::new(Code::Internal))?
    }
}

/// An object in a response, with a field that holds stored JSON as it is. Parsed, that JSON would take up to a hundred
/// times its size.
#[derive(Debug, Serialize)]
pub struct WithStored<T> {
    #[serde(flatten)]
    others: serde_json::Value,
    #[serde(flatten)]
    field: BTreeMap<&'static str, T>,
}

impl<T> WithStored<T> {
    /// Adds or replaces a field of an object.
    pub fn new(object: impl Serialize, name: &'static str, stored: T) -> Self {
        let mut others = serde_json::json!(object);
        if let Some(fields) = others.as_object_mut() {
            fields.remove(name);
        }
        Self { others, field: [(name, stored)].into() }
    }
}

/// Parses and reads a whole body. With `ignored`, unknown fields are noted there and are no mistakes.
fn parse<T: FromShape>(
    bytes: &Bytes,
    digest: bool,
    digests: BodyDigests,
    ignored: Option<&Ignored>,
) -> Result<(T, BodyDigests), Problem> {
    let text: &[u8] = if bytes.is_empty() { b"{}" } else { bytes };
    let tree = tree::parse(text).map_err(|unreadable| match unreadable {
        Unreadable::Syntax { detail, offset } => {
            Problem::malformed(format!("{detail} at byte {offset}"))
        }
        Unreadable::TooManyValues => {
            let limit = tree::VALUES_MAX as u64;
            Problem::too_large(limit, limit + 1).detail("the body has too many values")
        }
        Unreadable::Number { pointer } => Problem::validation(vec![InvalidField {
            pointer,
            detail: "is a number that no field can hold".to_owned(),
        }]),
    })?;
    let parsed = digest.then(|| {
        let mut hasher = Blake3::default();
        tree.hash_into(&mut hasher);
        hasher.finish().0
    });
    let findings = ValidationErrors::new(ignored.is_some());
    let value = shape::read::<T>(tree, &findings);
    if let Some(ignored) = ignored {
        findings.take_unknown().iter().for_each(|pointer| ignored.note(pointer));
    }
    findings.conclude()?;
    // A reader that returns `None` normally records an error, which was returned above. This is the fallback.
    let value = value.ok_or_else(|| Problem::new(Code::Validation))?;
    Ok((value.with_body(text)?, BodyDigests { parsed, ..digests }))
}

/// The `Content-Type` of a request.
enum Media {
    Json,
    Missing,
    Other,
}

fn media_type(headers: &HeaderMap) -> Media {
    let mut values = headers.get_all(CONTENT_TYPE).iter();
    let Some(value) = values.next() else { return Media::Missing };
    let Ok(text) = value.to_str() else { return Media::Other };
    let mut parts = text.split(';').map(str::trim);
    let json = parts.next().is_some_and(|media| media.eq_ignore_ascii_case("application/json"));
    let utf8 = parts.filter(|part| !part.is_empty()).all(|parameter| {
        let Some((name, value)) = parameter.split_once('=') else { return false };
        // RFC 8259 has no parameters; UTF-8 as charset is harmless.
        !name.trim().eq_ignore_ascii_case("charset")
            || value.trim().trim_matches('"').eq_ignore_ascii_case("utf-8")
    });
    if json && utf8 && values.next().is_none() { Media::Json } else { Media::Other }
}

fn unsupported() -> Problem {
    Problem::new(Code::UnsupportedMediaType)
        .detail("the body must be application/json in UTF-8, and say so")
}

#[cfg(test)]
mod tests;
