//! How each collection of records is exported and erased. Exports, imports, erasures and retention walk this list.

use raft::boxed;

use crate::error::Problem;
use crate::handover::OwnedKind;
use crate::portable::Kind;
use crate::sweep::{Sweep, Sweeper};

/// How the records of a collection leave the cluster with their tenant.
#[derive(Debug)]
pub enum Export {
    /// They are exported, and imported again.
    With(Kind),
    /// The export has them as they are stored, so they must have no secret. An import leaves them out.
    AsHistory,
    /// They follow from other records, so an import makes them again.
    Derived,
    /// They are secret, short-lived, or have a meaning only in this cluster.
    Never,
}

/// The effect of the erasure of a document or a user on the records of a collection.
#[derive(Clone, Copy, Debug)]
pub enum Erase {
    /// This sweep removes what belongs to the user or quotes the document. It also runs after ordinary deletions.
    With(Sweeper),
    /// The deletion of a document deletes its records.
    WithDocument,
    /// The erasure of a user deletes its records together with the user or its sessions.
    WithUser,
    /// They may have personal data, which skep cannot connect with a user or a document. The tenant deletes them.
    Kept,
    NoPersonalData,
}

/// A collection, and the decisions about it.
#[derive(Debug)]
pub struct Declared {
    pub name: &'static str,
    pub is_personal: bool,
    pub export: Export,
    pub erase: Erase,
}

/// The collections of all features.
#[derive(Debug, Default)]
pub struct Collections {
    pub declared: Vec<Declared>,
    pub owned: Vec<OwnedKind>,
    pub(crate) retentions: Vec<Sweeper>,
}

impl Collections {
    /// Those that move with a tenant, in the order in which they are exported and imported.
    pub fn portable(&self) -> impl Iterator<Item = &Kind> {
        self.declared.iter().filter_map(|declared| match &declared.export {
            Export::With(kind) => Some(kind),
            Export::AsHistory | Export::Derived | Export::Never => None,
        })
    }
}

/// Removes from all collections what quotes a deleted document or belongs to an erased user.
#[boxed]
pub async fn erase(sweep: &Sweep) -> Result<(), Problem> {
    for declared in &sweep.app.feature::<Collections>()?.declared {
        if let Erase::With(erase) = declared.erase {
            erase(sweep).await?;
        }
    }
    Ok(())
}

/// Deletes the records of all collections that are older than their retention.
#[boxed]
pub async fn expire(sweep: &Sweep) -> Result<(), Problem> {
    for expire in &sweep.app.feature::<Collections>()?.retentions {
        expire(sweep).await?;
    }
    Ok(())
}
