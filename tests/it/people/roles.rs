//! Roles that a tenant defines, and the limits of those who manage users.

use client::users::UserRole;
use serde_json::json;

use super::{PASSWORD, Person, new_address};
use crate::stage::{call, on_shared_nodes, same, unlimited_account};

#[tier::api]
async fn a_changed_role_holds_for_the_next_request_of_its_users() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "roles").await?;
        let client = cluster.clients_of(&home.key)?;
        client.put_role("auditor", &["audit:read"]).await?;
        let tokens = Person::of(cluster, &home, "auditor").await?.sign_in(cluster).await?;
        same("with the scope", tokens.statuses(cluster, "/v1/audit").await?, vec![200; 3])?;
        client.put_role("auditor", &["usage:read"]).await?;
        same("without it", tokens.statuses(cluster, "/v1/audit").await?, vec![403; 3])
    })
    .await;
}

#[tier::api]
async fn a_new_role_keeps_the_password_and_is_read_by_the_released_client() {
    on_shared_nodes(async |cluster| {
        let author = Person::new(cluster, "editor").await?;
        let client = cluster.clients_of(&author.home.key)?;
        client.put_role("scanner", &["scan"]).await?;
        same(
            "released",
            client.put_user(&author.name, "scanner").await?.body.role,
            UserRole::Viewer,
        )?;
        let user = client.user(&author.name).await?.body;
        same("user", (user.role.as_str(), user.email.as_ref()), ("scanner", Some(&author.email)))?;
        author.sign_in(cluster).await.map(drop)
    })
    .await;
}

#[tier::api]
async fn fixed_roles_and_roles_in_use_stay() {
    on_shared_nodes(async |cluster| {
        let home = unlimited_account(cluster, "roles").await?;
        let scopes = Some(json!({"scopes": ["scan"]}));
        for (method, target, body, status) in [
            ("PUT", "/v1/roles/viewer", scopes.clone(), 409),
            ("DELETE", "/v1/roles/admin", None, 409),
            ("PUT", "/v1/roles/scanner", scopes, 200),
            ("PUT", "/v1/users/author", Some(json!({"role": "scanner"})), 200),
            ("DELETE", "/v1/roles/scanner", None, 409),
            ("DELETE", "/v1/users/author", None, 200),
            ("DELETE", "/v1/roles/scanner", None, 200),
            ("DELETE", "/v1/roles/scanner", None, 404),
            ("PUT", "/v1/users/author", Some(json!({"role": "scanner"})), 422),
        ] {
            let response = call(cluster, 1, &home.key, method, target, body.as_ref()).await?;
            same(&format!("{method} {target}"), response.status, status)?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_caller_manages_no_scope_beyond_the_own() {
    on_shared_nodes(async |cluster| {
        let admin = Person::new(cluster, "admin").await?;
        let session = admin.sign_in(cluster).await?.path();
        let client = cluster.clients_of(&admin.home.key)?;
        client.put_role("clerk", &["keys:write", "jobs:read", "usage:read"]).await?;
        client.put_role("auditor", &["audit:read"]).await?;
        let clerk = Person::of(cluster, &admin.home, "clerk").await?.sign_in(cluster).await?;
        let editor = json!({"email": new_address(), "role": "editor", "password": PASSWORD});
        for (method, target, body, status) in [
            ("POST", "/v1/users", Some(editor), 403),
            ("PUT", "/v1/users/new", Some(json!({"role": "auditor"})), 403),
            ("PUT", &admin.path(), Some(json!({"role": "viewer"})), 403),
            ("DELETE", &admin.path(), None, 403),
            ("DELETE", &session, None, 403),
            ("POST", &format!("{}/tokens", admin.path()), None, 403),
            ("PUT", "/v1/roles/clerk", Some(json!({"scopes": ["keys:write", "scan"]})), 403),
            ("PUT", "/v1/roles/auditor", Some(json!({"scopes": []})), 403),
            ("DELETE", "/v1/roles/auditor", None, 403),
            ("PUT", "/v1/users/new", Some(json!({"role": "viewer"})), 200),
        ] {
            let response = call(cluster, 1, &clerk.access, method, target, body.as_ref()).await?;
            same(&format!("{method} {target}"), response.status, status)?;
        }
        Ok(())
    })
    .await;
}
