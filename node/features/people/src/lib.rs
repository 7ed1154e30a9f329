//! Users, roles, passwords, sessions and single sign-on.

use web::operations::Operations;

mod accounts;
mod anonymous;
mod attempts;
mod directory;
pub mod erasure;
mod gate;
mod hashing;
mod mail;
mod passwords;
mod portable;
mod queues;
mod roles;
mod secret_body;
mod sessions;
mod settings;
mod signup;
mod sso;
mod tokens;
mod users;

pub use gate::Gate;
pub use hashing::Password;
pub use passwords::RequestReset;
pub use portable::portable;
pub use secret_body::{BODY_BYTES_MAX, SecretBody};
pub use sessions::{Renewal, SignIn, cookies};
pub use settings::Settings;
pub use signup::{SignUp, sign_up_without_password};
pub use sso::ProviderCalls;
pub use users::address;

/// The operations of this crate.
pub fn operations() -> Operations {
    Operations::new()
        .merge(users::operations())
        .merge(roles::operations())
        .merge(sessions::operations())
        .merge(passwords::operations())
        .merge(signup::operations())
        .merge(sso::operations())
}
