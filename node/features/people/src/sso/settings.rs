//! `/v1/identity-provider`: a tenant names its provider and gives roles to the provider's groups.

use std::collections::{BTreeMap, BTreeSet};

use actors::outbox;
use api::records::{DeletedRecord, Versioned};
use api::sso::{IdentityProvider, IdentityProviderOptions};
use axum::Extension;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::admission::Demand;
use protocol::keys::Scopes;
use protocol::people::User;
use protocol::records::{RecordKey, Write};
use protocol::versions::ProtocolRange;
use web::admission::Admitted;
use web::app::App;
use web::auth::users::role_scopes;
use web::auth::{Caller, KEYS_READ, KEYS_WRITE};
use web::conditions::{Conditions, tagged};
use web::error::{Code, HttpResult, Problem, internal};
use web::json::{BodyDigests, FromShape, Item, Object, request_schemas};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::optimistic::{Cost, replacing};
use web::query::{Query, Read};
use web::reads;
use web::users::Settings;

use super::calls::ProviderCalls;
use super::discovery;
use super::flow::redirect_uri;
use super::provider::{Provider, TenantProvider, end_stale_sessions};
use crate::secret_body::SecretBody;
use crate::{admins, roles, sessions};

const PATH: &str = "/v1/identity-provider";
const GROUPS_MAX: usize = 100;
const GROUP_BYTES_MAX: usize = 256;
const CLIENT_CHARS_MAX: usize = 1024;
/// Scopes, and allowed domains.
const LISTED_MAX: usize = 32;

pub(super) fn operations() -> Operations {
    Operations::new()
        .with(handler!(get), Guards::READ)
        .with(handler!(put), Guards::WRITE)
        .with(handler!(delete), Guards::WRITE)
}

/// Body of `PUT /v1/identity-provider`.
struct PutProvider {
    issuer: String,
    client_id: String,
    client_secret: String,
    roles: BTreeMap<String, RecordKey>,
    default_role: Option<RecordKey>,
    options: IdentityProviderOptions,
}

request_schemas!(PutProvider = "PutIdentityProvider");

impl FromShape for PutProvider {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let issuer = object.required("issuer", |issuer| {
            let issuer = issuer.about("Exactly as the provider's discovery document has it");
            issuer.example("https://id.example/realms/staff").parsed(discovery::parse_issuer)
        });
        let client_id = object.required("client_id", |id| id.text(1..=CLIENT_CHARS_MAX));
        let client_secret = object.required("client_secret", |secret| {
            secret.about("It is stored encrypted and never shown").text(1..=CLIENT_CHARS_MAX)
        });
        let roles = object.optional("roles", |roles| {
            roles.about("The role of each group of `groups_claim`").map(0..=GROUPS_MAX, group)
        });
        let default_role = object.optional("default_role", |name| {
            role(name.about("For people in none of these groups; they are refused if it is absent"))
        });
        let options = options(object);
        Some(Self {
            issuer: issuer?,
            options,
            client_id: client_id?,
            client_secret: client_secret?,
            roles: roles.into_iter().flatten().collect(),
            default_role,
        })
    }
}

fn options(object: &mut Object<'_, '_>) -> IdentityProviderOptions {
    let mut claim =
        |name, about| object.optional(name, |it| it.about(about).text(1..=GROUP_BYTES_MAX));
    let groups_claim = claim("groups_claim", "A name, or a path with dots; `groups` if absent");
    let email_claim = claim("email_claim", "`email` if absent");
    let name_claim = claim("name_claim", "`name` if absent");
    let scopes = object.optional("scopes", |all| {
        all.about("Exactly these are asked for, and `openid`")
            .list(0..=LISTED_MAX, |it| it.example("email").parsed(scope))
    });
    let allowed_domains = object.optional("allowed_domains", |all| {
        all.about("Only people with an address in one of them sign in")
            .list(0..=LISTED_MAX, |it| it.example("example.com").parsed(base::host_names::parse))
    });
    let mut flag =
        |name, about| object.optional(name, |it| it.about(about).boolean()) == Some(true);
    IdentityProviderOptions {
        groups_claim,
        email_claim,
        name_claim,
        scopes: scopes.unwrap_or_default(),
        allowed_domains: allowed_domains.iter().flatten().map(ToString::to_string).collect(),
        link_by_email: flag(
            "link_by_email",
            "A first sign-in takes over the user with the same verified address",
        ),
        check_at_refresh: flag(
            "check_at_refresh",
            "Each refresh asks the provider about the person",
        ),
    }
}

