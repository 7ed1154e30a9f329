//! The Rust client of f48c0cdb can decode the responses of this build.
//!
//! That client reads most states as text. It reads the fields here as enums, and one unknown value fails the whole
//! response. So never add a value to these lists: put a new state into a new field.

use std::any::type_name;
use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use api::anonymize::AnonymizedText;
use api::audit::{Detail, Record};
use api::documents::{BatchResult, DocumentGrant, DocumentGroupGrant, Grantee, StoredDocument};
use api::encryption::KeyRotation;
use api::extract::Render;
use api::feedback::Feedback;
use api::incidents::IncidentSummary;
use api::keys::ImportedKey;
use api::markup::Suggestion;
use api::people::{Session, User};
use api::pipelines::{PipelineRun, PipelineStep, RunStep, StepOptions};
use api::regions::Region;
use api::search::{PassageHit, SearchNotice};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::stage::same;

const DOCUMENT_ROLES: &str = "viewer editor owner commenter";
const NOTICE_REASONS: &str =
    "no_collection no_documents no_match no_sentence withheld conflict pending";
const RUN_STATUSES: &str = "pending running completed failed cancelled";
const STEP_TYPES: &str = "extract crawl scan anonymize store embed rebuild_index";

#[tier::api]
fn no_enum_of_a_released_response_gains_a_value() -> Result<()> {
    check(|text: AnonymizedText| text.classification, "public internal sensitive restricted")?;
    check(|result: BatchResult| result.status, "created changed unchanged")?;
    check(|detail: Detail| detail.action, "created changed deleted read sign_in_failed")?;
    check(|grant: DocumentGrant| grant.role, DOCUMENT_ROLES)?;
    check(|grant: DocumentGroupGrant| grant.role, DOCUMENT_ROLES)?;
    check(|feedback: Feedback| feedback.rating, "up down")?;
    check(|grantee: Grantee| grantee.kind, "user group")?;
    check(|key: ImportedKey| key.status, "created unchanged revoked")?;
    check(|incident: IncidentSummary| incident.kind, "threat anomaly silence")?;
    check(|incident: IncidentSummary| incident.status, "open acknowledged expected closed")?;
    check(|rotation: KeyRotation| rotation.status, "running completed")?;
    check(|hit: PassageHit| hit.verdict, "suspect attack")?;
    check(|run: PipelineRun| run.status, RUN_STATUSES)?;
    check(|step: PipelineStep| step.kind, STEP_TYPES)?;
    check(|region: Region| region.state, "ready moving promoting unreachable")?;
    check(|step: RunStep| step.kind, STEP_TYPES)?;
    check(|step: RunStep| step.status, RUN_STATUSES)?;
    check(|notice: SearchNotice| notice.reason, NOTICE_REASONS)?;
    check(|session: Session| session.method, "password sso")?;
    check(|document: StoredDocument| document.my_role, DOCUMENT_ROLES)?;
    check(|suggestion: Suggestion| suggestion.state, "open outdated accepted rejected")?;
    check(|user: User| user.sign_in, "password sso invited none")
}

/// Serde has no names for the values of `render`. A new value fails to compile here.
#[tier::api]
fn the_option_render_of_a_step_keeps_its_released_values() -> Result<()> {
    for released in [json!(false), json!(true), json!("auto")] {
        let options: StepOptions = serde_json::from_value(json!({"render": released}))?;
        let render @ (Render::Off | Render::Always | Render::Auto) =
            options.render.context("no render")?;
        same("render", json!(render), released)?;
    }
    Ok(())
}

/// It is the only object in which the released client refuses an unknown field.
#[tier::api]
fn the_detail_of_an_audit_record_gains_no_field() -> Result<()> {
    check_names(|record: Record| record.details, json!([{"?": 0}]), "action target before after")
}

#[tier::api]
fn a_gained_value_and_a_field_that_became_text_fail_the_check() -> Result<()> {
    // Both changes have broken earlier clients.
    let gained = check(|grant: DocumentGrant| grant.role, "viewer editor owner");
    ensure!(gained.is_err_and(|error| error.to_string().contains("commenter")));
    let opened = check(|user: User| user.role, "viewer editor admin");
    ensure!(opened.is_err_and(|error| error.to_string().contains("takes any name")));
    Ok(())
}

/// Fails unless the type of a field has exactly the released values. `field` only selects the type.
fn check<R, F: DeserializeOwned>(field: fn(R) -> F, released: &str) -> Result<()> {
    check_names(field, json!("?"), released)
}

/// Reads the names that a type knows from the error with which serde refuses an `unknown` one.
fn check_names<R, F: DeserializeOwned>(
    _: fn(R) -> F,
    unknown: Value,
    released: &str,
) -> Result<()> {
    let field = format!("{} in {}", type_name::<F>(), type_name::<R>());
    let error = serde_json::from_value::<F>(unknown).err();
    let error = error.with_context(|| format!("{field} takes any name"))?.to_string();
    // For example: unknown variant `?`, expected `up` or `down`
    let names: BTreeSet<&str> = error.split('`').skip(3).step_by(2).collect();
    same(&field, names, released.split(' ').collect())
}
