//! Guardrails for gateways in front of language models: they block attacks and mask personal data.

use std::collections::BTreeSet;

use jobs::scan::screening::Finding;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use web::app::App;

mod lakera;
mod litellm;
mod tool_calls;

/// The routes of both interfaces.
pub(crate) fn routes() -> OpenApiRouter<App> {
    OpenApiRouter::new().routes(routes!(litellm::check)).routes(routes!(lakera::guard))
}

/// Why a request is blocked, if it has an attack. The reason quotes no text.
fn reason_to_block(findings: &[Finding]) -> Option<String> {
    let risk = findings.iter().filter_map(|finding| finding.attack_risk).max()?;
    let classes: BTreeSet<&str> =
        findings.iter().flat_map(|finding| &finding.attacks).map(String::as_str).collect();
    let mut details = Vec::from_iter(classes);
    let risk = format!("risk {risk}");
    details.push(&risk);
    Some(format!("skep found an attack on the model ({})", details.join(", ")))
}
