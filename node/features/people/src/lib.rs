//! Users, groups, roles, passwords, sessions and single sign-on.

use protocol::people::{Role, Session, SignInRules, User, UserGroup};
use web::collections::{Erase, Export};
use web::declaration::Declaration;
use web::operations::Operations;
use web::users::Settings;

mod accounts;
mod addresses;
mod admins;
mod anonymous;
mod attempts;
mod changes;
pub mod cookies;
mod directory;
pub mod erasure;
mod erasure_index;
mod factors;
mod gate;
mod groups;
mod hashing;
mod mail;
mod passwords;
mod portable;
mod queues;
mod refresh;
mod roles;
mod rules;
mod second_factor;
mod secret_body;
mod sessions;
mod signup;
mod sso;
mod tokens;
mod users;

pub use gate::Gate;
pub use hashing::Password;
pub use passwords::RequestReset;
pub use refresh::Renewal;
pub use secret_body::{BODY_BYTES_MAX, SecretBody};
pub use sessions::SignIn;
pub use signup::{SignUp, sign_up_without_password};
pub use sso::ProviderCalls;
pub use users::address;

/// The declaration of this feature.
#[must_use]
pub fn declaration() -> Declaration {
    let [roles, groups, rules, users] = portable::kinds();
    Declaration::of(operations)
        .collection::<Role>(Export::With(roles), Erase::NoPersonalData)
        .collection::<UserGroup>(Export::With(groups), Erase::NoPersonalData)
        .collection::<SignInRules>(Export::With(rules), Erase::NoPersonalData)
        .collection::<User>(Export::With(users), Erase::WithUser)
        .collection::<factors::Factor>(Export::Never, Erase::WithUser)
        .collection::<Session>(Export::Never, Erase::With(|it| Box::pin(erasure::sessions(it))))
        .collection::<sso::Link>(
            Export::Derived,
            Erase::With(|it| Box::pin(erasure::identities(it))),
        )
        .collection::<directory::Tenants>(
            Export::Derived,
            Erase::With(|it| Box::pin(erasure::directory_entry(it))),
        )
        .collection::<erasure_index::DeletedUser>(
            Export::With(erasure_index::portable()),
            Erase::With(|it| Box::pin(erasure_index::sweep(it))),
        )
        .collection::<accounts::UserAddress>(Export::Derived, Erase::WithUser)
        .collection::<roles::RoleUse>(Export::Never, Erase::NoPersonalData)
        .collection::<attempts::Attempts>(Export::Never, Erase::NoPersonalData)
        .collection::<sso::provider::Provider>(Export::Never, Erase::NoPersonalData)
        .collection::<sso::state::UsedState>(Export::Never, Erase::NoPersonalData)
        .journaled::<users::Suspension>()
        .journaled::<users::KeysRevoked>()
        .journaled::<groups::Removal>()
        .state(|start| {
            start.keep(web::auth::tokens::Rotates(start.config.auth.rotate_token_key));
            start.keep(Settings::of(start.config));
            start.keep(ProviderCalls::default());
            start.keep(Gate::start().map_err(|error| format!("no thread for passwords: {error}"))?);
            Ok(())
        })
}

fn operations() -> Operations {
    Operations::new()
        .merge(users::operations())
        .merge(roles::operations())
        .merge(groups::operations())
        .merge(sessions::operations())
        .merge(refresh::operations())
        .merge(second_factor::operations())
        .merge(rules::operations())
        .merge(addresses::operations())
        .merge(passwords::operations())
        .merge(signup::operations())
        .merge(sso::operations())
}
