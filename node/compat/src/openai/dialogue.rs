//! Answers the last message of a chat from the tenant's documents, for chat completions and for responses.
//!
//! Invariant: a stream has only the checked answer, because these protocols cannot take back text that they have sent.

use actors::texts::words;
use api::search::{Citation, CitedAnswer, ConversationTurn, SearchNotice, WithheldSource};
use axum::body::Body;
use axum::http::StatusCode;
use documents::answers::{Ask, PASSAGES_DEFAULT};
use documents::search::{QUESTION_CHARS_MAX, Search};
use protocol::documents::search::Scope;
use serde::Serialize;
use utoipa::ToSchema;
use web::app::App;
use web::auth::{Caller, DOCUMENTS_READ};
use web::context::Context;
use web::error::{HttpResult, Problem};
use web::event_stream::{self, EVENT_STREAM};
use web::json::{BodyDigests, Item};
use web::replies::IdempotentRequest;
use web::users::Settings;

use super::sources::{self, LinkedText};
use super::{OpenAiUsage, models};
use crate::messages::{Message, Role};

/// Earlier turns that give a question its context.
const TURNS_MAX: usize = 10;

/// The question of a chat completion or a response.
#[derive(Debug)]
pub(super) struct Dialogue {
    pub(super) model: String,
    pub(super) messages: Vec<Message>,
    /// The field of the body that has the messages.
    pub(super) pointer: &'static str,
    pub(super) is_streamed: bool,
}

/// The answer in a chat completion or a response.
#[derive(Debug)]
pub(super) struct Answered {
    pub(super) id: String,
    pub(super) created_s: u64,
    pub(super) model: String,
    pub(super) content: LinkedText,
    pub(super) usage: OpenAiUsage,
    pub(super) evidence: OpenAiEvidence,
}

/// The fields of `POST /v1/answers` that tell how far an answer can be trusted.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct OpenAiEvidence {
    citations: Vec<Citation>,
    /// Sentences of a language model that no passage supports.
    unsupported: Vec<String>,
    /// Passages that were left out, whole or in part, because a scan marks them.
    withheld: usize,
    /// Those of them that may answer the question.
    withheld_sources: Vec<WithheldSource>,
    /// Why there is no answer, or why it is unsure.
    #[serde(skip_serializing_if = "Option::is_none")]
    notice: Option<SearchNotice>,
    /// Why a model of the operator did not give this answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    fallback: Option<String>,
}

/// The body of a reply.
pub(super) trait Reply: Serialize + Send + Sync + 'static {
    /// The same as server-sent events.
    fn events(&self) -> String;
}

/// Accepts a choice of tools that allows a plain answer.
pub(super) fn tool_choice(item: Item<'_, '_>) -> Option<()> {
    item.about("No tool is ever called").one_of(&[("none", ()), ("auto", ())])
}

/// Accepts plain text as the format of the answer.
pub(super) fn text_format(item: Item<'_, '_>) -> Option<()> {
    item.object(|format| format.required("type", |kind| kind.one_of(&[("text", ())])))
}

impl Dialogue {
    /// Admits the question, and responds with its answer in the given shape.
    pub(super) async fn answer<R: Reply>(
        self,
        app: App,
        caller: Caller<DOCUMENTS_READ>,
        digests: BodyDigests,
        shape: impl Fn(Answered) -> R + Send + Sync,
    ) -> HttpResult {
        let question = self.question()?;
        let collection = models::collection(&self.model)?;
        let public_url = app.feature::<Settings>()?.public_url(&app)?;
        let prompt_words = words(&question);
        let scope = Scope::of_collection(collection.clone());
        let ask =
            Ask { search: Search::hybrid(question, scope, PASSAGES_DEFAULT), conversation: None };
        let demand = ask.demand(&caller)?;
        let compute = async |grant| {
            // The search would tell this too, but only after it has charged an answer.
            if let Some(name) = collection {
                models::check_collection(&app, &caller.viewpoint(), name).await?;
            }
            let earlier = self.earlier_turns();
            let (written, draft) =
                ask.retrieve_after(earlier, &app, &caller, grant, digests).await?;
            let answer = draft.finish(|_| {}).await;
            let reply = shape(self.answered(answer, prompt_words, &public_url));
            if !self.is_streamed {
                return Ok(written.respond(StatusCode::OK, &reply));
            }
            Ok(written.complete(event_stream::of(Body::from(reply.events()))))
        };
        let once = IdempotentRequest::new(&app, &caller, digests).demand(demand);
        let once = if self.is_streamed { once.media_type(EVENT_STREAM) } else { once };
        once.respond(compute).await
    }

    /// Names the messages in `Skep-Ignored` if some of them have no effect.
    pub(super) fn note_ignored(&self, context: &Context) {
        if self.messages.iter().any(|message| matches!(message.role, Role::System | Role::Other)) {
            context.note_ignored(&format!("{}/*", self.pointer));
        }
    }

    /// The position of the question. Some chat pages put a system message after it.
    fn last_turn(&self) -> Option<usize> {
        self.messages.iter().rposition(|message| message.role != Role::System)
    }

    fn question(&self) -> Result<String, Problem> {
        let at = self.last_turn().filter(|&at| self.messages[at].role == Role::User);
        let at =
            at.ok_or_else(|| Problem::invalid(self.pointer, "must end with a user's message"))?;
        let content = &self.messages[at].content;
        let question = content.joined();
        if content.has_other_parts
            || question.trim().is_empty()
            || question.chars().count() > QUESTION_CHARS_MAX
        {
            let detail = format!("must be a text of 1 to {QUESTION_CHARS_MAX} characters");
            return Err(Problem::invalid(format!("{}/{at}/content", self.pointer), detail));
        }
        Ok(question)
    }

    /// The latest questions before the last one, each with its answer and shortened.
    fn earlier_turns(&self) -> Vec<ConversationTurn> {
        let mut turns: Vec<ConversationTurn> = Vec::new();
        for message in &self.messages[..self.last_turn().unwrap_or(0)] {
            let whole = message.content.joined();
            let text = sources::without_list(&whole).chars().take(QUESTION_CHARS_MAX).collect();
            if message.role == Role::User {
                turns.push(ConversationTurn { question: text, answer: String::new() });
            } else if let (Role::Assistant, Some(turn)) = (message.role, turns.last_mut()) {
                turn.answer = text;
            }
        }
        turns.split_off(turns.len().saturating_sub(TURNS_MAX))
    }

    fn answered(&self, answer: CitedAnswer, prompt_words: u64, public_url: &str) -> Answered {
        Answered {
            content: LinkedText::of(&answer, public_url),
            usage: OpenAiUsage::of(prompt_words, words(&answer.answer)),
            id: answer.id,
            created_s: base::clock::now().0 / 1_000,
            model: self.model.clone(),
            evidence: OpenAiEvidence {
                citations: answer.citations,
                unsupported: answer.unsupported,
                withheld: answer.withheld,
                withheld_sources: answer.withheld_sources,
                notice: answer.notice,
                fallback: answer.fallback,
            },
        }
    }
}
