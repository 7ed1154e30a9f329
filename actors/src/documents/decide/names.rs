//! The checks of an update that gives a document another external id or collection. The state machine checks holds.

use protocol::documents::{Action, Denial, Document, ExternalId, Policy, Update};
use protocol::keys::Scope;
use protocol::records::{Check, RecordKey};

use super::{Decider, Decision, Failure};

impl Decider<'_> {
    pub(super) fn check_new_name(
        &self,
        document: &Document,
        update: &Update,
        decision: &mut Decision,
    ) -> Result<(), Failure> {
        let collection =
            update.destination.as_ref().map_or(&document.collection, |it| &it.collection);
        let external_id = update.external_id.as_ref().or(document.external_id.as_ref());
        let is_moved = *collection != document.collection;
        if !is_moved && external_id == document.external_id.as_ref() {
            return Ok(());
        }
        // Under another name, an import may overwrite or prune the document, and a retention may delete it.
        self.check(Some(document), Action::Delete).map_err(Failure::Denied)?;
        // A user must neither read a document unseen by moving it out and back, nor lift its quarantine.
        if is_moved
            && self.user.is_some_and(|user| !user.is_admin())
            && (self.policy(document.collection.clone())?.audit_reads
                || self.policy(collection.clone())?.trusted)
        {
            return Err(Failure::Denied(Denial::Scope(Scope::KeysWrite)));
        }
        let name = external_id.map(|id| ExternalId::record(collection.as_ref(), id));
        decision.checks.extend(name.map(|record| (record, Check::Absent)));
        Ok(())
    }

    fn policy(&self, collection: Option<RecordKey>) -> Result<Policy, Failure> {
        let view = self.group.view();
        let id = collection.map(Policy::record);
        let policy =
            id.and_then(|id| view.records.get(self.tenant, &id)).map(|it| it.value::<Policy>());
        Ok(policy.transpose()?.unwrap_or_default())
    }
}