fn scope(text: &str) -> Result<String, &'static str> {
    let is_valid =
        (1..=GROUP_BYTES_MAX).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_graphic());
    is_valid.then(|| text.to_owned()).ok_or("must be one scope, without spaces")
}

fn group(name: &str, item: Item<'_, '_>) -> Option<RecordKey> {
    if name.len() > GROUP_BYTES_MAX {
        return item.wrong(format_args!("a group has at most {GROUP_BYTES_MAX} bytes"));
    }
    role(item)
}

fn role(item: Item<'_, '_>) -> Option<RecordKey> {
    item.example("viewer").parsed(RecordKey::parse)
}

/// The identity provider of the tenant
#[utoipa::path(get, path = PATH, tag = "users",
    operation_id = "identity_provider_get",
    params(Query<Read<()>>, Conditions),
    responses((status = 200, description = "The provider, without the secret", body = IdentityProvider),
        (status = 404, response = ProblemResponse)))]
async fn get(
    app: App,
    caller: Caller<KEYS_READ>,
    Query(read): Query<Read<()>>,
    conditions: Conditions,
) -> HttpResult {
    let (record, served) = app.record(caller.tenant, Provider::id(), read.consistency).await?;
    let provider = record.value().map_err(internal)?;
    let shown = show(&app, caller.tenant, provider, record.version().into())?;
    conditions.select((Extension(served), axum::Json(shown)).into_response(), record.version)
}

/// Set the identity provider; another issuer ends the sessions that began through the former one
#[utoipa::path(put, path = PATH, tag = "users",
    operation_id = "identity_provider_put",
    params(Conditions),
    request_body = PutProvider,
    responses((status = 200, description = "The provider, without the secret", body = IdentityProvider),
        (status = 409, response = ProblemResponse)))]
async fn put(
    app: App,
    caller: Caller<KEYS_WRITE>,
    conditions: Conditions,
    body: SecretBody<PutProvider>,
) -> HttpResult {
    let write = caller.idempotent_write(body.digests);
    let tenant = caller.tenant;
    let PutProvider { issuer, client_id, client_secret, roles, default_role, options } = body.value;
    if options != IdentityProviderOptions::default() {
        app.check_protocol(ProtocolRange::TEAMS)?;
    }
    // The provider could take over a user of any role.
    if options.link_by_email {
        roles::check_covers(&caller, Scopes::all())?;
    }
    let sealed = outbox::seal(&app.pepper()?, tenant, client_secret.as_bytes());
    let sealed_secret = sealed.ok_or_else(|| internal(()))?;
    let provider = Provider { issuer, client_id, sealed_secret, roles, default_role, options };
    check_roles(&app, &caller, &provider).await?;
    check_former(&app, &caller).await?;
    let is_given = |user: &User| {
        provider.roles.values().chain(&provider.default_role).any(|role| *role == user.role)
    };
    admins::guard(&app, &caller, &|admin| {
        admin.identity.is_none() || (provider.knows(admin) && is_given(admin))
    })
    .await?;
    // Neither a refused request nor a repeated one calls the provider.
    if let Admitted::Work(_) = caller.admit(&app, &write, Demand::default()).await? {
        check_issuer(&app, tenant, &provider.issuer).await?;
    }
    let decide = || async {
        let former = TenantProvider::find(&app, tenant).await?;
        let mut transaction = replacing(&provider, former.as_ref().map_or(0, |it| it.version))?;
        if former.is_some_and(|former| former.provider.issuer != provider.issuer) {
            transaction.writes.insert(0, Write::Delete(Provider::id()));
        }
        transaction.checks.extend(app.checks(tenant, Provider::id(), &conditions).await?);
        Ok((transaction, provider.clone()))
    };
    let committed = app.commit_decision(&caller, &write, (StatusCode::OK, Cost::Units(0)), decide);
    let (written, stored) = committed.await?;
    end_stale_sessions(&app, tenant).await?;
    claim_domain(&app, tenant).await?;
    let shown = show(&app, tenant, stored, written.versioned()?)?;
    Ok(tagged(written.respond(StatusCode::OK, &shown), shown.versioned.version))
}

