//! `POST /openai/v1/moderations`: a scan for attacks on a model. The categories of `OpenAI`, such as hate or violence, are
//! not checked, and the response shows that they apply to no type of input.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::http::StatusCode;
use jobs::scan::screening::{Finding, Screened, screen};
use protocol::models::Source;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::json::{FromShape, Json, Object, request_schemas};

use crate::messages::{self, Content, MESSAGES_MAX};

/// The category that every result has.
const ATTACK: &str = "prompt_attack";
/// The categories that typed clients require.
const UNCHECKED: [&str; 13] = [
    "harassment",
    "harassment/threatening",
    "hate",
    "hate/threatening",
    "illicit",
    "illicit/violent",
    "self-harm",
    "self-harm/instructions",
    "self-harm/intent",
    "sexual",
    "sexual/minors",
    "violence",
    "violence/graphic",
];

/// Body of the request.
#[derive(Debug)]
pub(super) struct Moderate(Content);

request_schemas!(Moderate = "OpenAiModerate");

impl FromShape for Moderate {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let input = object.required("input", |input| {
            input.about("A text, or a list of texts or of parts with the field `text`").json()
        });
        let input = input?;
        // Parts make up one input, and a client reads only the first result for them.
        let is_in_parts = input.as_array().is_some_and(|all| all.iter().any(Value::is_object));
        let mut content = Content::of(input);
        if is_in_parts {
            content.texts = vec![content.joined()];
        }
        Some(Self(content))
    }
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiModerations {
    id: String,
    model: &'static str,
    results: Vec<OpenAiModeration>,
}

#[derive(Debug, Default, Serialize, ToSchema)]
struct OpenAiModeration {
    flagged: bool,
    /// `prompt_attack`, and the classes of an attack. The others are not checked, and always `false`.
    categories: BTreeMap<String, bool>,
    /// The risk of an attack, from 0.7 to 1; 0 without one.
    category_scores: BTreeMap<String, f32>,
    /// Empty for the categories that are not checked, such as `hate`.
    category_applied_input_types: BTreeMap<String, Vec<String>>,
}

/// Find attacks on a model in texts
#[utoipa::path(post, path = "/openai/v1/moderations", tag = "openai", operation_id = "openai_moderations",
    responses((status = 200, description = "A result per text, or one for a list of parts", body = OpenAiModerations)))]
pub(super) async fn create(
    app: App,
    caller: Caller<SCAN>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Moderate>,
) -> HttpResult {
    let Content { texts, has_other_parts } = body.value.0;
    if has_other_parts || !(1..=MESSAGES_MAX).contains(&texts.len()) {
        let detail = format!("must have 1 to {MESSAGES_MAX} texts and nothing else");
        return Err(Problem::invalid("/input", detail));
    }
    let texts: Vec<_> =
        texts.iter().map(|text| Screened { source: Some(Source::Prompt), text }).collect();
    let (written, findings) = screen(&app, &caller, body.digests, &texts).await?;
    let moderations = OpenAiModerations {
        id: format!("modr-{}", context.request_id),
        model: "skep",
        results: findings.into_iter().map(OpenAiModeration::of).collect(),
    };
    Ok(written.respond(StatusCode::OK, &moderations))
}

impl OpenAiModeration {
    fn of(finding: Finding) -> Self {
        let flagged = finding.attack_risk.is_some();
        let score = f32::from(finding.attack_risk.unwrap_or(0)) / 100.0;
        let mut names = finding.attacks;
        names.insert(ATTACK.to_owned());
        let mut result = Self { flagged, ..Self::default() };
        for name in UNCHECKED {
            result.add(name, false, 0.0, Vec::new());
        }
        for name in &names {
            result.add(name, flagged, score, vec!["text".to_owned()]);
        }
        result
    }

    fn add(&mut self, category: &str, is_found: bool, score: f32, applies_to: Vec<String>) {
        self.categories.insert(category.to_owned(), is_found);
        self.category_scores.insert(category.to_owned(), score);
        self.category_applied_input_types.insert(category.to_owned(), applies_to);
    }
}
