//! The part of an erasure that concerns the account of a user.

use protocol::people::{Session, User};
use protocol::records::{RecordKey, Transaction};
use protocol::{Digest, Time};
use web::app::App;
use web::auth::Caller;
use web::boxed;
use web::error::Problem;
use web::sweep::{ErasedUser, Sweep};

use crate::accounts::{Account, AddressKey};
use crate::users::Deletion;
use crate::{directory, sso};

/// The first step of the erasure of a user.
#[derive(Debug)]
pub struct UserErasure {
    pub user: ErasedUser,
    /// The key under which the directory lists the user.
    pub address: Option<Digest>,
    /// Deletes the user with the sessions. It is empty for a user who was deleted before.
    pub transaction: Transaction,
}

impl UserErasure {
    /// Decides the deletion of a user; 403 if the user has a scope that the caller lacks.
    pub async fn of<const S: u8>(
        app: &App,
        caller: &Caller<S>,
        name: RecordKey,
    ) -> Result<Self, Problem> {
        let Some(account) = Account::named(app, caller.tenant, name.clone()).await? else {
            let address = AddressKey::of(app, name.as_str())?;
            // A certificate for an address would suggest that its user is erased.
            if Account::with_address(app, caller.tenant, address).await?.is_some() {
                return Err(Problem::invalid(
                    "/user",
                    "must be the name of the user, not the address",
                ));
            }
            let user = ErasedUser { name, created: Time(0)..=actors::clock::now() };
            return Ok(Self { user, address: None, transaction: Transaction::default() });
        };
        let Account { user, stored, .. } = account;
        let address = user.email.as_deref().map(|email| AddressKey::of(app, email)).transpose()?;
        let deletion = Deletion::of_found(app, caller, &name, Some((user, stored.version))).await?;
        Ok(Self {
            user: ErasedUser { name, created: stored.created_at..=stored.created_at },
            address: address.map(|address| address.0),
            transaction: deletion.transaction,
        })
    }
}

/// Deletes what is left of an erased user's account: sessions, identities and the entry in the directory.
#[boxed]
pub async fn sweep(sweep: &Sweep, address: Option<Digest>) -> Result<(), Problem> {
    let Some(ErasedUser { name, .. }) = sweep.user() else { return Ok(()) };
    // A later user may have the name.
    let successor = || sweep.find::<User>(name.clone()).ok().flatten().map(|(user, _)| user);
    let has_ended = |session: &Session| {
        successor().is_none_or(|user| user.session_generation != session.generation)
    };
    sweep.delete(Some(Session::of_user(name.clone())), has_ended).await?;
    let is_stale = |link: &sso::Link| {
        link.user == *name && successor().is_none_or(|user| user.identity.is_none())
    };
    sweep.delete(None, is_stale).await?;
    match address {
        Some(address) => directory::erase(&sweep.app, AddressKey(address), sweep.tenant).await,
        None => Ok(()),
    }
}
