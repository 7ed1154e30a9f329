//! Storing a blob, fetching, parsing and embedding take a [`Grant`], so code that has not asked the limits does not
//! compile.

use protocol::TenantId;
use protocol::admission::Room;
use protocol::jobs::Assignment;

/// Proof that the limits of a tenant have admitted a piece of work.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    tenant: TenantId,
    room: Room,
}

impl Grant {
    /// The limits have admitted a demand. Only `actors::admission` calls this.
    #[must_use]
    pub fn admitted(tenant: TenantId, room: Room) -> Self {
        Self { tenant, room }
    }

    #[must_use]
    pub fn tenant(self) -> TenantId {
        self.tenant
    }

    /// The stored bytes of the tenant and their limit, at the time of the admission.
    #[must_use]
    pub fn room(self) -> Room {
        self.room
    }

    /// A task was admitted with its job, and no limit refuses its results.
    #[must_use]
    pub fn of_task(task: Assignment) -> Self {
        Self::unlimited(task.tenant)
    }

    /// The owner offers derived work only while the limits of the tenant admit it.
    #[must_use]
    pub fn of_derived_work(task: &protocol::derived::Task) -> Self {
        Self::unlimited(task.tenant)
    }

    /// A search that reaches the owner was admitted by the node that took the request.
    #[must_use]
    pub fn of_search(tenant: TenantId) -> Self {
        Self::unlimited(tenant)
    }

    /// An erasure stores a record again without the deleted content, which no limit may prevent.
    #[must_use]
    pub fn of_erasure(tenant: TenantId) -> Self {
        Self::unlimited(tenant)
    }

    /// The models of the operator count for no tenant.
    #[must_use]
    pub fn of_cluster() -> Self {
        Self::unlimited(TenantId::CLUSTER)
    }

    fn unlimited(tenant: TenantId) -> Self {
        Self { tenant, room: Room::default() }
    }
}
