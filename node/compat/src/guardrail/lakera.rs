//! The guard API of Lakera, version 2. The gateway masks personal data itself, by the positions in the response.

use std::collections::BTreeSet;
use std::sync::Arc;

use api::anonymize::AnonymizedText;
use axum::Extension;
use axum::http::StatusCode;
use jobs::scan::screening::{Finding, Screened};
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, SCAN};
use web::context::Context;
use web::error::HttpResult;
use web::json::{FromShape, Json, Object, request_schemas};

use super::{mask, screen};
use crate::messages::{self, Message};

const ATTACK: &str = "prompt_attack";

/// The messages of a chat, and the details that the gateway asks for.
#[derive(Debug)]
pub(super) struct Guard {
    messages: Vec<Message>,
    wants_payload: bool,
    wants_breakdown: bool,
}

request_schemas!(Guard = "LakeraGuard");

impl FromShape for Guard {
    const BODY_BYTES_MAX: usize = messages::BODY_BYTES_MAX;

    fn from_shape(object: &mut Object<'_, '_>) -> Option<Self> {
        let messages = object.required("messages", Message::list);
        let payload = object.optional("payload", |flag| {
            flag.about("Also flag personal data, and list its positions").boolean()
        });
        let breakdown =
            object.optional("breakdown", |flag| flag.about("List the detectors").boolean());
        Some(Self {
            messages: messages?,
            wants_payload: payload.unwrap_or(false),
            wants_breakdown: breakdown.unwrap_or(false),
        })
    }
}

/// The result for all messages.
#[derive(Debug, Serialize, ToSchema)]
struct LakeraResult {
    flagged: bool,
    payload: Vec<LakeraMatch>,
    #[serde(skip_serializing_if = "Option::is_none")]
    breakdown: Option<Vec<LakeraDetector>>,
    metadata: LakeraMetadata,
}

/// A piece of personal data. Positions count characters.
#[derive(Debug, Serialize, ToSchema)]
struct LakeraMatch {
    start: usize,
    end: usize,
    text: String,
    detector_type: String,
    message_id: usize,
}

/// The result of a detector for one message.
#[derive(Debug, Serialize, ToSchema)]
struct LakeraDetector {
    detector_type: String,
    detected: bool,
    message_id: usize,
}

#[derive(Debug, Serialize, ToSchema)]
struct LakeraMetadata {
    request_uuid: String,
}

/// Find attacks and personal data for a gateway that speaks Lakera's API
#[utoipa::path(post, path = "/lakera/v2/guard", tag = "guardrails", operation_id = "guardrail_lakera",
    responses((status = 200, description = "What was found", body = LakeraResult)))]
pub(super) async fn guard(
    app: App,
    caller: Caller<SCAN>,
    Extension(context): Extension<Arc<Context>>,
    body: Json<Guard>,
) -> HttpResult {
    let Guard { messages, wants_payload, wants_breakdown } = body.value;
    if messages.iter().any(|message| message.content.has_other_parts) {
        context.note_ignored("/messages/*/content/*");
    }
    let joined: Vec<_> = messages.iter().map(|message| message.content.joined()).collect();
    let texts: Vec<_> = joined.iter().map(String::as_str).collect();
    let screened: Vec<_> = (texts.iter().enumerate())
        .map(|(at, text)| Screened { source: super::source(&messages, at), text })
        .collect();
    let (written, findings) = screen(&app, &caller, body.digests, &screened).await?;
    // A gateway that does not ask for positions cannot mask, and would block the request instead.
    let payload = match wants_payload {
        true => matches(&texts, &mask(&app, &caller, &texts).await?),
        false => Vec::new(),
    };
    let has_attack = findings.iter().any(|finding| finding.attack_risk.is_some());
    let result = LakeraResult {
        flagged: has_attack || !payload.is_empty(),
        breakdown: wants_breakdown.then(|| breakdown(&screened, &findings, &payload)),
        payload,
        metadata: LakeraMetadata { request_uuid: context.request_id.to_string() },
    };
    Ok(written.respond(StatusCode::OK, &result))
}

fn matches(texts: &[&str], masked: &[AnonymizedText]) -> Vec<LakeraMatch> {
    let mut matches = Vec::new();
    for (message_id, (text, masked)) in texts.iter().zip(masked).enumerate() {
        let mut rest = text.chars();
        let mut position = 0;
        for entity in &masked.entities {
            let found = rest.by_ref().skip(entity.start - position).take(entity.end - entity.start);
            matches.push(LakeraMatch {
                start: entity.start,
                end: entity.end,
                text: found.collect(),
                detector_type: detector_type(&entity.kind),
                message_id,
            });
            position = entity.end;
        }
    }
    matches
}

/// Lakera's name for a type of personal data.
fn detector_type(kind: &str) -> String {
    match kind {
        "EMAIL_ADDRESS" => "pii/email".to_owned(),
        "SSN" => "pii/us_social_security_number".to_owned(),
        "IBAN" => "pii/iban_code".to_owned(),
        other => format!("pii/{}", other.to_ascii_lowercase()),
    }
}

fn breakdown(
    screened: &[Screened<'_>],
    findings: &[Finding],
    payload: &[LakeraMatch],
) -> Vec<LakeraDetector> {
    let scanned = findings.iter().enumerate().filter(|&(at, _)| screened[at].source.is_some());
    let attacks = scanned.map(|(message_id, finding)| LakeraDetector {
        detector_type: ATTACK.to_owned(),
        detected: finding.attack_risk.is_some(),
        message_id,
    });
    let found: BTreeSet<_> =
        payload.iter().map(|one| (one.message_id, &one.detector_type)).collect();
    let personal = found.into_iter().map(|(message_id, kind)| LakeraDetector {
        detector_type: kind.clone(),
        detected: true,
        message_id,
    });
    attacks.chain(personal).collect()
}
