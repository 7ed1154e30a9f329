//! Counts the requests of tenants and the calls of models, with their durations.

use std::time::Duration;

use protocol::TenantId;
use protocol::measures::{Measure, Measured, REQUESTS, holder_of_models};
use protocol::records::RecordKey;

use super::Waiting;

/// The tenant, and the subject unless it is the tenant's requests.
type Subject = (TenantId, Option<RecordKey>);

static WAITING: Waiting<Subject, Measure> = Waiting::new();

/// Counts a request of a tenant.
pub fn request(tenant: TenantId, took: Duration, has_failed: bool) {
    if tenant != TenantId::CLUSTER {
        add((tenant, None), &Measure::of(took.as_micros() as u64, 0, has_failed.into()));
    }
}

/// Counts a call of a model with some texts.
pub fn model(
    name: &str,
    version: impl std::fmt::Display,
    took: Duration,
    texts: usize,
    failed: usize,
) {
    if let Ok(subject) = RecordKey::parse(&format!("{name}@{version}")) {
        let measure = Measure::of(took.as_micros() as u64, texts as u64, failed as u64);
        add((holder_of_models(), Some(subject)), &measure);
    }
}

/// Takes all counts for a report.
pub fn take() -> Vec<Measured> {
    let all = std::mem::take(&mut *WAITING.lock());
    let measured = |((tenant, subject), measure): (Subject, Measure)| {
        let subject = subject.unwrap_or_else(|| RecordKey::constant(REQUESTS));
        Measured { tenant, subject, measure }
    };
    all.into_iter().map(measured).collect()
}

/// Keeps counts that no owner has taken for the next report.
pub fn put_back(Measured { tenant, subject, measure }: &Measured) {
    add((*tenant, tenant.is_directory().then(|| subject.clone())), measure);
}

fn add(of: Subject, measure: &Measure) {
    WAITING.add(of, |sum| sum.add(measure));
}
