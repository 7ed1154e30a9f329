//! The names that people read in place of signatures.

use std::collections::BTreeMap;

use protocol::TenantId;
use protocol::documents::markup::Signature;
use web::app::App;
use web::error::Problem;
use web::users::{self, Account};

const FORMER_USER: &str = "A former user";
/// The other side has no use for a part of an API key.
pub(in crate::documents) const PROGRAM: &str = "A program";

/// The users of some signatures that still exist.
#[derive(Default)]
pub(in crate::documents) struct Names(BTreeMap<String, Account>);

impl Names {
    pub(in crate::documents) async fn of(
        app: &App,
        tenant: TenantId,
        all: Vec<&Signature>,
    ) -> Result<Self, Problem> {
        let names =
            all.into_iter().filter_map(|by| Some(by.user.as_ref()?.name.to_string())).collect();
        users::existing(app, tenant, names).await.map(Self)
    }

    pub(in crate::documents) fn author(&self, by: &Signature) -> String {
        let unstated = || if by.user.is_some() { self.actor(by) } else { PROGRAM.to_owned() };
        by.name.clone().unwrap_or_else(unstated)
    }

    /// The caller behind a name that is not its own.
    pub(super) fn entered_by(&self, by: &Signature) -> Option<String> {
        (by.name.is_some() || by.user.is_none()).then(|| self.actor(by))
    }

    fn actor(&self, by: &Signature) -> String {
        let Some(id) = &by.user else { return by.actor.clone() };
        match self.0.get(id.name.as_str()).filter(|account| account.id() == *id) {
            Some(account) => account.user.readable_name().unwrap_or_else(|| id.name.to_string()),
            None => FORMER_USER.to_owned(),
        }
    }
}
