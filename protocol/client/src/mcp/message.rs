//! Messages of JSON-RPC: the headers that one needs over HTTP, and the reply that a response of a node stands for.

use bytes::Bytes;
use reqwest::StatusCode;
use reqwest::header::{HeaderMap, HeaderValue};
use serde_json::{Value, json};

/// Since revision 2026-07-28, each request names its revision in this field of `params._meta`.
const REVISION_FIELD: &str = "io.modelcontextprotocol/protocolVersion";
/// So much of a response that is not JSON goes into an error.
const REASON_CHARACTERS_MAX: usize = 300;

/// The error codes of JSON-RPC.
#[derive(Debug, Clone, Copy)]
pub(super) enum Code {
    Parse = -32700,
    InvalidRequest = -32600,
    Internal = -32603,
}

/// A message of the client.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) bytes: Bytes,
    /// Only requests have one, and only they get a reply.
    pub(super) id: Option<Value>,
    method: Option<String>,
    /// The tool, prompt or resource that a request is about.
    name: Option<String>,
    revision: Option<String>,
}

impl Message {
    /// Fails with the reply for the client.
    pub(super) fn parse(bytes: Vec<u8>) -> Result<Self, Value> {
        let json: Value = serde_json::from_slice(&bytes)
            .map_err(|reason| error(&id_alone(&bytes), Code::Parse, &reason.to_string()))?;
        if !json.is_object() {
            return Err(error(&Value::Null, Code::InvalidRequest, "a message must be an object"));
        }
        let text = |value: &Value| value.as_str().map(str::to_owned);
        let is_response = json.get("result").is_some() || json.get("error").is_some();
        let params = &json["params"];
        Ok(Self {
            bytes: bytes.into(),
            id: json.get("id").filter(|_| !is_response).cloned(),
            method: text(&json["method"]),
            name: text(&params["name"]).or_else(|| text(&params["uri"])),
            revision: text(&params["_meta"][REVISION_FIELD]),
        })
    }

    pub(super) fn is_initialize(&self) -> bool {
        self.method.as_deref() == Some("initialize")
    }

    /// The headers that repeat parts of the message. A value that no header can hold names nothing that a node has, so
    /// it is left out and the node refuses the request.
    pub(super) fn headers(&self, negotiated: Option<&str>) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, text) in [
            ("mcp-protocol-version", self.revision.as_deref().or(negotiated)),
            ("mcp-method", self.method.as_deref()),
            ("mcp-name", self.name.as_deref()),
        ] {
            if let Some(value) = text.and_then(|text| HeaderValue::from_str(text).ok()) {
                headers.insert(name, value);
            }
        }
        headers
    }
}

/// The id of a message with a text that cannot be read, such as half of an emoji. Without it the client would wait.
fn id_alone(bytes: &[u8]) -> Value {
    #[derive(serde::Deserialize)]
    struct Named {
        id: Value,
    }
    serde_json::from_slice(bytes).map_or(Value::Null, |Named { id }| id)
}

/// The revision in the reply to `initialize`.
pub(super) fn negotiated(reply: &Value) -> Option<String> {
    reply["result"]["protocolVersion"].as_str().map(str::to_owned)
}

/// The reply to the request `id` for any response. A problem of the API becomes the `data` of an error.
pub(super) fn reply(id: &Value, status: StatusCode, body: &[u8]) -> Value {
    let mut json: Value = serde_json::from_slice(body).unwrap_or_default();
    if json["jsonrpc"].is_string() {
        // A node that cannot read a request does not know its id, and the client would wait for ever.
        json["id"] = id.clone();
        return json;
    }
    let reason: String = match json["detail"].as_str() {
        Some(detail) => detail.to_owned(),
        None => String::from_utf8_lossy(body).chars().take(REASON_CHARACTERS_MAX).collect(),
    };
    let mut reply = error(id, Code::Internal, &format!("the node answers {status}: {reason}"));
    if json.is_object() {
        reply["error"]["data"] = json;
    }
    reply
}

pub(super) fn error(id: &Value, code: Code, message: &str) -> Value {
    json!({"jsonrpc": "2.0", "id": id, "error": {"code": code as i32, "message": message}})
}
