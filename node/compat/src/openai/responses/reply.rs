//! An answer as a response of `OpenAI`, whole and as events.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use crate::openai::dialogue::{Answered, OpenAiEvidence, Reply};
use crate::openai::sources::OpenAiLink;

#[derive(Debug, Serialize, ToSchema)]
pub(super) struct OpenAiResponse {
    /// Names the answer in feedback.
    id: String,
    object: &'static str,
    created_at: u64,
    status: &'static str,
    model: String,
    output: Vec<OpenAiOutput>,
    /// Counts words as `input_tokens`, `output_tokens` and `total_tokens`.
    usage: Value,
    tool_choice: &'static str,
    #[serde(flatten)]
    unused: OpenAiUnused,
    #[serde(flatten)]
    evidence: OpenAiEvidence,
}

/// Fields that clients require, and that are always empty.
#[derive(Debug, Default, Serialize, ToSchema)]
struct OpenAiUnused {
    error: Option<Value>,
    incomplete_details: Option<Value>,
    instructions: Option<String>,
    metadata: BTreeMap<String, String>,
    parallel_tool_calls: bool,
    temperature: Option<f32>,
    tools: Vec<Value>,
    top_p: Option<f32>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiOutput {
    id: String,
    r#type: &'static str,
    role: &'static str,
    status: &'static str,
    content: Vec<OpenAiOutputText>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiOutputText {
    r#type: &'static str,
    /// The answer, a warning about it if there is one, and a list of its sources.
    text: String,
    annotations: Vec<OpenAiAnnotation>,
    /// Always empty.
    logprobs: Vec<Value>,
}

#[derive(Debug, Serialize, ToSchema)]
struct OpenAiAnnotation {
    r#type: &'static str,
    #[serde(flatten)]
    link: OpenAiLink,
}

impl OpenAiResponse {
    pub(super) fn of(answered: Answered) -> Self {
        let Answered { id, created_s, model, content, usage, evidence } = answered;
        let message = OpenAiOutput {
            id: format!("msg_{id}"),
            r#type: "message",
            role: "assistant",
            status: "completed",
            content: vec![OpenAiOutputText::of(content.text, content.links)],
        };
        Self {
            id,
            object: "response",
            created_at: created_s,
            status: "completed",
            model,
            output: vec![message],
            usage: json!({
                "input_tokens": usage.prompt_tokens,
                "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
                "output_tokens": usage.completion_tokens,
                "output_tokens_details": {"reasoning_tokens": 0},
                "total_tokens": usage.total_tokens,
            }),
            tool_choice: "none",
            unused: OpenAiUnused::default(),
            evidence,
        }
    }
}

impl Reply for OpenAiResponse {
    /// Clients build the response up from these, and fail on a delta for a part that no event has added.
    fn events(&self) -> String {
        let message = &self.output[0];
        let response = begun(json!(self), "output");
        let item = begun(json!(message), "content");
        let mut events = Events::default();
        events.add("created", json!({"response": response}));
        events.add("in_progress", json!({"response": response}));
        events.add("output_item.added", json!({"output_index": 0, "item": item}));
        events.add_part(&message.id, &message.content[0]);
        events.add("output_item.done", json!({"output_index": 0, "item": message}));
        events.add("completed", json!({"response": self}));
        events.text
    }
}

impl OpenAiOutputText {
    fn of(text: String, links: Vec<OpenAiLink>) -> Self {
        let annotation = |link| OpenAiAnnotation { r#type: "url_citation", link };
        let annotations = links.into_iter().map(annotation).collect();
        Self { r#type: "output_text", text, annotations, logprobs: Vec::new() }
    }
}

/// A response or a message while its list is still empty.
fn begun(mut whole: Value, list: &str) -> Value {
    whole["status"] = "in_progress".into();
    whole[list] = json!([]);
    whole
}

/// Numbered server-sent events.
#[derive(Default)]
struct Events {
    text: String,
    count: usize,
}

impl Events {
    fn add_part(&mut self, message_id: &str, part: &OpenAiOutputText) {
        let mut add = |name: &str, mut fields: Value| {
            fields["item_id"] = message_id.into();
            fields["output_index"] = 0.into();
            fields["content_index"] = 0.into();
            self.add(name, fields);
        };
        let empty = OpenAiOutputText::of(String::new(), Vec::new());
        add("content_part.added", json!({"part": empty}));
        add("output_text.delta", json!({"delta": part.text, "logprobs": []}));
        for (index, annotation) in part.annotations.iter().enumerate() {
            let fields = json!({"annotation_index": index, "annotation": annotation});
            add("output_text.annotation.added", fields);
        }
        add("output_text.done", json!({"text": part.text, "logprobs": []}));
        add("content_part.done", json!({"part": part}));
    }

    fn add(&mut self, name: &str, mut fields: Value) {
        fields["type"] = format!("response.{name}").into();
        fields["sequence_number"] = self.count.into();
        self.count += 1;
        self.text.push_str(&format!("event: response.{name}\ndata: {fields}\n\n"));
    }
}
