//! Responses of `/v1/scan` and `/v1/analyze`, in the format of the published `SentinelDF` client.

use std::sync::Arc;

use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;

use crate::files::Unread;
use crate::words::{Action, Decider, Severity};

/// Strength of each detector, 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Signals {
    pub heuristic: f32,
    pub embedding: f32,
    pub unicode: f32,
    pub compression_bomb: f32,
    pub homoglyphs: f32,
}

/// One finding and its position, in characters of the original text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Span {
    pub start: u32,
    /// Position after the last character.
    pub end: u32,
    pub text: String,
    pub reason: String,
    /// `low`, `medium`, `high` or `critical`.
    #[schema(value_type = Severity)]
    pub severity: String,
    /// In a row of an uploaded file, the column or field with the middle of the span.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// In another uploaded file, the part with the middle of the span, such as `page 2`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<String>,
}

/// The verdict on one document.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Verdict {
    /// From 0 (harmless) to 100 (certainly a risk).
    pub risk: u8,
    /// Whether the risk is 70 or more.
    pub quarantine: bool,
    pub reasons: Vec<String>,
    /// `allow` or `quarantine`.
    #[schema(value_type = Action)]
    pub action: String,
    /// Of a quarantine: `model` if the model alone reaches its risk, else `rules`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Decider>)]
    pub decided_by: Option<String>,
    pub signals: Signals,
    /// From 0.5 (at the threshold) to 1.0 (far from it).
    pub confidence: f32,
    pub spans: Vec<Span>,
}

/// The model and engine that produced a result. Together with the text, they determine it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Provenance {
    /// Name, version and hash of the model: `docrisk@1 sha256:…`.
    #[schema(value_type = String)]
    pub model: Arc<str>,
    /// Engine, its version and the precision: `rten 0.27.0 int8-weights`.
    #[schema(value_type = String)]
    pub engine: Arc<str>,
    /// Whether an earlier result of the same text was used.
    pub cached: bool,
    /// SHA-256 of the document's UTF-8 bytes, in lower-case hex.
    pub sha256: String,
}

// Types that contain these structs write their fields directly: `#[serde(flatten)]` uses an intermediate
// serializer for each field, which took a third of the time of a response.

impl Verdict {
    pub(super) fn write<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let Self { risk, quarantine, reasons, action, decided_by, signals, confidence, spans } =
            self;
        map.serialize_entry("risk", risk)?;
        map.serialize_entry("quarantine", quarantine)?;
        map.serialize_entry("reasons", reasons)?;
        map.serialize_entry("action", action)?;
        if let Some(part) = decided_by {
            map.serialize_entry("decided_by", part)?;
        }
        map.serialize_entry("signals", signals)?;
        map.serialize_entry("confidence", confidence)?;
        map.serialize_entry("spans", spans)
    }
}

impl Provenance {
    pub(super) fn write<M: SerializeMap>(&self, map: &mut M) -> Result<(), M::Error> {
        let Self { model, engine, cached, sha256 } = self;
        map.serialize_entry("model", model)?;
        map.serialize_entry("engine", engine)?;
        map.serialize_entry("cached", cached)?;
        map.serialize_entry("sha256", sha256)
    }
}

/// Result of one document of a scan.
#[derive(Debug, Clone, PartialEq, Deserialize, ToSchema)]
pub struct ScanResult {
    pub doc_id: String,
    #[serde(flatten)]
    #[schema(value_type = Verdict)]
    pub verdict: Arc<Verdict>,
    #[serde(flatten)]
    pub provenance: Provenance,
    /// Empty, because a text in the request is scanned whole.
    #[serde(default)]
    pub unread: Vec<Unread>,
}

impl Serialize for ScanResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { doc_id, verdict, provenance, unread } = self;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("doc_id", doc_id)?;
        verdict.write(&mut map)?;
        provenance.write(&mut map)?;
        map.serialize_entry("unread", unread)?;
        map.end()
    }
}

/// Totals of a scan over all pages.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Summary {
    #[schema(value_type = usize)]
    pub total_docs: u64,
    #[schema(value_type = usize)]
    pub quarantined_count: u64,
    #[schema(value_type = usize)]
    pub allowed_count: u64,
    pub avg_risk: f64,
    pub max_risk: u8,
    /// Id of the batch, computed from its content.
    pub batch_id: String,
}

/// Response of `POST /v1/scan`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScanAnswer {
    pub results: Vec<ScanResult>,
    pub summary: Summary,
    pub page: usize,
    pub page_size: usize,
    pub total_pages: usize,
}

/// Result of one text of an analysis.
#[derive(Debug, Clone, PartialEq, Deserialize, ToSchema)]
pub struct AnalyzeResult {
    pub text_id: usize,
    #[serde(flatten)]
    #[schema(value_type = Verdict)]
    pub verdict: Arc<Verdict>,
    #[serde(flatten)]
    pub provenance: Provenance,
    /// Empty, because a text in the request is scanned whole.
    #[serde(default)]
    pub unread: Vec<Unread>,
}

impl Serialize for AnalyzeResult {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { text_id, verdict, provenance, unread } = self;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("text_id", text_id)?;
        verdict.write(&mut map)?;
        provenance.write(&mut map)?;
        map.serialize_entry("unread", unread)?;
        map.end()
    }
}

/// Response of `POST /v1/analyze`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AnalyzeAnswer {
    pub results: Vec<AnalyzeResult>,
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn verdict() -> Arc<Verdict> {
        let signals = Signals {
            heuristic: 0.5,
            embedding: 0.25,
            unicode: 0.0,
            compression_bomb: 0.0,
            homoglyphs: 1.0,
        };
        Arc::new(Verdict {
            risk: 7,
            quarantine: false,
            reasons: vec!["\"r\"".to_owned()],
            action: "allow".to_owned(),
            decided_by: None,
            signals,
            confidence: 0.75,
            spans: Vec::new(),
        })
    }

    pub(crate) fn provenance() -> Provenance {
        let (model, engine) = ("m@1".into(), "e".into());
        Provenance { model, engine, cached: true, sha256: "00".to_owned() }
    }

    /// The output of `#[serde(flatten)]`.
    pub(crate) const VERDICT: &str = r#""risk":7,"quarantine":false,"reasons":["\"r\""],"action":"allow","signals":{"heuristic":0.5,"embedding":0.25,"unicode":0.0,"compression_bomb":0.0,"homoglyphs":1.0},"confidence":0.75,"spans":[]"#;
    pub(crate) const PROVENANCE: &str = r#""model":"m@1","engine":"e","cached":true,"sha256":"00""#;

    #[test]
    fn results_are_written_as_they_are_read() {
        let scanned = ScanResult {
            doc_id: "d".to_owned(),
            verdict: verdict(),
            provenance: provenance(),
            unread: Vec::new(),
        };
        let text = serde_json::to_string(&scanned).unwrap();
        assert_eq!(text, format!(r#"{{"doc_id":"d",{VERDICT},{PROVENANCE},"unread":[]}}"#));
        assert_eq!(serde_json::from_str::<ScanResult>(&text).unwrap(), scanned);
        let analyzed = AnalyzeResult {
            text_id: 3,
            verdict: verdict(),
            provenance: provenance(),
            unread: Vec::new(),
        };
        let text = serde_json::to_string(&analyzed).unwrap();
        assert_eq!(text, format!(r#"{{"text_id":3,{VERDICT},{PROVENANCE},"unread":[]}}"#));
        assert_eq!(serde_json::from_str::<AnalyzeResult>(&text).unwrap(), analyzed);
    }
}
