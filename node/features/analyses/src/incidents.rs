//! An incident as it is stored: the findings about one subject of a source, with a bounded part of their evidence.

use api::analyses::{Assessment, Indicator};
use api::incidents::{
    Incident, IncidentLine, IncidentPoint, IncidentStatus, IncidentSummary, IncidentType,
};
use api::records::{Resource, Versioned};
use protocol::id::IncidentId;
use protocol::records::timers::Timer;
use protocol::records::{Collection, IndexEntry, RecordId, RecordKey};
use protocol::{Digest, Time};
use serde::{Deserialize, Serialize};

use crate::sources::{FINDING, RULE, excerpt, is_pattern};

/// Time for which a closed incident is kept.
const KEPT_MS: u64 = 90 * 86_400_000;
const LINES_MAX: usize = 10;
const POINTS_MAX: usize = 80;
/// No unusual number ranks above a break-in.
const NUMBER_WEIGHT_MAX: f64 = 0.9;
/// An expected anomaly may come back larger by this share.
const EXPECTED_MARGIN: f64 = 0.25;
/// It may also last twice as long, and so many values more.
const EXPECTED_EXTRA_VALUES: u64 = 5;

/// A finding as an incident takes it.
#[derive(Debug)]
pub(crate) struct Finding<'a> {
    pub(crate) kind: IncidentType,
    pub(crate) subject: &'a str,
    pub(crate) at: Time,
    pub(crate) weight: f64,
    pub(crate) reasons: Vec<&'a str>,
    evidence: Evidence<'a>,
}

