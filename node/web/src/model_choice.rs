//! Chooses the model for a request.

use protocol::Name;
use protocol::models::{BUILT_IN, Model, ModelId};
use protocol::tenants::Tenant;
use raft::boxed;

use crate::app::App;
use crate::error::{Code, Problem};

/// Finds a model by name; 422 at `pointer` if there is none. The built-in model is `None`.
#[boxed]
pub async fn find(app: &App, name: &Name, pointer: &str) -> Result<Option<Model>, Problem> {
    if name.as_str() == BUILT_IN {
        return Ok(None);
    }
    if let Some(model) = app.map()?.models.models.get(name) {
        return Ok(Some(model.clone()));
    }
    // Another node may have just created it.
    app.sync_map().await?;
    let found = app.map()?.models.models.get(name).cloned();
    let none = || Problem::invalid(pointer, format!("there is no model of this name: {name}"));
    found.map(Some).ok_or_else(none)
}

/// The model for a request: the one that it names, else the tenant's, else the plan's; `None` is the built-in one.
/// An operator who acts for a tenant does not get the tenant's model.
#[boxed]
pub async fn chosen(
    app: &App,
    tenant: Option<&Tenant>,
    named: Option<&Name>,
) -> Result<Option<ModelId>, Problem> {
    let default = || tenant.and_then(Tenant::default_model);
    let Some(name) = named.or_else(default) else { return Ok(None) };
    usable(app, tenant, name, "/model").await
}

/// A model that serves and that the tenant may use; 422 at `pointer` if it does not serve.
#[boxed]
pub async fn usable(
    app: &App,
    tenant: Option<&Tenant>,
    name: &Name,
    pointer: &str,
) -> Result<Option<ModelId>, Problem> {
    let Some(model) = find(app, name, pointer).await? else { return Ok(None) };
    if tenant.is_some_and(|tenant| !tenant.may_use(name)) {
        let detail = format!("the plan does not include model {name}");
        return Err(Problem::new(Code::PlanLimit).detail(detail));
    }
    if model.target.is_none() {
        // Another node may have just chosen one.
        app.sync_map().await?;
        if app.map()?.models.find(model.id).is_none_or(|(_, model)| model.target.is_none()) {
            return Err(Problem::invalid(pointer, "no version of the model was chosen yet"));
        }
    }
    Ok(Some(model.id))
}