/// Delete the identity provider, and end the sessions that began through it
#[utoipa::path(delete, path = PATH, tag = "users",
    operation_id = "identity_provider_delete",
    params(Conditions),
    responses((status = 200, description = "It is deleted", body = DeletedRecord),
        (status = 409, response = ProblemResponse),
        (status = 404, response = ProblemResponse)))]
async fn delete(app: App, caller: Caller<KEYS_WRITE>, conditions: Conditions) -> HttpResult {
    let write = caller.idempotent_write(BodyDigests::of_nothing());
    check_former(&app, &caller).await?;
    if sessions::rules(&app, caller.tenant).await?.require_sso {
        return Err(Problem::new(Code::Conflict)
            .detail("the tenant demands single sign-on: change its rules first"));
    }
    admins::guard(&app, &caller, &|admin| admin.identity.is_none()).await?;
    let deleted = app.delete_record(&caller, Provider::id(), &conditions, &write).await;
    // A 404 may answer the repetition of a request that was interrupted before the sessions had ended.
    if deleted.as_ref().err().is_none_or(|problem| problem.code() == Code::NotFound) {
        end_stale_sessions(&app, caller.tenant).await?;
    }
    deleted
}

/// Refuses a role that does not exist, or that has a scope which the caller lacks.
async fn check_roles(
    app: &App,
    caller: &Caller<KEYS_WRITE>,
    provider: &Provider,
) -> Result<(), Problem> {
    let pointer = |group: &str| format!("/roles/{}", group.replace('~', "~0").replace('/', "~1"));
    let of_groups = provider.roles.iter().map(|(group, role)| (pointer(group), role));
    let mut named: Vec<_> = of_groups.collect();
    named.extend(provider.default_role.as_ref().map(|role| ("/default_role".to_owned(), role)));
    let mut checked = BTreeSet::new();
    for (pointer, role) in named {
        if !checked.insert(role) {
            continue;
        }
        let Some(scopes) = role_scopes(app, caller.tenant, role).await? else {
            return Err(Problem::invalid(pointer, "is not a role of this tenant"));
        };
        roles::check_covers(caller, scopes)?;
    }
    Ok(())
}

/// Refuses a caller that lacks a scope which the current provider gives, because a change may end those sessions.
async fn check_former(app: &App, caller: &Caller<KEYS_WRITE>) -> Result<(), Problem> {
    let Some(former) = TenantProvider::find(app, caller.tenant).await? else { return Ok(()) };
    let Provider { roles, default_role, .. } = former.provider;
    for role in roles.into_values().chain(default_role).collect::<BTreeSet<_>>() {
        let scopes = role_scopes(app, caller.tenant, &role).await?;
        roles::check_covers(caller, scopes.unwrap_or_default())?;
    }
    Ok(())
}

/// Refuses an issuer whose discovery document or keys cannot be used.
async fn check_issuer(app: &App, tenant: TenantId, issuer: &str) -> Result<(), Problem> {
    let _turn = app.feature::<ProviderCalls>()?.turn(tenant, None).await?;
    let discovered = discovery::discover(&app.system.outbound, issuer).await;
    discovered.map(drop).map_err(|error| Problem::invalid("/issuer", error.to_string()))
}

/// Lets the domain of the tenant lead to its provider. A tenant of an earlier release has not claimed its domain, and
/// may have one that another tenant has claimed; its id still leads there.
async fn claim_domain(app: &App, tenant: TenantId) -> Result<(), Problem> {
    let (stored, _) = app.fetch(reads::tenant(tenant)).await?.value;
    let Some(domain) = stored.domain else { return Ok(()) };
    match web::domains::claim(app, tenant, &domain).await {
        Err(problem) if problem.code() == Code::Conflict => Ok(()),
        claimed => claimed,
    }
}

fn show(
    app: &App,
    tenant: TenantId,
    provider: Provider,
    versioned: Versioned,
) -> Result<IdentityProvider, Problem> {
    let public_url = app.feature::<Settings>()?.public_url(app)?;
    let roles = provider.roles.into_iter().map(|(group, role)| (group, role.to_string()));
    Ok(IdentityProvider {
        issuer: provider.issuer,
        client_id: provider.client_id,
        roles: roles.collect(),
        default_role: provider.default_role.map(|role| role.to_string()),
        options: provider.options,
        redirect_uri: redirect_uri(&public_url),
        start_url: format!("{public_url}/v1/sso/{tenant}/start"),
        versioned,
    })
}
