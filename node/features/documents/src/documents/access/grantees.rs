//! Finds the users that grants name, by their names or by their mail addresses.

use std::collections::{BTreeMap, BTreeSet};

use api::documents::DocumentGrant;
use base::host_names::folded_address;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use protocol::TenantId;
use protocol::documents::{DocumentRole, UserGrant};
use protocol::people::{User, UserId};
use protocol::records::{Record, RecordId, RecordKey};
use web::app::App;
use web::error::{Code, Problem, internal};
use web::query::{Consistency, Order, PAGE_LIMIT_MAX};
use web::reads;

use crate::documents::store;

const LOOKUPS_AT_ONCE: usize = 16;

/// A user that exists.
#[derive(Clone, Debug)]
pub(super) struct Grantee {
    pub(super) id: UserId,
    email: Option<String>,
}

impl Grantee {
    pub(super) fn shown(self, role: DocumentRole) -> DocumentGrant {
        DocumentGrant { user: self.id.name.to_string(), email: self.email, role: role.into() }
    }

    fn of(record: &Record) -> Result<Self, Problem> {
        let User { name, email, .. } = record.value().map_err(internal)?;
        Ok(Self { id: UserId { name, created_at: record.created_at }, email })
    }
}

/// The grants whose users were not deleted.
pub(super) async fn current(
    app: &App,
    tenant: TenantId,
    grants: Vec<UserGrant>,
) -> Result<Vec<DocumentGrant>, Problem> {
    let names: Vec<_> = grants.iter().map(|grant| grant.user.name.to_string()).collect();
    let users = by_names(app, tenant, names).await?;
    let shown = grants.into_iter().zip(users).filter_map(|(grant, user)| {
        Some(user.filter(|user| user.id == grant.user)?.shown(grant.role))
    });
    Ok(shown.collect())
}

/// The user for each name or address; 422 if there is none, or if a user is named twice.
pub(super) async fn resolve(
    app: &App,
    tenant: TenantId,
    texts: Vec<String>,
) -> Result<Vec<Grantee>, Problem> {
    let named = by_names(app, tenant, texts.clone()).await?;
    let others =
        texts.iter().zip(&named).filter(|(text, user)| user.is_none() && text.contains('@'));
    let addresses = others.map(|(text, _)| folded_address(text)).collect();
    let addressed = by_addresses(app, tenant, addresses).await?;
    let mut seen = BTreeSet::new();
    let mut grantees = Vec::new();
    for (number, (text, user)) in texts.iter().zip(named).enumerate() {
        let wrong = |detail: &str| Problem::invalid(format!("/grants/{number}/user"), detail);
        let user = match (user, addressed.get(&folded_address(text)).map(Vec::as_slice)) {
            (Some(user), _) => user,
            (None, Some([only])) => only.clone(),
            (None, Some(_)) => return Err(wrong("is the address of several users; give a name")),
            (None, None) => return Err(wrong("is no user of this tenant")),
        };
        if !seen.insert(user.id.clone()) {
            return Err(wrong("has another grant in this call"));
        }
        grantees.push(user);
    }
    Ok(grantees)
}

async fn by_names(
    app: &App,
    tenant: TenantId,
    names: Vec<String>,
) -> Result<Vec<Option<Grantee>>, Problem> {
    let lookups = names.into_iter().map(|name| by_name(app, tenant, name));
    stream::iter(lookups).buffered(LOOKUPS_AT_ONCE).try_collect().await
}

async fn by_name(app: &App, tenant: TenantId, name: String) -> Result<Option<Grantee>, Problem> {
    let Ok(name) = RecordKey::parse(&name) else { return Ok(None) };
    match app.record(tenant, RecordId::of::<User>(name), Consistency::Linearizable).await {
        Ok((record, _)) => Grantee::of(&record).map(Some),
        Err(problem) if problem.code() == Code::NotFound => Ok(None),
        Err(problem) => Err(problem),
    }
}

/// The users of some folded addresses. An identity provider may give one address to several users, so all users
/// are read, once for all addresses.
async fn by_addresses(
    app: &App,
    tenant: TenantId,
    addresses: BTreeSet<String>,
) -> Result<BTreeMap<String, Vec<Grantee>>, Problem> {
    let mut found = BTreeMap::<String, Vec<Grantee>>::new();
    let mut query = store::query::<User>(None, PAGE_LIMIT_MAX, Order::Ascending);
    let mut has_more = !addresses.is_empty();
    while has_more {
        let page = app.fetch(reads::records(tenant, query.clone())).await?.value;
        has_more = page.has_more;
        for (id, record) in page.records {
            query.after = Some(id);
            let user = Grantee::of(&record)?;
            let address = user.email.as_deref().map(folded_address);
            if let Some(address) = address.filter(|address| addresses.contains(address)) {
                found.entry(address).or_default().push(user);
            }
        }
    }
    Ok(found)
}
