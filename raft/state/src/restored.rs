//! The changes that a restore makes to a state before it has a log. They are dated `now`, and leave the shard time to
//! the first owner.

use protocol::audit::RequestInfo;
use protocol::records::Write;
use protocol::{BackupId, CommandTime, Reply, TenantId, Time};

use super::{StateMachine, audit, feed, fresh, records};

impl StateMachine {
    /// Moves the feed of each tenant past the numbers that it may have used after the backup.
    pub fn announce_restore(&mut self, backup: BackupId, now: Time) {
        let tenants: Vec<_> = self.tenants.after(None).map(|tenant| tenant.id).collect();
        self.at(now, |machine| tenants.iter().for_each(|&it| feed::skip(machine, it, backup)));
    }

    /// Repeats writes that the old cluster made after the backup. Its holds and limits have allowed them, so none
    /// refuses them here. `index` is the last entry of the state.
    pub fn repeat(
        &mut self,
        tenant: TenantId,
        writes: Vec<Write>,
        audited: RequestInfo,
        (index, now): (u64, Time),
    ) {
        self.at(now, |machine| {
            let now = CommandTime::at(machine.time);
            let growth = machine.records.growth(tenant, &writes);
            let versions = records::write(machine, now, tenant, writes, &growth);
            let applied = fresh(index, Ok(Reply::Transacted(versions)));
            audit::append_call(machine, now, tenant, audited, &applied);
        });
    }

    /// Prepares a state that is only read: its tenants do no work, and it has no models.
    pub fn deactivate(&mut self) {
        self.tenants.tenants.change(|_| true, |tenant| tenant.suspended = true);
        if let Some(map) = self.nodes.map.get_mut(&()) {
            map.models.models.clear();
        }
    }

    fn at(&mut self, now: Time, change: impl FnOnce(&mut Self)) {
        let time = self.time;
        self.time = time.max(now);
        change(self);
        self.time = time;
    }
}
