//! Refusals as responses and as audit records.

use protocol::Time;
use protocol::keys::Scope;
use protocol::nodes;

use super::*;

#[test]
fn an_audit_record_has_the_status_and_code_of_the_response() {
    let policy = Policy::Rate;
    let (limit, used, requested, retry_after_ms) = (1, 1, 1, 1);
    for refusal in [
        Refusal::NotFound,
        Refusal::NoTenant,
        Refusal::Exists,
        Refusal::StaleOwner { got: 1, now: 2 },
        Refusal::StaleAttempt { got: 1, newest: 2 },
        Refusal::TaskDone,
        Refusal::JobEnded(protocol::jobs::Status::Failed),
        Refusal::ScopeMissing(Scope::Scan),
        Refusal::ScopesExceeded,
        Refusal::TenantSuspended,
        Refusal::TrialExpired,
        Refusal::IdempotencyMismatch,
        Refusal::VersionMismatch { expected: 1, now: 2 },
        Refusal::Quota { policy, limit, used, requested, resets_at: Time(0), retry_after_ms },
        Refusal::Rate { policy, limit, remaining: 0, retry_after_ms },
        Refusal::Concurrency { limit, running: 1 },
        Refusal::Budget { limit, used, requested, retry_after_ms },
        Refusal::StaleQuotaRequest,
        Refusal::BacklogFull { waiting: 1, limit },
        Refusal::TooMany { what: protocol::command::LimitedItem::Keys, got: 2, limit },
        Refusal::BadToken,
        Refusal::Initialised,
        Refusal::NodeIs { node: NodeId(1), state: nodes::State::Removing },
        Refusal::LastNode { node: NodeId(1) },
        Refusal::NodeHolds { node: NodeId(1), replicas: 1 },
        Refusal::Moving { group: GroupId(1) },
        Refusal::BreaksQuorum { group: GroupId(1), left: 1, needed: 2 },
        Refusal::NoVoter { group: GroupId(1), node: NodeId(1) },
        Refusal::ProtocolUnsupported {
            active: 2,
            supported: protocol::versions::ProtocolRange::SUPPORTED,
        },
        Refusal::ProtocolNotRaised { active: 2, to: 2 },
        Refusal::Expired,
        Refusal::NothingFailed,
        Refusal::Retried { job: protocol::JobId(1) },
        Refusal::VersionServes { version: 1 },
        Refusal::LastOperatorKey,
        Refusal::Held { collection: protocol::records::RecordKey::constant("cases") },
        Refusal::Changed,
    ] {
        let code = refused(refusal.clone()).code();
        let response = protocol::audit::status_and_code(&Err(refusal), 200);
        assert_eq!(response, (code.meaning().status.as_u16(), code.meaning().name));
    }
}
