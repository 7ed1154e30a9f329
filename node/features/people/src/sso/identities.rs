//! Turns a verified person into a user with a role, and starts its session.
//!
//! Invariants: a person is an issuer and a subject, never a mail address. The transaction of a session also marks the
//! state as used and checks the version of the provider.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::people::SessionTokens;
use axum::http::StatusCode;
use protocol::TenantId;
use protocol::keys::{Scope, Scopes};
use protocol::people::{Identity, SignInMethod, User};
use protocol::records::{Check, Collection, RecordId, RecordKey, Transaction};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::auth::users::role_scopes;
use web::context::{CallerIdentity, Context};
use web::error::{Code, Problem, internal};
use web::optimistic::{contended, replacing};

use super::id_token::Person;
use super::provider::{Provider, TenantProvider};
use super::refusal;
use super::state::{SignIn, UsedState};
use crate::{anonymous, sessions, users};

/// Attempts of a sign-in whose user is changed at the same time.
const ATTEMPTS_MAX: usize = 5;
/// The actor in the audit for a person who is not a user.
const WITHOUT_USER: &str = "sso";

/// Leads from a person to a user. It is stale unless that user has the person's identity: the user may be deleted, and
/// a later one may have its name.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Link {
    /// A keyed digest of tenant, issuer and subject.
    digest: RecordKey,
    pub(crate) user: RecordKey,
}

impl Collection for Link {
    const NAME: &'static str = "identities";
    const IS_PERSONAL: bool = true;
    const RECORDS_MAX: u64 = 1_000_000;

    fn key(&self) -> RecordKey {
        self.digest.clone()
    }
}

fn digest_of(app: &App, tenant: TenantId, identity: &Identity) -> Result<RecordKey, Problem> {
    let tenant = tenant.0.to_be_bytes();
    let parts = [&tenant[..], identity.issuer.as_bytes(), identity.subject.as_bytes()];
    Ok(RecordKey::of_id(app.digest("sso identity", &parts)?))
}

/// Lets the person of an imported user find that user.
pub(crate) fn link(
    import: &mut web::portable::ImportContext<'_>,
    identity: &Identity,
    user: RecordKey,
) -> Result<(), Problem> {
    import.derive(&Link { digest: digest_of(import.app, import.tenant, identity)?, user })
}

/// The records of a person, with the versions that were read.
#[derive(Debug)]
struct Account {
    identity: Identity,
    digest: RecordKey,
    link_version: u64,
    user: Option<(User, u64)>,
}

/// The provider of a sign-in, unless it has changed or the state is used.
pub(super) async fn provider_of(app: &App, sign_in: &SignIn) -> Result<TenantProvider, Problem> {
    let found = TenantProvider::find(app, sign_in.tenant).await?;
    let Some(of) = found.filter(|of| of.version == sign_in.provider_version) else {
        return Err(refusal("the identity provider has changed: sign in again"));
    };
    if app.find::<UsedState>(sign_in.tenant, sign_in.used().key()).await?.is_some() {
        return Err(refusal("the state was used before: sign in again"));
    }
    Ok(of)
}

/// Starts a session for a person, or refuses one without a role.
pub(super) async fn admit(
    app: &App,
    context: &Context,
    sign_in: &SignIn,
    person: &Person,
) -> Result<SessionTokens, Problem> {
    for _ in 0..ATTEMPTS_MAX {
        match try_admit(app, context, sign_in, person).await {
            Err(problem) if problem.code() == Code::Conflict => {}
            decided => return decided,
        }
    }
    Err(contended())
}

/// Fails with [`Code::Conflict`] if a record changes between its read and the commit.
async fn try_admit(
    app: &App,
    context: &Context,
    sign_in: &SignIn,
    person: &Person,
) -> Result<SessionTokens, Problem> {
    let of = provider_of(app, sign_in).await?;
    let account = Account::find(app, &of, person).await?;
    let mut transaction = replacing(&sign_in.used(), 0)?;
    transaction.checks.push((Provider::id(), Check::Unchanged(of.version)));
    let Some(role) = highest_role(app, &of, person).await? else {
        account.end_sessions(app, context, of.tenant, transaction).await?;
        let detail = "none of your groups at the identity provider has a role in this tenant";
        return Err(Problem::new(Code::ScopeMissing).detail(detail));
    };
    let user = account.update(role, person, &mut transaction).map_err(internal)?;
    sessions::start(app, context, of.tenant, &user, SignInMethod::Sso, StatusCode::OK, transaction)
        .await
}

