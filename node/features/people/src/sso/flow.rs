//! `/v1/sso`: the two routes through which a browser passes when it signs in at the provider of a tenant.

use std::sync::Arc;

use api::people::SessionTokens;
use axum::http::header::{ACCEPT, COOKIE, LOCATION, REFERRER_POLICY, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse as _;
use axum::{Extension, Json};
use base::clock;
use protocol::TenantId;
use url::{Url, form_urlencoded};
use web::app::App;
use web::context::Context;
use web::error::{Code, HttpResult, Problem, internal};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, NoQuery, Parameters, Query, Segments};
use web::served::NotInLog;
use web::users::Settings;

use super::calls::ProviderCalls;
use super::exchange::Exchange;
use super::provider::TenantProvider;
use super::state::{STATE_S, SignIn};
use super::{identities, quoted_error, refusal, unusable};

const CALLBACK: &str = "/v1/sso/callback";
const COOKIE_NAME: &str = "skep_sso";
const NO_PROVIDER: &str = "no tenant with this id or domain has single sign-on";

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(start), Guards::OPEN).with(handler!(callback), Guards::OPEN)
}

/// The URL to which a provider sends the browser back.
pub(super) fn redirect_uri(public_url: &str) -> String {
    format!("{public_url}{CALLBACK}")
}

/// The query with which a provider sends the browser back.
struct Callback {
    state: String,
    code: Option<String>,
    issuer: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl FromQuery for Callback {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let state = parameters.required("state", str::parse::<String>);
        let code = parameters.text("code");
        let issuer = parameters.text("iss");
        let error = parameters.text("error");
        let error_description = parameters.text("error_description");
        // Providers add their own, such as `session_state` and `authuser`.
        parameters.ignore_others();
        Some(Self { state: state?, code, issuer, error, error_description })
    }
}

/// Begin a sign-in at the identity provider of a tenant
#[utoipa::path(get, path = "/v1/sso/{tenant}/start", tag = "sign-in",
    operation_id = "sso_start",
    params(("tenant" = String, Path, description = "The id or the domain of the tenant")),
    responses((status = 302, description = "To the provider"),
        (status = 303, description = "To the console with an error, if `Accept` has HTML")))]
async fn start(
    app: App,
    Extension(context): Extension<Arc<Context>>,
    path: Result<Segments<(String,)>, Problem>,
    _: NoQuery,
    headers: HeaderMap,
) -> HttpResult {
    let Segments((named,)) = path?;
    match begin(&app, &context, &named).await {
        Err(problem) if accepts(&headers, "text/html") => {
            let is_unknown = problem.code() == Code::NotFound;
            let error = if is_unknown { NO_PROVIDER } else { problem.message() };
            to_console(&app, &[("error", error)])
        }
        begun => begun,
    }
}

/// Finish a sign-in; the identity provider sends the browser here
#[utoipa::path(get, path = CALLBACK, tag = "sign-in",
    operation_id = "sso_callback",
    params(Query<Callback>),
    responses((status = 200, description = "A session, if `Accept` has JSON", body = SessionTokens),
        (status = 303, description = "To the console, with a refresh token or an error"),
        (status = 403, response = ProblemResponse),
        (status = 422, response = ProblemResponse)))]
async fn callback(
    app: App,
    Extension(context): Extension<Arc<Context>>,
    Query(callback): Query<Callback>,
    headers: HeaderMap,
) -> HttpResult {
    let finished = finish(&app, &context, callback).await;
    if accepts(&headers, "application/json") {
        return Ok(Json(finished?.tokens).into_response());
    }
    let Finished { tokens, cookie } = match finished {
        Ok(finished) => finished,
        Err(problem) => {
            let mut response = to_console(&app, &[("error", problem.message())])?;
            // The audit would take a redirect for a success.
            response.extensions_mut().insert(problem.code());
            response.extensions_mut().insert(NotInLog);
            return Ok(response);
        }
    };
    let mut fields = vec![("refresh_token", tokens.refresh_token.as_str())];
    // A link from another person would otherwise sign this browser in to that person's account.
    if !has_cookie(&headers, &cookie) {
        fields.push(("confirm", "1"));
    }
    to_console(&app, &fields)
}

