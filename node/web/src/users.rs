//! Finds the users that a request names, by their names or by their mail addresses, and mails them.

use std::collections::{BTreeMap, BTreeSet};

use actors::outbox::Mail;
use api::records::Resource as _;
use base::clock;
use base::host_names::folded_address;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::TenantId;
use protocol::id::MessageId;
use protocol::people::{KeyMaker, User, UserId};
use protocol::records::{Check, Record, RecordId, RecordKey, RecordVersion, Write};
use protocol::versions::ProtocolRange;
use raft::boxed;

use crate::app::App;
use crate::auth::{Caller, Principal};
use crate::error::{Problem, internal};
use crate::json::Item;

mod settings;

pub use settings::Settings;

const LOOKUPS_AT_ONCE: usize = 16;
/// The longest mail address.
const USER_CHARS_MAX: usize = 254;

/// A user as it was read.
#[derive(Clone, Debug)]
pub struct Account {
    pub tenant: TenantId,
    pub user: User,
    pub stored: RecordVersion,
}

/// Why a text names no user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unresolved {
    #[error("is no user of this tenant")]
    Unknown,
    #[error("is the address of several users; give a name")]
    Ambiguous,
}

impl Unresolved {
    /// 422 for the field with this pointer.
    pub fn at(self, pointer: impl Into<String>) -> Problem {
        Problem::invalid(pointer, self.to_string())
    }
}

impl Account {
    /// The user with a name.
    #[boxed]
    pub async fn named(
        app: &App,
        tenant: TenantId,
        name: RecordKey,
    ) -> Result<Option<Self>, Problem> {
        app.find_record(tenant, RecordId::of::<User>(name))
            .await?
            .map(|it| Self::of(tenant, &it))
            .transpose()
    }

    pub fn of(tenant: TenantId, record: &Record) -> Result<Self, Problem> {
        Ok(Self { tenant, user: record.value().map_err(internal)?, stored: record.version() })
    }

    #[must_use]
    pub fn id(&self) -> UserId {
        UserId { name: self.user.name.clone(), created_at: self.stored.created_at }
    }

    /// The condition that the user is still as it was read.
    #[must_use]
    pub fn unchanged(&self) -> (RecordId, Check) {
        (RecordId::of::<User>(self.user.name.clone()), Check::Unchanged(self.stored.version))
    }

    #[must_use]
    pub fn shown(self) -> api::people::User {
        self.user.show(self.stored.into())
    }
}

impl<const S: u8> Caller<S> {
    /// The user to whom new keys, schedules and webhooks belong: the caller, or the maker of its API key.
    pub async fn person(&self, app: &App) -> Result<Option<UserId>, Problem> {
        if app.check_protocol(ProtocolRange::TEAMS).is_err() {
            return Ok(None);
        }
        let Principal::ApiKey(key) = &self.principal else {
            return Ok(self.user().map(|user| user.id.clone()));
        };
        Ok(app
            .find::<KeyMaker>(self.tenant, KeyMaker::key_of(key.digest))
            .await?
            .map(|(maker, _)| maker.user))
    }
}

/// Reads a field for [`resolve`].
pub fn name_or_address(item: Item<'_, '_>) -> Option<String> {
    item.about("The name or the mail address of a user").text(1..=USER_CHARS_MAX)
}

/// The user of each name or address.
#[boxed]
pub async fn resolve(
    app: &App,
    tenant: TenantId,
    texts: Vec<String>,
) -> Result<Vec<Result<Account, Unresolved>>, Problem> {
    let named = by_names(app, tenant, texts.clone()).await?;
    let others =
        texts.iter().zip(&named).filter(|(text, user)| user.is_none() && text.contains('@'));
    let addresses = others.map(|(text, _)| folded_address(text)).collect();
    let addressed = by_addresses(app, tenant, addresses).await?;
    let found = texts.iter().zip(named).map(|(text, user)| {
        match (user, addressed.get(&folded_address(text)).map(Vec::as_slice)) {
            (Some(user), _) => Ok(user),
            (None, Some([only])) => Ok(only.clone()),
            (None, Some(_)) => Err(Unresolved::Ambiguous),
            (None, None) => Err(Unresolved::Unknown),
        }
    });
    Ok(found.collect())
}

/// Like [`resolve`], for one text.
#[boxed]
pub async fn resolve_one(
    app: &App,
    tenant: TenantId,
    text: &str,
) -> Result<Result<Account, Unresolved>, Problem> {
    resolve(app, tenant, vec![text.to_owned()]).await?.pop().ok_or_else(|| internal(()))
}

/// The user of each name.
#[boxed]
pub async fn by_names(
    app: &App,
    tenant: TenantId,
    names: Vec<String>,
) -> Result<Vec<Option<Account>>, Problem> {
    let lookups = names.into_iter().map(|name| async move {
        let Ok(name) = RecordKey::parse(&name) else { return Ok(None) };
        Account::named(app, tenant, name).await
    });
    stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await
}

/// The users that have some of these names, by name.
#[boxed]
pub async fn existing(
    app: &App,
    tenant: TenantId,
    names: BTreeSet<String>,
) -> Result<BTreeMap<String, Account>, Problem> {
    let found = by_names(app, tenant, Vec::from_iter(names)).await?.into_iter().flatten();
    Ok(found.map(|account| (account.user.name.to_string(), account)).collect())
}

/// The users of some folded addresses. An identity provider may give one address to several users, so all users
/// are read, once for all addresses.
#[boxed]
pub async fn by_addresses(
    app: &App,
    tenant: TenantId,
    addresses: BTreeSet<String>,
) -> Result<BTreeMap<String, Vec<Account>>, Problem> {
    let mut found = BTreeMap::<String, Vec<Account>>::new();
    let mut pages = app.pages::<User>(tenant, None);
    while !addresses.is_empty()
        && let Some(page) = pages.next().await?
    {
        for (_, record) in page {
            let account = Account::of(tenant, &record)?;
            let address = account.user.email.as_deref().map(folded_address);
            if let Some(address) = address.filter(|address| addresses.contains(address)) {
                found.entry(address).or_default().push(account);
            }
        }
    }
    Ok(found)
}

/// The write that adds a mail to the outbox of a tenant.
pub fn send_mail(app: &App, tenant: TenantId, mail: &Mail) -> Result<Write, Problem> {
    let id = MessageId(clock::new_id().as_u128());
    mail.message(&app.pepper()?, tenant, id).map(Write::Send).ok_or_else(|| internal(()))
}
