//! `/v1/documents/{id}/people`: finds the users and groups with whom a document can be shared.

use api::documents::{Grantee, GranteeKind, Grantees};
use axum::response::IntoResponse as _;
use protocol::TenantId;
use protocol::keys::Scope;
use protocol::people::{User, UserGroup};
use web::app::App;
use web::auth::DOCUMENTS_WRITE;
use web::error::{HttpResult, Problem};
use web::openapi::ProblemResponse;
use web::operations::{Guards, Operations, handler};
use web::query::{FromQuery, Parameters, Query, key};
use web::users::Account;

use super::changeable;
use crate::documents::{Granted, Named};

const GRANTEES_MAX: usize = 20;

pub(super) fn operations() -> Operations {
    Operations::new().with(handler!(find), Guards::READ)
}

/// Query of `GET /v1/documents/{id}/people`.
#[derive(Debug)]
struct PeopleQuery {
    text: String,
}

impl FromQuery for PeopleQuery {
    fn from_query(parameters: &mut Parameters<'_>) -> Option<Self> {
        let text = parameters.text("q").unwrap_or_default().trim().to_lowercase();
        parameters.about("q", "Part of a name, a display name or a mail address, in any case");
        Some(Self { text })
    }
}

/// Find users and groups to share a document with
#[utoipa::path(get, path = "/v1/documents/{id}/people", tag = "documents", operation_id = "documents_people",
    params(("id" = String, Path, description = "The document"), Query<PeopleQuery>),
    responses((status = 200, description = "Up to 20 users and groups", body = Grantees),
        (status = 403, response = ProblemResponse)))]
async fn find(
    app: App,
    Granted(caller): Granted<DOCUMENTS_WRITE>,
    path: Named,
    Query(query): Query<PeopleQuery>,
) -> HttpResult {
    let id = key(path)?;
    let viewpoint = caller.viewpoint();
    changeable(&app, &viewpoint, id).await?;
    let may_browse = caller.scopes().has(Scope::DocumentsWrite);
    let mut matches = Matches { text: query.text, may_browse, found: Vec::new() };
    matches.scan(&app, caller.tenant).await?;
    Ok(axum::Json(Grantees { data: matches.found }).into_response())
}

/// The users and groups that match a text in lower case, the exact matches first.
struct Matches {
    text: String,
    /// False for a guest who owns a document only by a grant. It learns no more than a new grant would show.
    may_browse: bool,
    found: Vec<Grantee>,
}

impl Matches {
    async fn scan(&mut self, app: &App, tenant: TenantId) -> Result<(), Problem> {
        let mut pages = app.pages::<User>(tenant, None);
        while let Some(page) = pages.next().await? {
            for (_, record) in page {
                let User { name, display_name, email, is_suspended, .. } =
                    Account::of(tenant, &record)?.user;
                if !is_suspended {
                    self.offer(Grantee {
                        kind: GranteeKind::User,
                        name: name.to_string(),
                        display_name,
                        email,
                    });
                }
            }
        }
        for (group, _) in app.all_records::<UserGroup>(tenant, None).await? {
            let name = group.name.to_string();
            self.offer(Grantee { kind: GranteeKind::Group, name, display_name: None, email: None });
        }
        Ok(())
    }

    fn offer(&mut self, grantee: Grantee) {
        let name = grantee.name.to_lowercase();
        let email = grantee.email.as_deref().map(str::to_lowercase);
        let display_name = grantee.display_name.as_deref().map(str::to_lowercase);
        let has_part = name.contains(&self.text)
            || email.iter().chain(&display_name).any(|it| it.contains(&self.text));
        if name == self.text || email.as_ref() == Some(&self.text) {
            self.found.insert(0, grantee);
        } else if self.may_browse && has_part {
            self.found.push(grantee);
        }
        self.found.truncate(GRANTEES_MAX);
    }
}
