//! The statement of an erasure, and the signatures that make it a certificate. The statement is fixed before the nodes
//! get their order, because its digest is the subject of that order.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use api::erasures::{CERTIFICATE, ErasureCertificate, ErasureReport};
use backup::{BackupError, began_ms};
use protocol::erasure::{Order, Report, Work};
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::collections::{Collections, Erase};
use web::error::{Code, Problem};

use super::record::Erasure;

/// The data that an erasure keeps, in the words of the certificate.
const REMAINS: [&str; 4] = [
    "jobs, schedules and analyses, with the texts that were sent to them",
    "incidents and their sources, with log lines and addresses",
    "ids of documents and names of users in the audit, in events and in this erasure",
    "other uploads and documents with the same content",
];
/// The data that the erasure of a user keeps in addition.
const REMAINS_OF_USER: [&str; 9] = [
    "the client addresses and user agents of the user's requests in the audit, until its retention ends",
    "the user's address in the audit, where a request had it in its path or query",
    "documents that others own too, and the API keys that the user has made",
    "the name of the user in key_makers, in grants of collections and of deleted documents, in events, as the author of settings and as the owner of schedules, watches and webhooks",
    "the user's address and display name in responses that are encrypted with an Idempotency-Key, for 24 hours",
    "the name of the user in the versions and grants of documents that others own, and the user's suggestions and comments on them",
    "undelivered mail to the user, until the outbox drops it",
    "a keyed hash of the user's address in old files of another shard, until their periodic erasing",
    "files that the user has sent to a bucket for uploads and not completed, until the nodes sweep it after a day",
];
/// The data that an erasure keeps in addition in a cluster with regions.
const REMAINS_IN_REGIONS: &str = "content of pruned backups in the location of a region, until a later backup reaches that location";
/// The same in a restored cluster.
const REMAINS_AFTER_RESTORE: &str =
    "the backups of the cluster from which this one was restored, until an operator deletes them";

/// The data that the deletion of a tenant keeps.
const REMAINS_OF_TENANT: [&str; 4] = [
    "the id of the tenant in this erasure, and in the audit and the events of the cluster with client addresses and user agents",
    "the domain and keyed hashes of the users' addresses in the directory",
    "responses that are kept for an Idempotency-Key, for 24 hours",
    "data that was sent to webhooks, to a provider of payments or to a bucket for uploads",
];

/// The widest thing that an erasure removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Documents,
    User,
    Tenant,
}

impl Extent {
    /// All data that stays.
    pub(super) fn remains(self, app: &App) -> Result<Vec<String>, Problem> {
        let mut fixed = match self {
            Self::Documents => REMAINS.to_vec(),
            Self::User => [&REMAINS[..], &REMAINS_OF_USER[..]].concat(),
            Self::Tenant => REMAINS_OF_TENANT.to_vec(),
        };
        fixed.extend(app.map()?.has_regions().then_some(REMAINS_IN_REGIONS));
        let meta = app.system.host.group(GroupId::META);
        fixed.extend(meta.and_then(|it| it.view().nodes.hold()).map(|_| REMAINS_AFTER_RESTORE));
        let mut remains: Vec<_> = fixed.into_iter().map(str::to_owned).collect();
        if self != Self::Tenant {
            let declared = app.feature::<Collections>()?.declared.iter();
            let kept: Vec<_> =
                declared.filter(|it| matches!(it.erase, Erase::Kept)).map(|it| it.name).collect();
            remains.push(format!("the records of these kinds: {}", kept.join(", ")));
        }
        Ok(remains)
    }
}

/// A certificate that lacks signatures, and the reports so far.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Draft {
    statement: ErasureCertificate,
    pub(super) reports: Vec<Report>,
}

impl Draft {
    /// The statement of an erasure whose subject has just left the replicated state.
    pub(super) async fn of(
        app: &App,
        tenant: TenantId,
        erasure: &Erasure,
    ) -> Result<Self, Problem> {
        let extent = erasure.erased.user.as_ref().map_or(Extent::Documents, |_| Extent::User);
        Self::new(
            app,
            tenant,
            extent,
            erasure.shown(),
            erasure.more_documents,
            erasure.counts.clone(),
        )
        .await
    }