async fn begin(app: &App, context: &Context, named: &str) -> HttpResult {
    let tenant = match TenantId::parse(named) {
        Ok(tenant) => tenant,
        Err(_) => web::domains::find(app, named).await?.ok_or_else(Problem::not_found)?,
    };
    let of = TenantProvider::find(app, tenant).await?.ok_or_else(Problem::not_found)?;
    let calls = app.feature::<ProviderCalls>()?;
    let discovered = match calls.cached(&of) {
        Some(discovered) => discovered,
        None => {
            let _turn = calls.turn(tenant, context.client().address).await?;
            calls.cached_or_read(&app.system.outbound, &of).await?
        }
    };
    let public_url = app.feature::<Settings>()?.public_url(app)?;
    let sign_in = SignIn::begin(tenant, of.version, clock::now());
    let url = Exchange { app, of: &of, discovered }
        .authorization_url(&sign_in, redirect_uri(&public_url))?;
    let secure = if public_url.starts_with("https:") { "; Secure" } else { "" };
    let cookie = format!(
        "{COOKIE_NAME}={}; Path={}/v1/sso; Max-Age={STATE_S}; HttpOnly; SameSite=Lax{secure}",
        sign_in.cookie(&app.pepper()?),
        prefix(app)?
    );
    let headers = [(LOCATION, url.into()), (SET_COOKIE, cookie)];
    Ok((StatusCode::FOUND, headers).into_response())
}

/// A new session, and the cookie of the browser that has begun its sign-in.
struct Finished {
    tokens: SessionTokens,
    cookie: String,
}

async fn finish(app: &App, context: &Context, callback: Callback) -> Result<Finished, Problem> {
    let sign_in = SignIn::of_state(&app.pepper()?, &callback.state, clock::now());
    let sign_in =
        sign_in.ok_or_else(|| refusal("the state is unknown or has expired: sign in again"))?;
    let of = identities::provider_of(app, &sign_in).await?;
    if callback.issuer.as_ref().is_some_and(|issuer| *issuer != of.provider.issuer) {
        return Err(refusal("the callback names another issuer"));
    }
    if let Some(error) = &callback.error {
        let reason = quoted_error(error, callback.error_description.as_deref());
        return Err(refusal(format!("the identity provider has refused the sign-in: {reason}")));
    }
    let code = callback.code.ok_or_else(|| refusal("the callback has no code"))?;
    let calls = app.feature::<ProviderCalls>()?;
    let turn = calls.turn(of.tenant, context.client().address).await?;
    let discovered = calls.cached_or_read(&app.system.outbound, &of).await?;
    if discovered.endpoints.names_issuer && callback.issuer.is_none() {
        return Err(refusal("the callback does not name its issuer"));
    }
    let redirect_uri = redirect_uri(&app.feature::<Settings>()?.public_url(app)?);
    let exchange = Exchange { app, of: &of, discovered };
    let given = exchange.of_code(&sign_in, redirect_uri, code).await?;
    let person = exchange.person(&given, Some(&sign_in.nonce(&app.pepper()?))).await?;
    drop(turn);
    let is_checked = of.provider.options.check_at_refresh;
    let provider_token = exchange.sealed_token(&given)?.filter(|_| is_checked);
    if is_checked && provider_token.is_none() {
        return Err(unusable("check_at_refresh needs a refresh token, and this client gets none"));
    }
    let tokens =
        identities::admit(app, context, &sign_in, &person, provider_token.as_deref()).await?;
    Ok(Finished { tokens, cookie: sign_in.cookie(&app.pepper()?) })
}

/// A redirect to the console. The fields are in the fragment, which a browser sends to no server.
fn to_console(app: &App, fields: &[(&str, &str)]) -> HttpResult {
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    let location = format!("{}/console/#/sso?{query}", prefix(app)?);
    let headers = [(LOCATION, location.as_str()), (REFERRER_POLICY, "no-referrer")];
    Ok((StatusCode::SEE_OTHER, headers).into_response())
}

/// The path below which a proxy serves the cluster; empty at the root.
fn prefix(app: &App) -> Result<String, Problem> {
    let url = Url::parse(&app.feature::<Settings>()?.public_url(app)?).map_err(internal)?;
    Ok(url.path().trim_end_matches('/').to_owned())
}

fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    let mut values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.any(|value| value.to_ascii_lowercase().contains(media_type))
}

fn has_cookie(headers: &HeaderMap, value: &str) -> bool {
    let lines = headers.get_all(COOKIE).iter().map(|line| line.as_bytes());
    let wanted = format!("{COOKIE_NAME}={value}");
    let mut cookies = lines.flat_map(|line| line.split(|&byte| byte == b';'));
    cookies.any(|cookie| cookie.trim_ascii() == wanted.as_bytes())
}