impl Account {
    async fn find(app: &App, of: &TenantProvider, person: &Person) -> Result<Self, Problem> {
        let identity =
            Identity { issuer: of.provider.issuer.clone(), subject: person.subject.clone() };
        let digest = digest_of(app, of.tenant, &identity)?;
        let Some((link, link_version)) = app.find::<Link>(of.tenant, digest.clone()).await? else {
            return Ok(Self { identity, digest, link_version: 0, user: None });
        };
        let user = app.find::<User>(of.tenant, link.user).await?;
        let user = user.filter(|(user, _)| user.identity.as_ref() == Some(&identity));
        Ok(Self { identity, digest, link_version, user })
    }

    /// Adds the writes that create or change the user. An unchanged user is only checked, because its write would
    /// invalidate the key caches.
    fn update(
        self,
        role: RecordKey,
        person: &Person,
        transaction: &mut Transaction,
    ) -> serde_json::Result<User> {
        let Some((stored, version)) = self.user else {
            let mut user = User::new(users::default_name(), role, rand::random());
            user.email.clone_from(&person.email);
            user.identity = Some(self.identity);
            let link = Link { digest: self.digest, user: user.name.clone() };
            transaction.replace(&link, self.link_version)?;
            transaction.replace(&user, 0)?;
            return Ok(user);
        };
        let email = person.email.clone().or_else(|| stored.email.clone());
        let user = User { role, email, ..stored.clone() };
        if user == stored {
            transaction.checks.push((RecordId::of::<User>(user.key()), Check::Unchanged(version)));
        } else {
            transaction.replace(&user, version)?;
        }
        Ok(user)
    }

    /// Ends the sessions of a person who has no role, and names the person for the audit of the refusal.
    async fn end_sessions(
        self,
        app: &App,
        context: &Context,
        tenant: TenantId,
        mut transaction: Transaction,
    ) -> Result<(), Problem> {
        let Some((user, version)) = self.user else {
            context.set_caller(CallerIdentity {
                tenant,
                actor: WITHOUT_USER.to_owned(),
                key: None,
            });
            return Ok(());
        };
        anonymous::identify(context, tenant, &user.name);
        let user = User { session_generation: rand::random(), ..user };
        transaction.replace(&user, version).map_err(internal)?;
        sessions::end(app, tenant, &user, None, &mut transaction).await?;
        app.propose_transaction(tenant, transaction).await?.written().map(drop)
    }
}

/// The highest existing role of the person's groups, or else the default role.
async fn highest_role(
    app: &App,
    of: &TenantProvider,
    person: &Person,
) -> Result<Option<RecordKey>, Problem> {
    let groups = person.groups.as_deref().unwrap_or_default();
    let mapped: BTreeSet<_> = groups.iter().filter_map(|it| of.provider.roles.get(it)).collect();
    for candidates in [mapped, BTreeSet::from_iter(&of.provider.default_role)] {
        let mut existing = Vec::new();
        for role in candidates {
            let scopes = role_scopes(app, of.tenant, role).await?;
            existing.extend(scopes.map(|scopes| (role, scopes)));
        }
        if let Some(role) = highest(existing) {
            return Ok(Some(role.clone()));
        }
    }
    Ok(None)
}

/// A role with `keys:write` wins, then the one with the most scopes, then the first by name. So a role always wins
/// against one with a part of its scopes.
fn highest(roles: Vec<(&RecordKey, Scopes)>) -> Option<&RecordKey> {
    let highest = roles.into_iter().max_by_key(|&(name, scopes)| {
        (scopes.has(Scope::KeysWrite), scopes.iter().count(), Reverse(name))
    });
    highest.map(|(name, _)| name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_ordered_by_keys_write_then_scopes_then_name() {
        let ordered = [
            (RecordKey::constant("z"), vec![Scope::KeysWrite]),
            (RecordKey::constant("y"), vec![Scope::Scan, Scope::JobsRead]),
            (RecordKey::constant("a"), vec![Scope::AuditRead]),
            (RecordKey::constant("b"), vec![Scope::Scan]),
        ];
        for first in 0..ordered.len() {
            let rest = ordered[first..].iter();
            let roles = rest.map(|(name, scopes)| (name, scopes.iter().copied().collect()));
            assert_eq!(highest(roles.collect()), Some(&ordered[first].0));
        }
    }
}
