//! Suggestions and comments, the decisions about them, and the files of the other side.

use api::markup::{Markup, MarkupResult};
use serde::Serialize;
use serde_json::{Value, json};

use super::{DOCUMENTS, Reply, Target, TextRange, Unit, write};
use crate::uploads::FILES_TIMEOUT;
use crate::{Call, Client};

/// The suggestions and comments that a list has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MarkupState {
    /// Open and outdated suggestions, and unresolved comments.
    #[default]
    Open,
    All,
}

/// Some words of the current text.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Anchor {
    Range {
        range: TextRange,
        /// The text that the range must have.
        #[serde(skip_serializing_if = "Option::is_none")]
        old: Option<String>,
    },
    Target {
        target: Target,
    },
}

/// A change that is to wait for a decision.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct NewSuggestion {
    #[serde(flatten)]
    pub anchor: Anchor,
    pub replacement: String,
    /// Its reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub comment: Option<String>,
    /// No export has the reason. This is the default.
    pub internal: bool,
}

impl NewSuggestion {
    pub fn new(anchor: Anchor, replacement: impl Into<String>) -> Self {
        Self { anchor, replacement: replacement.into(), comment: None, internal: true }
    }
}

/// A comment or a reply.
#[derive(Debug, Clone, Serialize)]
pub struct NewComment {
    #[serde(flatten)]
    subject: Subject,
    pub text: String,
    /// No export has it. This is the default.
    pub internal: bool,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum Subject {
    Words(Anchor),
    Thread { reply_to: u32 },
}

impl NewComment {
    pub fn new(anchor: Anchor, text: impl Into<String>) -> Self {
        Self { subject: Subject::Words(anchor), text: text.into(), internal: true }
    }

    /// A reply to the comment or the suggestion with this id.
    pub fn reply(reply_to: u32, text: impl Into<String>) -> Self {
        Self { subject: Subject::Thread { reply_to }, text: text.into(), internal: true }
    }
}

/// The settings that all suggestions or comments of a request share.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct MarkupOptions {
    pub unit: Unit,
    /// A name, which skep does not verify.
    pub author: Option<String>,
    pub if_version: Option<u64>,
}

impl MarkupOptions {
    fn body(&self) -> Value {
        json!({"unit": name_of(self.unit), "author": self.author, "if_version": self.if_version})
    }
}

/// The ids of suggestions and comments, by what is to happen to them.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Decisions {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reject: Vec<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resolve: Vec<u32>,
    /// Resolved comments and rejected suggestions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reopen: Vec<u32>,
    /// Comments and replies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub delete: Vec<u32>,
    pub if_version: Option<u64>,
}

/// A Word file that the other side has sent back.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct NewRound {
    pub file_id: String,
    /// The name for the changes that are not tracked.
    pub author: Option<String>,
    /// The version that they got; the current one if `None`.
    pub base_version: Option<u64>,
    pub if_version: Option<u64>,
}

impl NewRound {
    pub fn of(file_id: impl Into<String>) -> Self {
        Self { file_id: file_id.into(), author: None, base_version: None, if_version: None }
    }
}

impl Client {
    /// The suggestions and comments of a document that the caller may see.
    pub async fn document_markup(&self, id: &str, state: MarkupState, unit: Unit) -> Reply<Markup> {
        let state = match state {
            MarkupState::Open => "open",
            MarkupState::All => "all",
        };
        let call = Call::get(DOCUMENTS).segment(id).segment("markup");
        self.json(call.query("state", Some(state)).query("unit", Some(name_of(unit)))).await
    }

    /// Adds suggestions, all or none. The text stays as it is.
    pub async fn add_suggestions(
        &self,
        id: &str,
        suggestions: &[NewSuggestion],
        options: &MarkupOptions,
    ) -> Reply<MarkupResult> {
        let mut body = options.body();
        body["suggestions"] = json!(suggestions);
        self.json(post(id, "suggestions").json(&body)?).await
    }

    /// Adds comments and replies, all or none.
    pub async fn add_comments(
        &self,
        id: &str,
        comments: &[NewComment],
        options: &MarkupOptions,
    ) -> Reply<MarkupResult> {
        let mut body = options.body();
        body["comments"] = json!(comments);
        self.json(post(id, "comments").json(&body)?).await
    }

    /// Makes all decisions or none. The accepted suggestions become one version.
    pub async fn decide_markup(&self, id: &str, decisions: &Decisions) -> Reply<MarkupResult> {
        // The node may have to read the file of a round.
        let client = self.clone().with_timeout(FILES_TIMEOUT);
        client.json(post(id, "decisions").json(decisions)?).await
    }

    /// Takes the changes of an uploaded file as suggestions, with its comments. The same file again adds nothing.
    pub async fn receive_round(&self, id: &str, round: &NewRound) -> Reply<MarkupResult> {
        let client = self.clone().with_timeout(FILES_TIMEOUT);
        client.json(post(id, "rounds").json(round)?).await
    }
}

fn post(id: &str, resource: &str) -> Call {
    write(Call::post(DOCUMENTS).segment(id).segment(resource), None)
}

fn name_of(unit: Unit) -> &'static str {
    match unit {
        Unit::Char => "char",
        Unit::Utf16 => "utf16",
    }
}
