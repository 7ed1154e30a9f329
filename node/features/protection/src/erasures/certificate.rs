//! The statement of an erasure, and the signatures that make it a certificate. The statement is fixed before the nodes
//! get their order, because its digest is the subject of that order.

use std::fmt::Write as _;

use api::erasures::{CERTIFICATE, ErasureCertificate, ErasureReport};
use backup::{BackupError, began_ms};
use protocol::erasure::{Order, Report, Work};
use protocol::nodes::ClusterMap;
use protocol::{Digest, GroupId, TenantId, Time};
use serde::{Deserialize, Serialize};
use web::app::App;
use web::error::{Code, Problem};

use super::record::Erasure;

/// The data that an erasure keeps, in the words of the certificate.
const REMAINS: [&str; 3] = [
    "jobs, schedules and analyses, with the texts that were sent to them",
    "ids of documents and names of users in the audit and in this erasure",
    "other uploads and documents with the same content",
];
/// The data that the erasure of a user keeps in addition.
const REMAINS_OF_USER: [&str; 4] = [
    "the name of the user in the versions and grants of documents that others own",
    "undelivered mail to the user, until the outbox drops it",
    "a keyed hash of the user's address in old files of another shard, until their periodic erasing",
    "files that the user has sent to a bucket for uploads and not completed, until the nodes sweep it after a day",
];
/// The data that an erasure keeps in addition in a cluster with regions.
const REMAINS_IN_REGIONS: &str = "content of pruned backups in the location of a region, until a later backup reaches that location";
/// The same in a restored cluster.
const REMAINS_AFTER_RESTORE: &str =
    "the backups of the cluster from which this one was restored, until an operator deletes them";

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
        let deleted_at = base::clock::now();
        let shown = erasure.shown();
        let of_user = REMAINS_OF_USER.into_iter().filter(|_| shown.user.is_some());
        let backups = backups_until(app, deleted_at).await?;
        let map = app.map()?;
        let in_regions = map.has_regions().then_some(REMAINS_IN_REGIONS);
        let meta = app.system.host.group(GroupId::META);
        let restored = meta.and_then(|it| it.view().nodes.hold()).map(|_| REMAINS_AFTER_RESTORE);
        let remains = REMAINS
            .into_iter()
            .chain(of_user)
            .chain(in_regions)
            .chain(restored)
            .map(str::to_owned)
            .collect();
        let unsigned = |node| ErasureReport { node, ..ErasureReport::default() };
        let mut statement = ErasureCertificate {
            kind: CERTIFICATE.to_owned(),
            erasure_id: shown.id,
            cluster_id: map.cluster.to_string(),
            tenant_id: tenant.to_string(),
            documents: shown.documents,
            more_documents: erasure.more_documents,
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
