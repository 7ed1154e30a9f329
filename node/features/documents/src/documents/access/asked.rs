//! The access of a document or a collection as clients name it: users by names or addresses, and groups by names.

use api::documents::{DocumentAccess, DocumentGrant, DocumentGroupGrant};
use protocol::TenantId;
use protocol::documents::{
    Access, DocumentRole, GRANTS_MAX, GROUP_GRANTS_MAX, GroupGrant, Policy, UserGrant,
};
use protocol::keys::Scope;
use protocol::people::{UserGroup, UserGroupId};
use protocol::records::{RecordId, RecordKey};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::auth::users::role_scopes;
use web::boxed;
use web::error::Problem;
use web::json::{FromShape, Object, request_schemas};
use web::users::{self, Account};

const ROLES: [(&str, DocumentRole); 4] = [
    ("viewer", DocumentRole::Viewer),
    ("commenter", DocumentRole::Commenter),
    ("editor", DocumentRole::Editor),
    ("owner", DocumentRole::Owner),
];

/// The access that a `PUT` asks for. For a collection, it is the whole body.
#[derive(Debug)]
pub struct PutAccess {
    is_restricted: bool,
    grants: Vec<(String, DocumentRole)>,
    groups: Option<Vec<(RecordKey, DocumentRole)>>,
}

/// Body of `PUT` for the access of a document.
#[derive(Debug)]
pub(super) struct PutDocumentAccess {
    pub(super) asked: PutAccess,
    pub(super) notifies: bool,
}

request_schemas!(PutAccess = "PutCollectionAccess", PutDocumentAccess = "PutDocumentAccess");

impl FromShape for PutDocumentAccess {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let asked = PutAccess::from_shape(object);
        let notifies = object.optional("notify", |flag| {
            flag.about("Mail a link to each user who had no grant before").boolean()
        });
        Some(Self { asked: asked?, notifies: notifies.unwrap_or_default() })
    }
}

impl FromShape for PutAccess {
    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let is_restricted = object.required("restricted", |flag| {
            flag.about("It exists only for users with a grant, admins and API keys").boolean()
        });
        let grants = object.required("grants", |all| {
            all.about("They replace all earlier grants of users")
                .list(0..=GRANTS_MAX, |one| one.named("PutDocumentGrant").object(user_grant))
        });
        let groups = object.optional("groups", |all| {
            all.about("They replace all earlier grants of groups, which stay if it is absent")
                .list(0..=GROUP_GRANTS_MAX, |one| one.named("PutGroupGrant").object(group_grant))
        });
        Some(Self { is_restricted: is_restricted?, grants: grants?, groups })
    }
}

fn user_grant(object: &mut Object<'_, '_>) -> Option<(String, DocumentRole)> {
    let user = object.required("user", users::name_or_address);
    user.zip(object.required("role", |role| role.one_of(&ROLES)))
}

fn group_grant(object: &mut Object<'_, '_>) -> Option<(RecordKey, DocumentRole)> {
    let group = object.required("group", |name| name.example("legal").parsed(RecordKey::parse));
    group.zip(object.required("role", |role| role.one_of(&ROLES)))
}

impl PutAccess {
    pub(super) fn names_groups(&self) -> bool {
        self.groups.is_some()
    }

    fn has_commenter(&self) -> bool {
        self.grants.iter().any(|(_, role)| *role == DocumentRole::Commenter)
            || self.groups.iter().flatten().any(|(_, role)| *role == DocumentRole::Commenter)
    }

    /// The access that replaces `before`. 422 for a user or a group that does not exist or is named twice, and for a
    /// new grant that would have no effect, because the document is `within` a collection that is closed to its user.
    #[boxed]
    pub async fn resolve(
        &self,
        app: &App,
        tenant: TenantId,
        before: &Access,
        within: Option<RecordKey>,
    ) -> Result<Access, Problem> {
        if self.has_commenter() {
            app.check_protocol(ProtocolRange::MARKUP)?;
        }
        let outer = match within {
            Some(name) => app.find::<Policy>(tenant, name).await?.unwrap_or_default().0.access,
            None => Access::default(),
        };
        let mut access =
            Access { is_restricted: self.is_restricted, grants: Vec::new(), ..before.clone() };
        let found =
            users::resolve(app, tenant, self.grants.iter().map(|it| it.0.clone()).collect())
                .await?;
        for (number, account) in found.into_iter().enumerate() {
            let pointer = format!("/grants/{number}/user");
            let account = account.map_err(|why| why.at(&pointer))?;
            let user = account.id();
            if access.granted(&user).is_some() {
                return Err(Problem::invalid(pointer, "has another grant in this call"));
            }
            if before.granted(&user).is_none() && is_closed(app, &outer, &account).await? {
                return Err(Problem::invalid(
                    pointer,
                    "has no grant on the restricted collection of this document",
                ));
            }
            access.grants.push(UserGrant { user, role: self.grants[number].1 });
        }
        let Some(groups) = &self.groups else { return Ok(access) };
        access.groups.clear();
        for (number, (name, role)) in groups.iter().enumerate() {
            let wrong = |detail| Problem::invalid(format!("/groups/{number}/group"), detail);
            let group = group_named(app, tenant, name)
                .await?
                .ok_or_else(|| wrong("is no group of this tenant"))?;
            if access.groups.iter().any(|grant| grant.group == group) {
                return Err(wrong("has another grant in this call"));
            }
            access.groups.push(GroupGrant { group, role: *role });
        }
        Ok(access)
    }
}

/// An access without the grants of deleted users and groups.
#[boxed]
pub async fn show_access(
    app: &App,
    tenant: TenantId,
    access: Access,
) -> Result<DocumentAccess, Problem> {
    let names = access.grants.iter().map(|grant| grant.user.name.to_string()).collect();
    let found = users::by_names(app, tenant, names).await?;
    let mut groups = Vec::new();
    for GroupGrant { group, role } in &access.groups {
        if group_named(app, tenant, &group.name).await?.as_ref() == Some(group) {
            groups.push(DocumentGroupGrant { group: group.name.to_string(), role: (*role).into() });
        }
    }
    let grants = access.grants.iter().zip(found).filter_map(|(grant, account)| {
        let user = account.filter(|it| it.id() == grant.user)?.user;
        Some(DocumentGrant {
            user: user.name.to_string(),
            email: user.email,
            display_name: user.display_name,
            role: grant.role.into(),
        })
    });
    Ok(DocumentAccess {
        restricted: access.is_restricted,
        grants: grants.collect(),
        groups,
        version: access.version(),
        notified: None,
    })
}

async fn is_closed(app: &App, collection: &Access, account: &Account) -> Result<bool, Problem> {
    if !collection.is_restricted
        || collection.role_with(&account.id(), &account.user.groups).is_some()
    {
        return Ok(false);
    }
    Ok(!role_scopes(app, account.tenant, &account.user.role)
        .await?
        .unwrap_or_default()
        .has(Scope::KeysWrite))
}

async fn group_named(
    app: &App,
    tenant: TenantId,
    name: &RecordKey,
) -> Result<Option<UserGroupId>, Problem> {
    let found = app.find_record(tenant, RecordId::of::<UserGroup>(name.clone())).await?;
    Ok(found.map(|record| UserGroupId { name: name.clone(), created_at: record.created_at }))
}
