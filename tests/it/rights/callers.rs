//! A tenant with a caller of each kind.

use anyhow::Result;
use protocol::keys::{Scope, Scopes};
use serde_json::{Value, json};
use tests::Cluster;
use tests::raw::{Request, Response};

use crate::stage::{Account, call, text, unlimited_account};

const PASSWORD: &str = "a password for a test";
/// The fixed roles with the scopes that the manual gives them.
const ROLES: [(&str, &[Scope]); 3] = [
    ("viewer", &[Scope::JobsRead, Scope::UsageRead]),
    ("editor", &[Scope::JobsRead, Scope::UsageRead, Scope::JobsWrite, Scope::Scan]),
    ("admin", &Scope::ALL),
];

/// The role of a grant on a document, the lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grant {
    Viewer,
    Editor,
    Owner,
}

/// The kind of a caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    None,
    Key,
    /// A user, with its grant on the documents of the test.
    User(Option<Grant>),
    KeyOfAnotherTenant,
    Operator,
}

#[derive(Debug)]
pub(super) struct Caller {
    pub(super) name: String,
    pub(super) holder: Holder,
    pub(super) scopes: Scopes,
    credential: String,
}

pub(super) struct Tenant<'a> {
    cluster: &'a Cluster,
    account: Account,
    pub(super) callers: Vec<Caller>,
    /// The grants of its callers, as the API takes them.
    pub(super) grants: Vec<Value>,
}

impl<'a> Tenant<'a> {
    pub(super) async fn on(cluster: &'a Cluster) -> Result<Self> {
        let account = unlimited_account(cluster, "rights").await?;
        let other = unlimited_account(cluster, "other rights").await?;
        let mut tenant = Self { cluster, account, callers: Vec::new(), grants: Vec::new() };
        tenant.add("no credential", Holder::None, &[], String::new());
        tenant.add("an operator", Holder::Operator, &Scope::ALL, cluster.admin_key()?.to_owned());
        tenant.add("another tenant", Holder::KeyOfAnotherTenant, &Scope::ALL, other.key);
        tenant.add("a key", Holder::Key, &Scope::ALL, tenant.account.key.clone());
        for (role, scopes) in ROLES {
            tenant.add_session(role, role, None, scopes).await?;
            let path = format!("/v1/users/{role}/tokens");
            let token = text(&tenant.ask("POST", &path, json!({})).await?, "access_token")?;
            tenant.add(&format!("an issued token of {role}"), Holder::User(None), scopes, token);
        }
        for scope in Scope::ALL {
            let name = scope.name().replace(':', "-");
            let key = json!({"name": name, "scopes": [scope.name()]});
            let key = text(&tenant.ask("POST", "/v1/keys", key).await?, "api_key")?;
            tenant.add(&format!("a key with {name}"), Holder::Key, &[scope], key);
            tenant
                .ask("PUT", &format!("/v1/roles/{name}"), json!({"scopes": [scope.name()]}))
                .await?;
            tenant.add_session(&name, &name, None, &[scope]).await?;
        }
        for (grant, role) in
            [(Grant::Viewer, "viewer"), (Grant::Editor, "editor"), (Grant::Owner, "owner")]
        {
            let name = format!("granted-{role}");
            tenant.add_session(&name, "scan", Some(grant), &[Scope::Scan]).await?;
            tenant.grants.push(json!({"user": name, "role": role}));
        }
        Ok(tenant)
    }

    /// Sends a request of a caller. The callers take turns on the nodes.
    pub(super) async fn send(&self, caller: &Caller, request: Request) -> Result<Response> {
        let request = match caller.holder {
            Holder::None => request,
            Holder::Operator => {
                request.bearer(&caller.credential).header("X-Tenant-Id", &self.account.id)
            }
            Holder::Key | Holder::User(_) | Holder::KeyOfAnotherTenant => {
                request.bearer(&caller.credential)
            }
        };
        request.send(&self.cluster.url(caller.name.len() % self.cluster.len())).await
    }

    /// Uploads a file, and returns its id.
    pub(super) async fn upload(&self, file: Vec<u8>) -> Result<String> {
        self.upload_with(&self.account.key, file).await
    }

    /// A user sees only its own uploads. One who may not upload gets the id of the tenant's file.
    pub(super) async fn upload_for(&self, caller: &Caller, file: Vec<u8>) -> Result<String> {
        let is_own =
            matches!(caller.holder, Holder::User(_)) && caller.scopes.has(Scope::DocumentsWrite);
        self.upload_with(if is_own { &caller.credential } else { &self.account.key }, file).await
    }

    async fn upload_with(&self, credential: &str, file: Vec<u8>) -> Result<String> {
        let key = client::Credential::key(credential);
        let client = client::Client::new(vec![self.cluster.url(0)], key)?;
        let mut upload = crate::uploads::upload(&client, &[("file", file)]).await?;
        Ok(upload.upload_urls.remove(0).file_id)
    }

    /// Sends a request with the tenant's first key, which must succeed. `null` is no body.
    pub(super) async fn ask(&self, method: &str, target: &str, body: Value) -> Result<Value> {
        let body = Some(&body).filter(|body| !body.is_null());
        let response = call(self.cluster, 0, &self.account.key, method, target, body).await?;
        response.ok(if method == "POST" && !target.ends_with("/comments") { 201 } else { 200 })
    }

    fn add(&mut self, name: &str, holder: Holder, scopes: &[Scope], credential: String) {
        let scopes = scopes.iter().copied().collect();
        self.callers.push(Caller { name: name.to_owned(), holder, scopes, credential });
    }

    async fn add_session(
        &mut self,
        name: &str,
        role: &str,
        grant: Option<Grant>,
        scopes: &[Scope],
    ) -> Result<()> {
        let email = format!("{name}@rights.example.com");
        let user = json!({"name": name, "email": email, "role": role, "password": PASSWORD});
        self.ask("POST", "/v1/users", user).await?;
        let sign_in = json!({"email": email, "password": PASSWORD});
        let sign_in = Request::post("/v1/sessions").json(sign_in.to_string());
        let token = text(&sign_in.send(&self.cluster.url(0)).await?.ok(201)?, "access_token")?;
        self.add(&format!("a session of {name}"), Holder::User(grant), scopes, token);
        Ok(())
    }
}
