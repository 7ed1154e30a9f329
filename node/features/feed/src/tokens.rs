//! `POST /v1/events/tokens`: the credential of an `EventSource`, which cannot set a header.

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::AUTHORIZATION;
use axum::response::IntoResponse as _;
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::{Caller, JOBS_READ, RequestHead, feed_token};
use web::error::HttpResult;
use web::json::{FromShape, Json, Object, request_schemas};
use web::operations::{Guards, Operations, handler};

const TTL_S_DEFAULT: u64 = 86_400;
const TTL_S_MAX: u64 = 30 * 86_400;

pub(crate) fn operations() -> Operations {
    Operations::new().with(handler!(create), Guards::WRITE.since(ProtocolRange::SITES))
}

/// Body of the route.
struct Create {
    ttl_s: u64,
}

request_schemas!(Create = "CreateFeedToken");

impl FromShape for Create {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let ttl_s = object.optional("ttl_s", |s| {
            s.about("Seconds until it expires; a day if absent").integer(1..=TTL_S_MAX)
        });
        Some(Self { ttl_s: ttl_s.unwrap_or(TTL_S_DEFAULT) })
    }
}

/// Issue a token that only reads the feed, for the URL of an `EventSource`
#[utoipa::path(post, path = "/v1/events/tokens", tag = "feed", operation_id = "feed_create_token",
    responses((status = 200, description = "The token, which is not stored", body = api::users::AccessToken)))]
async fn create(
    app: App,
    caller: Caller<JOBS_READ>,
    head: RequestHead,
    body: Json<Create>,
) -> HttpResult {
    let expires_at = base::clock::now().plus_ms(body.value.ttl_s * 1000);
    Ok(axum::Json(feed_token::issue(&app, &caller, &head, expires_at).await?).into_response())
}

/// A layer that takes such a token, and no other credential, from `?token=`.
pub(crate) async fn with_token(mut request: Request) -> Request {
    let bearer = in_url(&request).map(|token| HeaderValue::try_from(format!("Bearer {token}")));
    if let Some(Ok(bearer)) = bearer {
        request.headers_mut().append(AUTHORIZATION, bearer);
    }
    request
}

pub(crate) fn in_url(request: &Request) -> Option<&str> {
    let token = request.uri().query()?.split('&').find_map(|pair| pair.strip_prefix("token="));
    token.filter(|token| token.starts_with(feed_token::PREFIX))
}
