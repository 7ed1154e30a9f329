//! The operations on one document. They get valid requests for a restricted document, because its grants decide.

use anyhow::{Result, bail, ensure};
use protocol::keys::Scope;
use serde_json::{Value, json};
use tests::raw::Request;

use super::callers::{Caller, Grant, Holder, Tenant};
use crate::markup::comment_at_start;
use crate::openapi::Operation;
use crate::stage::{same, text};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DocumentRight {
    Read,
    Edit,
    /// Like [`Self::Edit`], but the body names the document, and a successful response may report its refusal.
    Redline,
    Own,
}

impl DocumentRight {
    pub(super) fn parse(name: &str) -> Result<Self> {
        Ok(match name {
            "read" => Self::Read,
            "edit" => Self::Edit,
            "redline" => Self::Redline,
            "own" => Self::Own,
            _ => bail!("no right {name} on documents"),
        })
    }

    /// The status with which a caller is refused; `None` if it is admitted.
    pub(super) fn refusal(self, caller: &Caller) -> Option<u16> {
        let (scope, least) = match self {
            Self::Read => (Scope::DocumentsRead, Grant::Viewer),
            Self::Edit | Self::Redline => (Scope::DocumentsWrite, Grant::Editor),
            Self::Own => (Scope::DocumentsWrite, Grant::Owner),
        };
        match caller.holder {
            Holder::None => Some(401),
            Holder::User(Some(grant)) => (grant < least).then_some(403),
            _ if !caller.scopes.has(scope) => Some(403),
            Holder::Key | Holder::Operator => None,
            Holder::User(None) if caller.scopes.has(Scope::KeysWrite) => None,
            Holder::User(None) | Holder::KeyOfAnotherTenant => Some(404),
        }
    }

    pub(super) async fn check(self, tenant: &Tenant<'_>, operation: &Operation) -> Result<()> {
        let mut id = restricted(tenant, operation).await?;
        for caller in &tenant.callers {
            let status =
                tenant.send(caller, request(tenant, caller, operation, &id).await?).await?.status;
            let lacks_file =
                operation.path.ends_with("/rounds") && !caller.scopes.has(Scope::DocumentsWrite);
            let wanted = self.refusal(caller).or_else(|| lacks_file.then_some(404));
            if self == Self::Redline {
                let stored = tenant.ask("GET", &format!("/v1/documents/{id}"), Value::Null).await?;
                ensure!(status < 500, "{}: {status}", caller.name);
                same(
                    &format!("changed by {}", caller.name),
                    stored["version"] != 1,
                    wanted.is_none(),
                )?;
            } else {
                same(&format!("the status of {}", caller.name), status, wanted.unwrap_or(200))?;
            }
            if self != Self::Read && wanted.is_none() {
                id = restricted(tenant, operation).await?;
            }
        }
        Ok(())
    }
}

fn access(tenant: &Tenant<'_>) -> Value {
    json!({"restricted": true, "grants": tenant.grants})
}

async fn restricted(tenant: &Tenant<'_>, operation: &Operation) -> Result<String> {
    let document = if operation.path.contains("{page}") {
        json!({"file_id": tenant.upload(crate::uploads::samples::pdf("old", 1)).await?})
    } else {
        json!({"text": "old"})
    };
    let id = text(&tenant.ask("POST", "/v1/documents", document).await?, "id")?;
    tenant.ask("PUT", &format!("/v1/documents/{id}/access"), access(tenant)).await?;
    if operation.path.ends_with("/decisions") {
        tenant
            .ask("POST", &format!("/v1/documents/{id}/comments"), comment_at_start("Why?"))
            .await?;
    }
    Ok(id)
}

async fn request(
    tenant: &Tenant<'_>,
    caller: &Caller,
    operation: &Operation,
    id: &str,
) -> Result<Request> {
    let query = match operation.path.rsplit('/').next() {
        Some("search") => "?q=old",
        Some("export") => "?format=html",
        _ => "",
    };
    let path = operation.path.replace("{id}", id).replace("{page}", "1");
    let request = Request::new(&operation.method, &(path + query));
    let range = json!({"start": 0, "end": 3});
    let body = match text(&operation.described, "operationId")?.as_str() {
        "documents_put_text" | "redline_append" => json!({"text": "new"}),
        "documents_update" => json!({"title": "new"}),
        "documents_restore" => json!({"version": 1}),
        "documents_suggest" => json!({"suggestions": [{"range": range, "replacement": "new"}]}),
        "documents_comment" => comment_at_start("Why?"),
        "documents_decide" => json!({"resolve": [1]}),
        "documents_receive" => {
            let file = crate::uploads::samples::docx("<w:r><w:t>new</w:t></w:r>");
            json!({"file_id": tenant.upload_for(caller, file).await?})
        }
        "documents_put_access" => access(tenant),
        "documents_redline" => {
            json!({"documents": [{"id": id, "changes": [{"range": range, "replacement": "new"}]}]})
        }
        "redline_change" => json!({"changes": [{"range": range, "text": "new"}]}),
        "redline_by_range" => {
            json!({"documents": [{"document_id": id, "range": range, "replacement": "new"}]})
        }
        "redline_by_target" => {
            json!({"documents": [{"document_id": id, "target_text": "old", "replacement": "new"}]})
        }
        _ => return Ok(request),
    };
    Ok(request.json(body.to_string()))
}
