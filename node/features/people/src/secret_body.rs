//! Bodies with a password or a token. An unkeyed digest of such a body would let its reader try passwords without a
//! limit, so the audit gets none, and the fingerprint of an Idempotency-Key is keyed.

use std::sync::Arc;

use axum::extract::{FromRequest, Request};
use protocol::Digest;
use web::app::App;
use web::context::Context;
use web::error::{Code, Problem};
use web::json::{BodyDigests, FromShape, Json};

/// Stands in the audit for a body that was not hashed.
pub(crate) const NOT_HASHED: Digest = Digest([0; 32]);
/// Largest body. Callers without a credential share the memory for bodies with the operators.
pub const BODY_BYTES_MAX: usize = 256 << 10;

/// Like [`Json`], for a route that needs the protocol version of people.
#[derive(Debug)]
pub struct SecretBody<T> {
    pub value: T,
    pub digests: BodyDigests,
    pub context: Arc<Context>,
}

impl<T: FromShape> FromRequest<App> for SecretBody<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, app: &App) -> Result<Self, Problem> {
        let context = request.extensions().get::<Arc<Context>>().cloned().ok_or(Code::Internal)?;
        // The first digest stays, so the record of a refusal has this one too.
        context.body.get_or_init(|| NOT_HASHED);
        let Json { value, digests, .. } = Json::<T>::from_request(request, app).await?;
        let pepper = app.pepper()?;
        let parsed = digests.parsed.map(|parsed| pepper.digest("secret body", &[&parsed]).0);
        Ok(Self {
            value,
            digests: BodyDigests { parsed, sha256: NOT_HASHED.0, ..digests },
            context,
        })
    }
}
