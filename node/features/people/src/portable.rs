//! Roles and users in exports and imports. Passwords and sessions stay in their cluster.

use protocol::people::{FixedRole, Role, User};
use web::error::Problem;
use web::portable::{ImportContext, Kind, is_short, require};

use crate::accounts::{AddressKey, UserAddress, parse_address};
use crate::{directory, sso};

/// Longest issuer, subject and address of a person of an identity provider.
const CLAIM_CHARS_MAX: usize = 2_048;

/// Roles and users.
pub(crate) fn kinds() -> [Kind; 2] {
    let users = Kind::new(check_user).owned(|user: &User, id| user.name == id.name);
    [Kind::new(check_role), users.cleaned(remove_secrets)]
}

fn check_role(role: &mut Role, _: &mut ImportContext<'_>) -> Result<(), Problem> {
    require(FixedRole::of_name(role.name.as_str()).is_none(), "name")?;
    require(role.scopes == role.scopes.iter().collect(), "scopes")
}

fn remove_secrets(user: &mut User) {
    user.password_hash = None;
    user.session_generation = 0;
}

fn check_user(user: &mut User, import: &mut ImportContext<'_>) -> Result<(), Problem> {
    user.password_hash = None;
    user.session_generation = rand::random();
    if FixedRole::of_name(user.role.as_str()).is_none() {
        import.needs(user.role.clone(), |_: &Role| true);
    }
    if let Some(identity) = &user.identity {
        let claims = [&identity.issuer, &identity.subject].into_iter().chain(&user.email);
        for claim in claims {
            require(is_short(Some(claim), CLAIM_CHARS_MAX), "identity")?;
        }
        return sso::link(import, identity, user.name.clone());
    }
    let Some(email) = &user.email else { return Ok(()) };
    require(parse_address(email).is_ok_and(|parsed| parsed == *email), "email")?;
    let address = AddressKey::of(import.app, email)?;
    import.derive(&UserAddress { address: address.record_key(), user: user.name.clone() })?;
    let app = import.app.clone();
    let tenant = import.tenant;
    import.steps.preparation =
        Some(Box::pin(async move { directory::add(&app, address, tenant).await }));
    Ok(())
}
