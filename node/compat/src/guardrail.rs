//! Guardrails for gateways in front of language models: they block attacks and mask personal data.

use std::collections::BTreeSet;

use api::anonymize::AnonymizedText;
use jobs::scan::screening::{self, Finding, Screened};
use protocol::models::Source;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::error::Problem;
use web::json::BodyDigests;
use web::operations::{Guards, Operations, handler};

use crate::messages::{Message, Role};

mod json_text;
mod lakera;
mod litellm;

/// The routes of both interfaces.
pub(crate) fn operations() -> Operations {
    Operations::new()
        .with(handler!(litellm::check), Guards::WRITE)
        .with(handler!(lakera::guard), Guards::WRITE)
}

/// How the message at a position is scanned, if at all.
///
/// The application writes the system messages, and 44 % of published ones look like attacks. So does a model's refusal,
/// which would block the rest of its chat.
fn source(messages: &[Message], at: usize) -> Option<Source> {
    match messages[at].role {
        Role::System => None,
        Role::Assistant => (at + 1 == messages.len()).then_some(Source::Auto),
        Role::User => Some(Source::Prompt),
        Role::Other => Some(Source::Document),
    }
}

/// Admits and charges a request, and scans its texts as a model or a tool reads them.
async fn screen(
    app: &App,
    caller: &Caller<SCAN>,
    body: BodyDigests,
    texts: &[Screened<'_>],
) -> Result<(CommittedWrite, Vec<Finding>), Problem> {
    screening::check_characters(texts)?;
    let decoded: Vec<_> = texts.iter().map(|one| json_text::decoded(one.text)).collect();
    let both = texts.iter().zip(&decoded);
    let texts: Vec<_> = both.map(|(one, text)| Screened { source: one.source, text }).collect();
    screening::screen(app, caller, body, &texts).await
}

/// Masks texts together, so that equal values get equal labels.
async fn mask(
    app: &App,
    caller: &Caller<SCAN>,
    texts: &[&str],
) -> Result<Vec<AnonymizedText>, Problem> {
    let decoded = texts.iter().map(|text| json_text::decoded(text).into_owned()).collect();
    let masked = screening::mask(app, caller, decoded).await?;
    Ok(texts.iter().zip(masked).map(|(text, masked)| json_text::restored(text, masked)).collect())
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
