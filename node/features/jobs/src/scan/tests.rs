//! Tests that scan responses, whose JSON is written directly, equal the serialization of their API types.

use actors::texts::Texts;
use protocol::Name;

use super::scoring::chunk_documents;
use super::*;

#[test]
fn answers_are_written_as_their_types_have_them() {
    let source = ResultSource::of_none(&Name::parse("m").unwrap());
    let signals = api::scan::Signals {
        heuristic: 0.5,
        embedding: 0.1,
        unicode: 0.0,
        compression_bomb: 0.0,
        homoglyphs: 1.0,
    };
    let result = |risk: u8| {
        let verdict = api::scan::Verdict {
            risk,
            quarantine: risk >= 70,
            reasons: vec!["a \"reason\"".to_owned()],
            action: "allow".to_owned(),
            decided_by: None,
            signals,
            confidence: 0.75,
            spans: Vec::new(),
        };
        Shown { rendered: Arc::new(verdict.into()), sha256: Digest([risk; 32]), cached: risk > 1 }
    };
    let results = [0, 70, 3].map(result);
    let ids = ["a", "\"b\"", "c"].map(str::to_owned);
    for (page, of_page) in [(1, 2), (2, 1), (3, 0)] {
        let text = scanned(&source, &ids, &results, page, 2);
        let read: api::scan::ScanAnswer = serde_json::from_slice(&text).unwrap();
        let response = (read.results.len(), read.total_pages, read.summary.quarantined_count);
        assert_eq!(response, (of_page, 2, 1));
        assert_eq!(serde_json::to_vec(&read).unwrap(), text);
    }
    let mut text = listed(&source, "text_id", results.iter().enumerate());
    text.push(b'}');
    let read: api::scan::AnalyzeAnswer = serde_json::from_slice(&text).unwrap();
    assert_eq!(serde_json::to_vec(&read).unwrap(), text);
}

#[test]
fn long_documents_are_scored_in_smaller_chunks() {
    for (bytes, documents) in [(0, 16), (1_000, 16), (4_000, 4), (20_000, 1)] {
        let texts = Texts::from(vec!["a".repeat(bytes); 100]);
        assert_eq!(chunk_documents(&texts), documents, "{bytes} bytes each");
    }
}
