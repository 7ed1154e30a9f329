//! The messages of a chat, as `OpenAI` defines them and gateways pass them on.

use serde_json::Value;
use web::json::{Item, Object};

/// Messages in one request.
pub(crate) const MESSAGES_MAX: usize = 1_000;
/// Bytes of a request with messages, which may include images.
pub(crate) const BODY_BYTES_MAX: usize = 16 << 20;

/// The author of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    System,
    User,
    Assistant,
    /// A tool, or a role that is not known.
    Other,
}

/// One message.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) role: Role,
    pub(crate) content: Content,
}

/// The content of a message.
#[derive(Debug, Default)]
pub(crate) struct Content {
    pub(crate) texts: Vec<String>,
    /// It also has a part that is no text, such as an image.
    pub(crate) has_other_parts: bool,
}

impl Role {
    pub(crate) fn of(name: &str) -> Self {
        match name {
            "system" | "developer" => Self::System,
            "user" => Self::User,
            "assistant" => Self::Assistant,
            _ => Self::Other,
        }
    }
}

impl Message {
    /// Reads a list of messages.
    pub(crate) fn list(item: Item<'_, '_>) -> Option<Vec<Self>> {
        item.excess_is_413().list(0..=MESSAGES_MAX, |one| one.object(Self::read))
    }

    fn read(object: &mut Object<'_, '_>) -> Option<Self> {
        let role = object.required("role", |role| role.example("user").text(1..=100));
        let content = object.optional("content", |content| {
            content.about("A text, or a list of parts").json().map(Content::of)
        });
        Some(Self { role: Role::of(&role?), content: content.unwrap_or_default() })
    }
}

impl Content {
    /// Reads a text, a part with the field `text`, or a list of these.
    pub(crate) fn of(value: Value) -> Self {
        let parts = if let Value::Array(parts) = value { parts } else { vec![value] };
        let mut content = Self::default();
        for mut part in parts {
            let text = part.get_mut("text").map(Value::take).unwrap_or(part);
            if let Value::String(text) = text {
                content.texts.push(text);
            } else {
                content.has_other_parts = true;
            }
        }
        content
    }

    /// All texts, each on a line of its own.
    pub(crate) fn joined(&self) -> String {
        self.texts.join("\n")
    }
}
