//! Chooses the detector of a request: by `options.depth`, else by the tenant and its plan.

use std::sync::Arc;

use actors::models::{Loaded, NotReady};
use protocol::Name;
use protocol::models::{BUILT_IN, ModelId, THOROUGH, Task};
use protocol::tenants::Tenant;
use web::app::App;
use web::error::{Code, Outcome, Problem};
use web::json::Object;
use web::model_choice;

use super::scoring::Group;

const POINTER: &str = "/options/depth";
/// Characters of all documents of a thorough scan: about half a minute of one core. More belong into a job.
const THOROUGH_CHARACTERS_MAX: usize = 100_000;

/// How closely a scan looks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Depth {
    Fast,
    Thorough,
}

impl Depth {
    /// Reads the field `depth` of the options of a request.
    pub(super) fn read(options: &mut Object<'_, '_>) -> Option<Self> {
        options.optional("depth", |depth| {
            depth.named("Depth").one_of(&[("fast", Self::Fast), ("thorough", Self::Thorough)])
        })
    }

    /// The model of this depth, if the tenant may use it; `None` is the built-in one.
    pub(crate) async fn model(
        self,
        app: &App,
        tenant: Option<&Tenant>,
    ) -> Result<Option<ModelId>, Problem> {
        let name = Name::parse(if self == Self::Fast { BUILT_IN } else { THOROUGH });
        model_choice::usable(app, tenant, &name.map_err(|_| Problem::new(Code::Internal))?, POINTER)
            .await
    }
}

/// Whether a scan that a caller waits for is a thorough one. Other default models apply to jobs only.
pub(super) fn is_thorough(asked: Option<Depth>, tenant: Option<&Tenant>) -> bool {
    match asked {
        Some(depth) => depth == Depth::Thorough,
        None => {
            tenant.and_then(Tenant::default_model).is_some_and(|name| name.as_str() == THOROUGH)
        }
    }
}

/// The version of the thorough detector for some texts. With a canary, the first text decides for all.
pub(super) async fn thorough(
    app: &App,
    tenant: Option<&Tenant>,
    groups: &[Group],
) -> Result<Arc<Loaded>, Problem> {
    let model = Depth::Thorough.model(app, tenant).await?;
    let model = model.ok_or_else(|| Problem::new(Code::Internal))?;
    let texts = groups.iter().flat_map(|group| &group.texts);
    let characters: usize = texts.map(|text| text.chars().count()).sum();
    if characters > THOROUGH_CHARACTERS_MAX {
        let detail = format!(
            "a thorough scan takes {THOROUGH_CHARACTERS_MAX} characters in all: submit a job"
        );
        return Err(
            Problem::too_large(THOROUGH_CHARACTERS_MAX as u64, characters as u64).detail(detail)
        );
    }
    let unready = |why: NotReady| {
        Problem::new(Code::NotReady).detail(why.to_string()).outcome(Outcome::NotApplied)
    };
    let versions = app.system.models.choose(model, &groups[0].texts[..1]).map_err(unready)?;
    let loaded = app.system.models.ready(versions[0]).await.map_err(unready)?;
    if loaded.task() != Task::Detector {
        return Err(Problem::invalid(POINTER, format!("the model {THOROUGH} is not a detector")));
    }
    Ok(loaded)
}
