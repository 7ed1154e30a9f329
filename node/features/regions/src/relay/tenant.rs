//! Finds the tenant that a request is for, from its head alone. The node that serves it checks the claim.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use protocol::TenantId;
use protocol::keys::is_admin_key;
use web::app::App;
use web::auth::{Principal, imported};
use web::front_door::Client;
use web::headers::{Credential, X_TENANT_ID};

/// Routes about the node that is asked, whatever credential the client sends.
const PROBES: [&str; 6] = ["/livez", "/readyz", "/trafficz", "/health", "/version", "/metrics"];

/// The part of a request that leads to its tenant.
pub(super) enum Claim {
    Tenant(TenantId),
    /// A credential that names no tenant, as an imported key.
    Credential {
        text: String,
        address: Option<IpAddr>,
    },
}

impl Claim {
    pub(super) async fn tenant(self, app: &App) -> Option<TenantId> {
        match self {
            Self::Tenant(tenant) => Some(tenant),
            Self::Credential { text, address } => {
                imported::claimed_tenant(app, &text, address).await
            }
        }
    }
}

/// The tenant in the credential, the one that an operator names, or that of a signed URL.
pub(super) fn of(app: &App, request: &Request) -> Option<Claim> {
    let path = Some(request.uri().path()).filter(|path| !PROBES.contains(path))?;
    let header =
        |name| request.headers().get_all(name).into_iter().filter_map(|value| value.to_str().ok());
    let parameter = |name: &str| {
        let mut pairs = request.uri().query()?.split('&');
        pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    };
    let sent = Credential::read(request.headers()).ok();
    // A WebSocket of a browser cannot have a header of its own.
    let mut offered = header(SEC_WEBSOCKET_PROTOCOL).flat_map(|words| words.split(','));
    let offered = offered.find_map(|word| word.trim().strip_prefix("bearer."));
    let credential =
        sent.as_ref().map(Credential::expose).or(offered).or_else(|| parameter("token"));
    let signed = parameter("signature").and_then(|_| TenantId::parse(parameter("tenant")?).ok());
    signed.map(Claim::Tenant).or_else(|| match credential? {
        key if is_admin_key(key) => {
            // A client that sends the header with every request must still be able to promote a standby.
            let named = header(X_TENANT_ID).filter(|_| !path.starts_with("/admin/"));
            path.split('/')
                .chain(named)
                .find_map(|text| TenantId::parse(text).ok())
                .map(Claim::Tenant)
        }
        credential => Principal::claimed_tenant(app, credential).map(Claim::Tenant).or_else(|| {
            let address = Client::of(request, &app.http_state.front_door.proxies).address;
            Some(Claim::Credential { text: credential.to_owned(), address })
        }),
    })
}
