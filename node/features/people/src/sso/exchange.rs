//! The code flow with a provider: the URL that begins it, and the exchange of its code for a verified person.

use std::sync::Arc;
use std::time::Duration;

use actors::outbox;
use axum::http::StatusCode;
use base::clock;
use fetch::outbound::{Outbound, OutboundError, Request};
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse,
    BasicTokenType,
};
use oauth2::{
    AccessToken, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, HttpRequest,
    HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken,
    RequestTokenError, Scope, StandardRevocableToken, TokenResponse, TokenUrl,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use url::Url;
use web::app::App;
use web::error::{Problem, internal};

use super::calls::ProviderCalls;
use super::discovery::{Discovered, RESPONSE_BYTES_MAX, get_json};
use super::id_token::{ClaimError, Expected, Person, leaves_out_groups};
use super::keys::SignatureError;
use super::provider::TenantProvider;
use super::state::SignIn;
use super::{quoted_error, refusal, unusable};

type Client = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

/// The response of a token endpoint. The other members are not read, because providers differ in their types.
#[derive(Debug, Serialize, Deserialize)]
struct Tokens {
    access_token: AccessToken,
    id_token: String,
}

impl TokenResponse for Tokens {
    type TokenType = BasicTokenType;

    fn access_token(&self) -> &AccessToken {
        &self.access_token
    }

    fn token_type(&self) -> &BasicTokenType {
        &BasicTokenType::Bearer
    }

    fn expires_in(&self) -> Option<Duration> {
        None
    }

    fn refresh_token(&self) -> Option<&RefreshToken> {
        None
    }

    fn scopes(&self) -> Option<&Vec<Scope>> {
        None
    }
}

/// One sign-in at a provider.
#[derive(Debug)]
pub(super) struct CodeFlow<'a> {
    pub(super) app: &'a App,
    pub(super) of: &'a TenantProvider,
    pub(super) discovered: Arc<Discovered>,
    pub(super) sign_in: SignIn,
    pub(super) redirect_uri: String,
}

impl CodeFlow<'_> {
    /// The page of the provider at which the person signs in.
    pub(super) fn authorization_url(&self) -> Result<Url, Problem> {
        let pepper = self.app.pepper()?;
        let endpoints = &self.discovered.endpoints;
        let client =
            self.client()?.set_auth_uri(AuthUrl::from_url(endpoints.authorization.clone()));
        let verifier = PkceCodeVerifier::new(self.sign_in.verifier(&pepper));
        let request = client
            .authorize_url(|| CsrfToken::new(self.sign_in.state(&pepper)))
            .add_scopes(endpoints.scopes.iter().map(|&scope| Scope::new(scope.to_owned())))
            .add_extra_param("nonce", self.sign_in.nonce(&pepper))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier));
        Ok(request.url().0)
    }

    /// The person for whom the provider has issued a code. The caller has a turn of [`ProviderCalls`].
    pub(super) async fn person(&self, code: String) -> Result<Person, Problem> {
        let provider = &self.of.provider;
        let tokens = self.tokens(code).await?;
        let claims = self.signed_claims(&tokens.id_token).await?;
        let expected = Expected {
            issuer: &provider.issuer,
            client_id: &provider.client_id,
            nonce: &self.sign_in.nonce(&self.app.pepper()?),
            now: clock::median_wall_clock(),
        };
        let person = expected.check(&claims).map_err(refusal)?;
        // Unknown groups must not count as no groups, which would take the role away.
        let needs_groups = person.groups.is_none() && !provider.roles.is_empty();
        if needs_groups && leaves_out_groups(&claims) {
            return Err(refusal(ClaimError::GroupsLeftOut));
        }
        let is_incomplete = needs_groups || person.email.is_none();
        let userinfo = self.discovered.endpoints.userinfo.as_ref();
        let Some(url) = userinfo.filter(|_| is_incomplete) else { return Ok(person) };
        let bearer = Some(tokens.access_token.secret().as_str());
        match get_json::<Value>(&self.app.system.outbound, url.as_str(), bearer).await {
            Ok(userinfo) => person.complete(&userinfo).map_err(refusal),
            Err(error) if needs_groups => Err(unusable(format!("userinfo_endpoint: {error}"))),
            Err(_) => Ok(person),
        }
    }

    async fn tokens(&self, code: String) -> Result<Tokens, Problem> {
        let pepper = self.app.pepper()?;
        let endpoints = &self.discovered.endpoints;
        let secret = outbox::unseal(&pepper, self.of.tenant, &self.of.provider.sealed_secret);
        let secret = String::from_utf8(secret.ok_or_else(|| internal(()))?).map_err(internal)?;
        let client = self
            .client()?
            .set_client_secret(ClientSecret::new(secret))
            .set_auth_type(endpoints.client_authentication.clone())
            .set_token_uri(TokenUrl::from_url(endpoints.token.clone()));
        let request = client
            .exchange_code(AuthorizationCode::new(code))
            .set_pkce_verifier(PkceCodeVerifier::new(self.sign_in.verifier(&pepper)));
        let outbound = self.app.system.outbound.clone();
        let http_client = move |request: HttpRequest| Box::pin(post(outbound.clone(), request));
        let response = request.request_async(&http_client).await;
        response.map_err(|error| match error {
            RequestTokenError::ServerResponse(refused) => {
                let description = refused.error_description().map(String::as_str);
                let reason = quoted_error(refused.error().as_ref(), description);
                refusal(format!("the identity provider has refused the code: {reason}"))
            }
            RequestTokenError::Request(error) => unusable(format!("token_endpoint: {error}")),
            RequestTokenError::Parse(..) | RequestTokenError::Other(_) => {
                unusable("token_endpoint: the response has no ID token")
            }
        })
    }

    /// Verifies the signature, with newly read keys if the cached ones fail. Some providers keep the id of a key that
    /// they replace.
    async fn signed_claims(&self, id_token: &str) -> Result<Value, Problem> {
        let verified = self.discovered.keys.verify(id_token);
        if verified != Err(SignatureError::Key) {
            return verified.map_err(refusal);
        }
        let calls = self.app.feature::<ProviderCalls>()?;
        let current = calls.read(&self.app.system.outbound, self.of).await?;
        current.keys.verify(id_token).map_err(refusal)
    }

    fn client(&self) -> Result<Client, Problem> {
        let redirect_uri = RedirectUrl::new(self.redirect_uri.clone()).map_err(internal)?;
        let client = Client::new(ClientId::new(self.of.provider.client_id.clone()));
        Ok(client.set_redirect_uri(redirect_uri))
    }
}

/// Sends a request of the crate `oauth2` through the outbound client, which checks the address.
async fn post(outbound: Outbound, request: HttpRequest) -> Result<HttpResponse, OutboundError> {
    let (head, body) = request.into_parts();
    let header =
        |name: &'static str| Some((name, head.headers.get(name)?.to_str().ok()?.to_owned()));
    let headers =
        ["accept", "authorization", "content-type"].into_iter().filter_map(header).collect();
    let url = head.uri.to_string();
    let request = Request { url: &url, headers, body: Some(body.into()), reads_body: true };
    let received = outbound.send(&request).await?;
    if received.body.len() > RESPONSE_BYTES_MAX {
        return Err(OutboundError::TooLarge(RESPONSE_BYTES_MAX));
    }
    let mut response = HttpResponse::new(received.body.to_vec());
    *response.status_mut() =
        StatusCode::from_u16(received.status).map_err(|_| OutboundError::Broken)?;
    Ok(response)
}
