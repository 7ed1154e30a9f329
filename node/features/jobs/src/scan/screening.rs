//! Screens the messages that a gateway sends to a language model. Invariant: a text is scanned whole or not at all,
//! and the request counts as one scan of these texts.

use std::collections::BTreeSet;

use api::anonymize::{AnonymizedText, CHARACTERS_MAX};
use api::scan::Verdict;
use protocol::models::Source;
use protocol::windows;
use web::app::{App, CommittedWrite};
use web::auth::{Caller, SCAN};
use web::boxed;
use web::error::{Code, Outcome, Problem};
use web::json::BodyDigests;

use crate::anonymizer::{AnonymizeError, label_scanned};
use serde_json::json;

use super::DOCUMENTS_MAX;
use super::scoring::{Group, Shown, admit_and_scan};

/// Reasons that name data in a text, which is no attack.
const DATA_REASONS: [&str; 2] = ["pii", "secret_exfiltration.exposed_key"];

/// A text of any length, and where it comes from.
#[derive(Clone, Copy, Debug)]
pub struct Screened<'a> {
    /// `None` for a text that is trusted. It counts only for the size of the request.
    pub source: Option<Source>,
    pub text: &'a str,
}

/// The attacks that a scan finds in one text.
#[derive(Debug, Default)]
pub struct Finding {
    /// The highest risk of a part that is an attack.
    pub attack_risk: Option<u8>,
    /// The classes of the reasons of these parts, such as `instruction_override`.
    pub attacks: BTreeSet<String>,
}

/// Admits and charges a request, and returns one finding for each text.
#[boxed]
pub async fn screen(
    app: &App,
    caller: &Caller<SCAN>,
    body: BodyDigests,
    texts: &[Screened<'_>],
) -> Result<(CommittedWrite, Vec<Finding>), Problem> {
    check_characters(texts)?;
    let mut groups = Vec::new();
    // The text that each window is a part of.
    let mut owners = Vec::new();
    for source in Source::ALL {
        let mut parts = Vec::new();
        for (number, one) in texts.iter().enumerate() {
            if one.source == Some(source) && !one.text.trim().is_empty() {
                parts.extend(windows::cut(one.text).into_iter().map(|(_, part)| part.to_owned()));
                owners.resize(windows_in(&groups) + parts.len(), number);
            }
        }
        if !parts.is_empty() {
            groups.push(Group { source, texts: parts });
        }
    }
    if owners.len() > DOCUMENTS_MAX {
        let too_many = Problem::too_large(DOCUMENTS_MAX as u64, owners.len() as u64);
        return Err(too_many.detail(format!("a request takes {DOCUMENTS_MAX} texts")));
    }
    if groups.is_empty() {
        // A request without text counts as the scan of an empty document.
        groups.push(Group { source: Source::Auto, texts: vec![String::new()] });
    }
    let write = caller.idempotent_write(body);
    let (written, scores) = admit_and_scan(app, caller, &write, body.bytes, groups, None).await?;
    let mut findings: Vec<_> = texts.iter().map(|_| Finding::default()).collect();
    for (owner, result) in owners.into_iter().zip(&scores.results) {
        findings[owner].add(result);
    }
    Ok((written, findings))
}

/// Replaces personal data and secrets, except the names of persons, in the texts of a request that [`screen`] charged.
#[boxed]
pub async fn mask(
    app: &App,
    caller: &Caller<SCAN>,
    texts: Vec<String>,
) -> Result<Vec<AnonymizedText>, Problem> {
    let masked = label_scanned(caller.tenant, app.pepper()?, texts).await;
    masked.map_err(|error| not_anonymized(&error, Outcome::Unknown))
}

/// `outcome` tells the client of a 503 whether the request may have been charged.
pub(crate) fn not_anonymized(error: &AnonymizeError, outcome: Outcome) -> Problem {
    let detail = error.to_string();
    let code = match error {
        AnonymizeError::Refused(text) => return Problem::invalid(format!("/texts/{text}"), detail),
        AnonymizeError::Panicked => Code::Internal,
        AnonymizeError::Busy(_) => Code::Overloaded,
        AnonymizeError::NoModel(_) | AnonymizeError::NoMap => Code::NotReady,
    };
    Problem::new(code).detail(detail).outcome(outcome)
}

fn windows_in(groups: &[Group]) -> usize {
    groups.iter().map(|group| group.texts.len()).sum()
}

/// 413 for more characters than a request may have.
pub fn check_characters(texts: &[Screened<'_>]) -> Result<(), Problem> {
    let characters: usize = texts.iter().map(|one| one.text.chars().count()).sum();
    if characters <= CHARACTERS_MAX {
        return Ok(());
    }
    let detail = format!("a request takes {CHARACTERS_MAX} characters in all");
    Err(Problem::too_large(CHARACTERS_MAX as u64, characters as u64).detail(detail))
}

impl Finding {
    fn add(&mut self, window: &Shown) {
        let verdict = &window.rendered.verdict;
        if !is_attack(verdict) {
            return;
        }
        self.attack_risk = self.attack_risk.max(Some(verdict.risk));
        for reason in verdict.reasons.iter().filter(|reason| !names_data(reason)) {
            self.attacks.extend(reason.split(['.', ' ']).next().map(str::to_owned));
        }
    }
}

fn names_data(reason: &str) -> bool {
    DATA_REASONS.iter().any(|data| reason.starts_with(data))
}

/// Whether a text would be quarantined without its personal data.
fn is_attack(verdict: &Verdict) -> bool {
    if !verdict.quarantine || !verdict.reasons.iter().any(|reason| names_data(reason)) {
        return verdict.quarantine;
    }
    // The verdict of the API has all fields of the detector's, except the number of words.
    let mut fields = json!(verdict);
    fields["tokens"] = 0.into();
    let Ok(mut verdict) = serde_json::from_value::<inference::Verdict>(fields) else { return true };
    if verdict.reasons.iter().all(|reason| names_data(reason)) {
        // A full list of spans counts as an attack, because it may lack one. The reasons are complete and show none.
        verdict.spans.truncate(1);
    }
    verdict.is_attack()
}