#[derive(Debug)]
enum Evidence<'a> {
    Line(&'a str),
    /// With the time of the value before.
    Number(&'a Indicator, Option<Time>),
    None,
}

impl<'a> Finding<'a> {
    /// Light indicators are reasons only if they make the finding together.
    pub(crate) fn of_threat(assessment: &'a Assessment, at: Time, line: &'a str) -> Self {
        let heavy = Vec::from_iter(assessment.indicators.iter().filter(|it| it.weight >= FINDING));
        let weight = heavy.iter().copied().map(weight_of).fold(FINDING, f64::max);
        let decisive =
            if heavy.is_empty() { Vec::from_iter(&assessment.indicators) } else { heavy };
        Self {
            kind: IncidentType::Threat,
            subject: assessment.address.as_deref().unwrap_or("unknown"),
            at,
            weight,
            reasons: decisive.into_iter().map(|it| it.name.as_str()).collect(),
            evidence: Evidence::Line(line),
        }
    }

    pub(crate) fn of_anomaly(indicator: &'a Indicator, at: Time, before: Option<Time>) -> Self {
        Self {
            kind: IncidentType::Anomaly,
            subject: &indicator.name,
            at,
            weight: weight_of(indicator),
            reasons: vec![&indicator.basis],
            evidence: Evidence::Number(indicator, before),
        }
    }

    pub(crate) fn of_silence(source: &'a RecordKey, since: Time) -> Self {
        Self {
            kind: IncidentType::Silence,
            subject: source.as_str(),
            at: since,
            weight: FINDING,
            reasons: vec!["silence"],
            evidence: Evidence::None,
        }
    }
}

fn weight_of(indicator: &Indicator) -> f64 {
    if indicator.basis == RULE { indicator.weight } else { indicator.weight.min(NUMBER_WEIGHT_MAX) }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredIncident {
    pub(crate) id: RecordKey,
    #[serde(rename = "type")]
    pub(crate) kind: IncidentType,
    pub(crate) source: RecordKey,
    pub(crate) subject: String,
    pub(crate) status: IncidentStatus,
    pub(crate) score: f64,
    pub(crate) reasons: Vec<String>,
    findings: u64,
    pub(crate) first_at: Time,
    pub(crate) last_at: Time,
    pub(crate) note: Option<String>,
    /// When its status was set.
    pub(crate) changed_at: Time,
    lines: Vec<Line>,
    points: Vec<Point>,
    /// The lowest and the highest of the unusual values and of those that were expected instead.
    range: Option<[f64; 2]>,
    streak: Streak,
}

/// Unusual values in a row.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Streak {
    length: u64,
    /// Of those that began before the incident was expected.
    longest: u64,
    began_as_expected: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Line {
    at: Time,
    text: String,
    /// Whether it has brought a new reason.
    is_first: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Point {
    at: Time,
    value: f64,
    expected: Option<f64>,
    finding: bool,
}

impl Collection for StoredIncident {
    const NAME: &'static str = "incidents";
    const IS_PERSONAL: bool = true;
    /// The tenant's quota and the expiry bound them.
    const RECORDS_MAX: u64 = u64::MAX;

    fn key(&self) -> RecordKey {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let status = Some(self.status);
        let source = Some(&self.source);
        [selection(status, None), selection(None, source), selection(status, source)]
            .into_iter()
            .flatten()
            .collect()
    }

    fn timer(&self) -> Option<Timer> {
        let expiry = || RecordId::of::<Self>(self.key()).expiry(self.changed_at.plus_ms(KEPT_MS));
        (self.status == IncidentStatus::Closed).then(expiry)
    }
}

/// The index entry of the incidents with a status, a source, or both.
pub(crate) fn selection(
    status: Option<IncidentStatus>,
    source: Option<&RecordKey>,
) -> Option<IndexEntry> {
    let index = RecordKey::constant(status.map_or("any", IncidentStatus::name));
    let value = source.map_or_else(
        || RecordKey::constant("any"),
        |name| RecordKey::of_id(Digest::blake3(name.as_str()).prefix()),
    );
    (status.is_some() || source.is_some()).then_some(IndexEntry { index, value })
}

impl Resource for StoredIncident {
    type Shown = Incident;

    fn show(self, versioned: Versioned) -> Incident {
        let line = |Line { at, text, .. }| IncidentLine { at: at.to_string(), text };
        let point = |Point { at, value, expected, finding }| IncidentPoint {
            at: at.to_string(),
            value,
            expected,
            finding,
        };
        Incident {
            summary: self.summary(),
            lines: self.lines.into_iter().map(line).collect(),
            points: self.points.into_iter().map(point).collect(),
            versioned,
        }
    }
}

impl StoredIncident {
    /// Opens an incident. The chart of an anomaly begins with the values `before`.
    pub(crate) fn open(
        source: RecordKey,
        finding: &Finding<'_>,
        before: &[(Time, f64)],
        now: Time,
    ) -> Self {
        let mut incident = Self {
            id: RecordKey::of_id(IncidentId(base::clock::new_id().as_u128())),
            kind: finding.kind,
            source,
            subject: finding.subject.to_owned(),
            status: IncidentStatus::Open,
            score: 0.0,
            reasons: Vec::new(),
            findings: 0,
            first_at: finding.at,
            last_at: finding.at,
            note: None,
            changed_at: now,
            lines: Vec::new(),
            points: Vec::new(),
            range: None,
            streak: Streak::default(),
        };
        before.iter().for_each(|&(at, value)| incident.add_point(at, value, None));
        incident.add(finding);
        incident
    }

    pub(crate) fn summary(&self) -> IncidentSummary {
        IncidentSummary {
            id: self.id.to_string(),
            kind: self.kind,
            source: self.source.to_string(),
            subject: self.subject.clone(),
            status: self.status,
            score: self.score,
            reasons: self.reasons.clone(),
            findings: self.findings,
            first_at: self.first_at.to_string(),
            last_at: self.last_at.to_string(),
            note: self.note.clone(),
        }
    }

    /// Whether a finding about its subject shows nothing that the incident has not had.
    pub(crate) fn covers(&self, finding: &Finding<'_>) -> bool {
        if let Evidence::Number(Indicator { value, basis, .. }, before) = finding.evidence
            && !is_pattern(basis)
        {
            let lasts_longer = before == Some(self.last_at)
                && self.streak.length > 2 * self.streak.longest + EXPECTED_EXTRA_VALUES;
            return self.is_in_range(*value, EXPECTED_MARGIN) && !lasts_longer;
        }
        finding.reasons.iter().all(|reason| self.has_reason(reason))
    }

    /// Whether a threat has a new reason of more weight, or a number is twice as far off as when it was acknowledged.
    pub(crate) fn is_escalated_by(&self, finding: &Finding<'_>) -> bool {
        match finding.evidence {
            Evidence::Line(_) => !self.covers(finding) && finding.weight > self.score,
            Evidence::Number(indicator, _) => {
                self.status == IncidentStatus::Acknowledged
                    && !self.is_in_range(indicator.value, 1.0)
            }
            Evidence::None => false,
        }
    }

    /// Whether the latest value of its number was a finding.
    pub(crate) fn is_ongoing(&self) -> bool {
        self.points.last().is_some_and(|last| last.finding)
    }

    pub(crate) fn add(&mut self, finding: &Finding<'_>) {
        let known = self.reasons.len();
        let last_at = self.last_at;
        for &reason in &finding.reasons {
            if !self.has_reason(reason) {
                self.reasons.push(reason.to_owned());
            }
        }
        self.findings += 1;
        self.score = self.score.max(finding.weight);
        self.first_at = self.first_at.min(finding.at);
        self.last_at = self.last_at.max(finding.at);
        match finding.evidence {
            Evidence::Line(text) => self.add_line(Line {
                at: finding.at,
                text: excerpt(text),
                is_first: self.reasons.len() > known,
            }),
            Evidence::Number(indicator, before) => {
                if before != Some(last_at) {
                    self.streak = Streak {
                        length: 0,
                        began_as_expected: self.status == IncidentStatus::Expected,
                        ..self.streak
                    };
                }
                self.streak.extend();
                self.widen(indicator);
                self.add_point(finding.at, indicator.value, Some(indicator));
            }
            Evidence::None => {}
        }
    }

    /// Adds a value to the chart. A full chart loses the point that changes its line least.
    pub(crate) fn add_point(&mut self, at: Time, value: f64, compared: Option<&Indicator>) {
        let point = Point {
            at,
            value,
            expected: compared.map(|it| it.expected),
            finding: compared.is_some_and(|it| it.weight >= FINDING),
        };
        self.points.insert(self.points.partition_point(|known| known.at <= at), point);
        if self.points.len() <= POINTS_MAX {
            return;
        }
        let inner = (1..).zip(self.points.array_windows().map(area));
        let kept = inner.filter(|&(at, _)| self.points[at].at != self.first_at);
        let least = kept.min_by(|(_, a), (_, b)| a.total_cmp(b)).map_or(1, |(at, _)| at);
        self.points.remove(least);
    }

    fn add_line(&mut self, line: Line) {
        if self.lines.len() == LINES_MAX {
            self.lines.remove(self.lines.iter().position(|line| !line.is_first).unwrap_or(0));
        }
        self.lines.push(line);
    }

    /// The range stays as a person has seen it. Otherwise it could grow without end.
    fn widen(&mut self, &Indicator { value, expected, .. }: &Indicator) {
        if self.status == IncidentStatus::Open {
            let [low, high] = self.range.unwrap_or([expected; 2]);
            self.range = Some([low.min(value).min(expected), high.max(value).max(expected)]);
        }
    }

    fn is_in_range(&self, value: f64, margin_share: f64) -> bool {
        self.range.is_some_and(|[low, high]| {
            let margin = (high - low) * margin_share;
            (low - margin..=high + margin).contains(&value)
        })
    }

    fn has_reason(&self, reason: &str) -> bool {
        self.reasons.iter().any(|known| known == reason)
    }
}

impl Streak {
    fn extend(&mut self) {
        self.length += 1;
        if !self.began_as_expected {
            self.longest = self.longest.max(self.length);
        }
    }
}

/// Twice the area between three points, as in the line simplification of Visvalingam and Whyatt.
fn area([first, middle, last]: &[Point; 3]) -> f64 {
    let part =
        |wide: &Point, high: &Point| wide.at.ms_since(first.at) as f64 * (high.value - first.value);
    (part(middle, last) - part(last, middle)).abs()
}
