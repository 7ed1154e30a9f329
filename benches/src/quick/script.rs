//! The requests of a pass. Invariant: no text and no query occurs twice, so no cache has its result.

use std::collections::BTreeSet;

use anyhow::Result;
use serde_json::{Value, json};

use crate::limits;
use crate::texts::{self, English, Zipf, stamp};

/// Documents that are stored before the first search, and their number in one request.
const STORED: usize = 2_000;
const STORED_PER_REQUEST: usize = 100;
const TEXTS_PER_SCAN: usize = 100;
/// The warm-up has this fraction of the work of a round.
const WARM_UP_DIVISOR: usize = 10;

/// A kind of operation that is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    LimitCheck,
    Submission,
    Document,
    Search,
    Answer,
    Scan,
}

/// The requests of one work in one round.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) work: Work,
    /// Only limit checks have fewer bodies than requests, and repeat them.
    pub(super) bodies: Vec<String>,
    pub(super) requests: usize,
}

/// Everything that a new cluster gets, in this order.
#[derive(Debug)]
pub(super) struct Script {
    /// Bodies that store the documents for searches.
    pub(super) searched: Vec<String>,
    /// The body that stores the documents for answers.
    pub(super) cited: String,
    pub(super) warm_up: Vec<Step>,
    pub(super) rounds: [Vec<Step>; 2],
}

/// Makes the bodies, and counts what it has used.
struct Generator {
    english: English,
    zipf: Zipf,
    questions: Vec<String>,
    stored: usize,
    texts: usize,
    documents: usize,
    draws: usize,
    queries: BTreeSet<String>,
}

impl Work {
    const ALL: [Work; 6] = [
        Work::LimitCheck,
        Work::Submission,
        Work::Document,
        Work::Search,
        Work::Answer,
        Work::Scan,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Work::LimitCheck => "limit check",
            Work::Submission => "submission, run",
            Work::Document => "new document, indexed",
            Work::Search => "new search",
            Work::Answer => "answer",
            Work::Scan => "scan of a new text",
        }
    }

    pub(super) fn route(self) -> &'static str {
        match self {
            Work::LimitCheck => limits::LINE,
            Work::Submission => "POST /v1/jobs",
            Work::Document => "POST /v1/documents",
            Work::Search => "POST /v1/search",
            Work::Answer => "POST /v1/answers",
            Work::Scan => "POST /v1/scan",
        }
    }

    pub(super) fn connections(self) -> usize {
        match self {
            Work::LimitCheck | Work::Submission | Work::Document => 16,
            Work::Search | Work::Answer => 4,
            Work::Scan => 2,
        }
    }

    /// Whether the body of a successful response shows that the nodes did this work.
    pub(super) fn is_done(self, body: &str) -> bool {
        match self {
            Work::LimitCheck => body.contains(r#""allowed":true"#),
            Work::Submission | Work::Document => body.contains(r#""id":"#),
            Work::Search => body.contains(r#""document_id":"#),
            Work::Answer => body.contains(r#""answered_by":"extractive""#),
            Work::Scan => body.matches(r#""cached":false"#).count() == TEXTS_PER_SCAN,
        }
    }

    /// Requests in a round of the usual size. They take about a second of CPU time, which `/proc` resolves to 1 %.
    fn requests(self) -> usize {
        match self {
            Work::LimitCheck => 120_000,
            Work::Submission => 500,
            Work::Document => 800,
            Work::Search | Work::Answer => 300,
            Work::Scan => 30,
        }
    }
}

impl Step {
    pub(super) fn operations(&self) -> usize {
        if self.work == Work::Scan { self.requests * TEXTS_PER_SCAN } else { self.requests }
    }
}

impl Script {
    pub(super) fn new(size_percent: usize) -> Result<Script> {
        let office = texts::office()?;
        let cited = office.iter().map(|it| json!({"title": it.title, "text": it.text}));
        let answered = office.iter().flat_map(|document| &document.answered);
        let stores = (STORED * size_percent).div_ceil(100 * STORED_PER_REQUEST);
        let mut generator = Generator {
            english: English::new()?,
            zipf: Zipf::new(),
            questions: answered.map(|(question, _)| question.clone()).collect(),
            stored: stores * STORED_PER_REQUEST,
            texts: 0,
            documents: 0,
            draws: 0,
            queries: BTreeSet::new(),
        };
        Ok(Script {
            searched: (0..stores).map(|_| generator.store()).collect(),
            cited: json!({"documents": Vec::from_iter(cited)}).to_string(),
            warm_up: generator.round(size_percent.div_ceil(WARM_UP_DIVISOR)),
            rounds: [generator.round(size_percent), generator.round(size_percent)],
        })
    }
}

impl Generator {
    fn store(&mut self) -> String {
        let documents = Vec::from_iter((0..STORED_PER_REQUEST).map(|_| self.document()));
        json!({"documents": documents}).to_string()
    }

    fn round(&mut self, size_percent: usize) -> Vec<Step> {
        let mut steps = Vec::new();
        for work in Work::ALL {
            let requests = (work.requests() * size_percent).div_ceil(100);
            let different = if work == Work::LimitCheck { 1 } else { requests };
            let bodies = (0..different).map(|number| self.body(work, number)).collect();
            steps.push(Step { work, bodies, requests });
        }
        steps
    }

    fn body(&mut self, work: Work, number: usize) -> String {
        let body = match work {
            Work::LimitCheck => return limits::BODY.to_owned(),
            Work::Submission => json!({"type": "scan", "documents": [self.text()]}),
            Work::Document => self.document(),
            Work::Search => json!({"query": self.query()}),
            // Questions may repeat, because a node caches no answers.
            Work::Answer => json!({"question": self.questions[number % self.questions.len()]}),
            Work::Scan => json!({"docs": Vec::from_iter((0..TEXTS_PER_SCAN).map(|_| self.text()))}),
        };
        body.to_string()
    }

    fn text(&mut self) -> Value {
        let number = self.texts;
        self.texts += 1;
        let content = self.english.text(&stamp(number as u64), number);
        json!({"id": format!("d{number}"), "content": content})
    }

    fn document(&mut self) -> Value {
        let number = self.documents;
        self.documents += 1;
        json!({"text": self.zipf.text(number)})
    }

    /// Each stored document gives one query, and a script has about three documents for each of its searches.
    fn query(&mut self) -> String {
        loop {
            let query = self.zipf.query(self.draws, self.stored);
            self.draws += 1;
            if self.queries.insert(query.clone()) {
                return query;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Script, TEXTS_PER_SCAN, Work};

    #[test]
    fn a_script_repeats_no_text_and_no_query() {
        let script = Script::new(20).unwrap();
        let mut seen = BTreeSet::new();
        for step in script.rounds.iter().chain([&script.warm_up]).flatten() {
            if ![Work::LimitCheck, Work::Answer].contains(&step.work) {
                assert_eq!(step.bodies.len(), step.requests);
                assert!(step.bodies.iter().all(|body| seen.insert(body)), "{:?}", step.work);
            }
        }
    }

    #[test]
    fn a_search_without_hits_and_a_cached_scan_are_no_work() {
        assert!(Work::Search.is_done(r#"{"data":[{"document_id":"doc_1"}]}"#));
        assert!(!Work::Search.is_done(r#"{"data":[]}"#));
        let results = r#"{"cached":false},"#.repeat(TEXTS_PER_SCAN);
        assert!(Work::Scan.is_done(&results));
        assert!(!Work::Scan.is_done(&results.replacen("false", "true", 1)));
    }
}
