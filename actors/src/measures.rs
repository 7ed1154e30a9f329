//! Counts the requests of tenants and the calls of models, with their durations. The key cache reports the counts to the
//! owners, so a crash loses those of a few seconds.

use std::collections::HashMap;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use inference::ModelIdentity;
use protocol::TenantId;
use protocol::measures::{Measure, Measured, REQUESTS, holder_of_models};
use protocol::records::RecordKey;

/// Subjects whose counts wait for a report. Further ones are not counted.
const WAITING_MAX: usize = 200_000;

/// The tenant, and the subject unless it is the tenant's requests.
type Subject = (TenantId, Option<RecordKey>);

static WAITING: LazyLock<Mutex<HashMap<Subject, Measure>>> = LazyLock::new(Mutex::default);

/// Counts a request of a tenant.
pub fn request(tenant: TenantId, took: Duration, has_failed: bool) {
    if tenant != TenantId::CLUSTER {
        add((tenant, None), &Measure::of(took.as_micros() as u64, 0, has_failed.into()));
    }
}

/// Counts a call of a model with some texts.
pub(crate) fn model(identity: &ModelIdentity, took: Duration, texts: usize, failed: usize) {
    if let Ok(subject) = RecordKey::parse(&format!("{}@{}", identity.name, identity.version)) {
        let measure = Measure::of(took.as_micros() as u64, texts as u64, failed as u64);
        add((holder_of_models(), Some(subject)), &measure);
    }
}

/// Takes all counts for a report.
pub(crate) fn take() -> Vec<Measured> {
    let all = std::mem::take(&mut *waiting());
    let measured = |((tenant, subject), measure): (Subject, Measure)| {
        let subject = subject.unwrap_or_else(|| RecordKey::constant(REQUESTS));
        Measured { tenant, subject, measure }
    };
    all.into_iter().map(measured).collect()
}

/// Keeps counts that no owner has taken for the next report.
pub(crate) fn put_back(Measured { tenant, subject, measure }: &Measured) {
    add((*tenant, tenant.is_directory().then(|| subject.clone())), measure);
}

fn add(of: Subject, measure: &Measure) {
    let mut waiting = waiting();
    if waiting.len() < WAITING_MAX || waiting.contains_key(&of) {
        waiting.entry(of).or_default().add(measure);
    }
}

fn waiting() -> MutexGuard<'static, HashMap<Subject, Measure>> {
    WAITING.lock().unwrap_or_else(PoisonError::into_inner)
}
