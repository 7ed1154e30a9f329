//! Signed URLs: one method on one path for one tenant until a time, on every node and without a credential.

use axum::extract::FromRequestParts;
use axum::http::Method;
use axum::http::header::HOST;
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::routing::{MethodFilter, MethodRouter, on};
use protocol::{Digest, TenantId, Time};

use crate::app::App;
use crate::auth::{check_address, client_address};
use crate::error::{Code, Problem};
use crate::reads;

/// Scheme and host by which the client reaches this node. They are not signed, and only the client gets them back.
#[derive(Debug)]
pub struct Origin(pub String);

impl FromRequestParts<App> for Origin {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let map = app.map()?;
        let own = map
            .nodes
            .get(&app.system.host.node())
            .and_then(|node| node.registration.http.split_once("://"));
        let (scheme, host) = own.ok_or(Code::NotReady)?;
        let header =
            |name: &str| Some(parts.headers.get(name)?.to_str().ok()?.split(',').next()?.trim());
        let scheme = header("x-forwarded-proto")
            .filter(|given| ["http", "https"].contains(given))
            .unwrap_or(scheme);
        let named = header("x-forwarded-host").or_else(|| header(HOST.as_str()));
        let named = named.and_then(|host| host.parse::<Authority>().ok());
        let host = named.as_ref().or_else(|| parts.uri.authority()).map_or(host, Authority::as_str);
        Ok(Self(format!("{scheme}://{host}")))
    }
}

impl Origin {
    /// The origin as a browser writes it.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The signed URL of a path.
    pub fn sign(
        &self,
        app: &App,
        method: &Method,
        path: &str,
        tenant: TenantId,
        until: Time,
    ) -> Result<String, Problem> {
        Ok(format!("{}{path}?{}", self.0, query(app, method, path, tenant, until)?))
    }
}

fn query(
    app: &App,
    method: &Method,
    path: &str,
    tenant: TenantId,
    until: Time,
) -> Result<String, Problem> {
    let claims = format!("tenant={tenant}&expires={}", until.0);
    let signature =
        app.digest("signed url", &[method.as_str(), path, &claims].map(str::as_bytes))?;
    Ok(format!("{claims}&signature={signature}"))
}

/// The tenant of a request to a valid signed URL, from an address that the tenant allows.
#[derive(Debug)]
pub struct Signed(pub TenantId);

impl FromRequestParts<App> for Signed {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let given = parts.uri.query().unwrap_or_default();
        let (tenant, until) = claims(given, base::clock::now()).ok_or(Code::SignatureInvalid)?;
        let method = if parts.method == Method::HEAD { &Method::GET } else { &parts.method };
        // Hashes are compared, so that the time of the comparison says nothing about the signature.
        let is_genuine =
            Digest::of(given) == Digest::of(query(app, method, parts.uri.path(), tenant, until)?);
        if !is_genuine {
            return Err(Code::SignatureInvalid.into());
        }
        let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
        check_address(&stored.ip_allow, client_address(parts))?;
        Ok(Self(tenant))
    }
}

/// The tenant and the end of a URL that has not expired.
fn claims(query: &str, now: Time) -> Option<(TenantId, Time)> {
    let (tenant, rest) = query.strip_prefix("tenant=")?.split_once("&expires=")?;
    let until = Time(rest.split_once('&')?.0.parse().ok()?);
    (now < until).then_some((TenantId::parse(tenant).ok()?, until))
}

/// Answers `POST`, `PATCH`, `DELETE` and one more method like a forged URL, because the method is signed.
pub fn refusing(method: MethodFilter) -> MethodRouter<App> {
    let methods = method.or(MethodFilter::POST).or(MethodFilter::PATCH).or(MethodFilter::DELETE);
    on(methods, async || Problem::new(Code::SignatureInvalid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_ends_at_its_time() {
        let query = format!("tenant={}&expires=1000&signature=0", TenantId(7));
        assert_eq!(
            [999, 1000].map(|now| claims(&query, Time(now))),
            [Some((TenantId(7), Time(1000))), None]
        );
    }
}
