//! The money that a deleted tenant owes or has prepaid. Invariant: a response leaves out an amount only if it is 0.

use api::tenants::Deleted;
use protocol::TenantId;
use protocol::billing::books::{Balance, Query, Report};
use protocol::versions::ProtocolRange;
use web::app::App;
use web::error::{Code, Outcome, Problem, internal};
use web::reads;

/// The deletion closes the last invoice, so an earlier read would miss that.
pub(super) async fn read(app: &App, tenant: TenantId) -> Result<Balance, Problem> {
    if app.check_protocol(ProtocolRange::BOOKS).is_err() {
        return Ok(Balance::default());
    }
    let shard = app.map()?.shard_of(tenant);
    let report = app.fetch(reads::books(shard, tenant, Query::Statement)).await?;
    let Report::Statement(statement) = report.value else { return Err(internal(())) };
    Ok(statement.balance)
}

/// The response to a deletion that has happened.
pub(super) fn shown(tenant: TenantId, read: Result<Balance, Problem>) -> Result<Deleted, Problem> {
    let balance = match read {
        Ok(balance) => balance,
        // A tenant that never had to do with money is not in the books.
        Err(problem) if problem.code() == Code::NotFound => Balance::default(),
        Err(problem) => {
            let detail = format!(
                "the tenant is deleted, but its balance could not be read: see /v1/books/customers/{tenant}"
            );
            return Err(problem.detail(detail).outcome(Outcome::Unknown));
        }
    };
    Ok(Deleted {
        id: tenant.to_string(),
        deleted: true,
        open_minor: Some(balance.sums.open_minor).filter(|&minor| minor > 0),
        prepaid_minor: Some(balance.prepaid_minor).filter(|&minor| minor > 0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_reports_books_that_cannot_be_read() {
        let failure = Problem::new(Code::NotReady).outcome(Outcome::NotApplied);
        let problem = shown(TenantId(1), Err(failure)).unwrap_err();
        assert!(problem.message().starts_with("the tenant is deleted, but"));
        assert_eq!(problem.known_outcome(), Some(Outcome::Unknown));
    }

    #[test]
    fn a_tenant_outside_the_books_owes_nothing() {
        assert_eq!(shown(TenantId(1), Err(Problem::not_found())).unwrap().open_minor, None);
    }
}