    pub(super) async fn new(
        app: &App,
        tenant: TenantId,
        extent: Extent,
        shown: api::erasures::Erasure,
        more_documents: u64,
        erased: Option<BTreeMap<String, u64>>,
    ) -> Result<Self, Problem> {
        let deleted_at = base::clock::now();
        let backups = backups_until(app, deleted_at).await?;
        let map = app.map()?;
        let remains = extent.remains(app)?;
        let unsigned = |node| ErasureReport { node, ..ErasureReport::default() };
        let mut statement = ErasureCertificate {
            kind: CERTIFICATE.to_owned(),
            erasure_id: shown.id,
            cluster_id: map.cluster.to_string(),
            tenant_id: tenant.to_string(),
            documents: shown.documents,
            more_documents,
            erased,
            user: shown.user,
            requested_at: shown.created_at,
            deleted_at: deleted_at.to_string(),
            backups,
            remains,
            subject: String::new(),
            nodes: node_names(&map).map(unsigned).collect(),
        };
        statement.subject = statement.computed().to_string();
        Ok(Self { statement, reports: Vec::new() })
    }

    pub(super) fn order(&self, tenant: TenantId) -> Order {
        Order { subject: self.statement.computed(), tenant: Some(tenant), work: Work::Erase }
    }

    /// Whether the statement still names this cluster and exactly its nodes.
    pub(super) fn fits(&self, map: &ClusterMap) -> bool {
        let named = self.statement.nodes.iter().map(|report| report.node.clone());
        self.statement.cluster_id == map.cluster.to_string() && named.eq(node_names(map))
    }

    /// The nodes that have not reported.
    pub(super) fn waiting_for(&self) -> Vec<String> {
        let named = self.statement.nodes.iter().map(|report| report.node.clone());
        named.filter(|node| self.report_of(node).is_none()).collect()
    }

    /// The certificate; `None` unless every node has signed with its present key.
    pub(super) fn signed(&self, tenant: TenantId, map: &ClusterMap) -> Option<ErasureCertificate> {
        let order = self.order(tenant);
        let signed = |named: &ErasureReport| {
            let report = self.report_of(&named.node)?;
            let public = map.nodes.get(&report.node)?.registration.key;
            report.is_signed(map.cluster, &order, &public).then(|| shown(report, public))
        };
        let nodes = self.statement.nodes.iter().map(signed).collect::<Option<_>>()?;
        Some(ErasureCertificate { nodes, ..self.statement.clone() })
    }

    fn report_of(&self, node: &str) -> Option<&Report> {
        self.reports.iter().find(|report| report.node.to_string() == node)
    }
}

fn node_names(map: &ClusterMap) -> impl Iterator<Item = String> {
    map.nodes.keys().map(ToString::to_string)
}

fn shown(report: &Report, public: [u8; 32]) -> ErasureReport {
    let mut sig = String::new();
    for byte in &report.sig {
        // Writing to a `String` cannot fail.
        let _ = write!(sig, "{byte:02x}");
    }
    ErasureReport {
        node: report.node.to_string(),
        stores: report.stores.clone(),
        erased_at: report.at.to_string(),
        key_id: report.key_id.clone(),
        public_key: Digest(public).to_string(),
        sig,
    }
}

/// The backups that began until a time. Failed ones count, because they may have written the shard.
async fn backups_until(app: &App, time: Time) -> Result<Vec<String>, Problem> {
    if !app.backups.has_place() {
        return Ok(Vec::new());
    }
    let all = match app.backups.ids().await {
        Ok(all) => all,
        Err(BackupError::NoLocation) => Vec::new(),
        Err(error) => {
            return Err(Problem::new(Code::NotReady).detail(format!("backups not listed: {error}")));
        }
    };
    let earlier = all.into_iter().filter(|id| began_ms(*id) <= time.0);
    Ok(earlier.map(|id| id.to_string()).collect())
}
