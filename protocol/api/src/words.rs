//! Fields of responses that hold one of a few words, for the API document. The fields themselves are texts, so that
//! our client also reads the words of newer servers.

use protocol::{features, limits, models, words};

/// State of a backup.
pub(super) enum BackupState {}
/// State of the newest rotation of certificates.
pub(super) enum CertificateRotationStatus {}
/// A step of a rotation of certificates.
pub(super) enum CertificateRotationStep {}
/// State of a node, as another node sees it.
pub(super) enum NodeState {}
/// What happens to a replica.
pub(super) enum MoveDirection {}
/// A change of the placement.
pub(super) enum PlacementChange {}
/// Whether a document has a result.
pub(super) enum DocumentStatus {}
/// A limit that a request may reach.
pub(super) enum LimitName {}
/// What to do with a document.
pub(super) enum Action {}
/// Severity of a finding.
pub(super) enum Severity {}
/// The part of a scan that caused a quarantine.
pub(super) enum Decider {}
/// A kind of poisoning of a data set.
pub(super) enum PoisoningKind {}
/// Where the texts of a scan come from.
pub(super) enum Source {}
/// A part of the API that a plan can close.
pub(super) enum Feature {}

words! {
    LimitName, "LimitName": {
        limits::Policy::ALL.map(limits::Policy::name).into_iter().chain(["max_documents", "max_backlog"])
    };
    BackupState, "BackupState": ["running", "complete", "failed", "cut_off", "damaged"];
    CertificateRotationStatus, "CertificateRotationStatus": ["none", "running", "completed"];
    CertificateRotationStep, "CertificateRotationStep": {
        protocol::trust::Step::ALL.map(protocol::trust::Step::name)
    };
    NodeState, "NodeState": ["up", "draining", "drained", "removing", "down", "lost"];
    MoveDirection, "MoveDirection": ["joining", "leaving"];
    PlacementChange, "PlacementChange": ["add_replica", "remove_replica", "lead", "remove_node"];
    DocumentStatus, "DocumentStatus": ["done", "failed"];
    Action, "Action": ["allow", "quarantine"];
    Decider, "Decider": ["model", "rules"];
    PoisoningKind, "PoisoningKind": ["backdoor", "flipped_labels", "flood"];
    Source, "ScanSource": models::Source::ALL.map(models::Source::name);
    Feature, "Feature": features::Feature::ALL.map(features::Feature::name);
    Severity, "Severity": ["low", "medium", "high", "critical"];
}
