//! The entries of a deleted tenant's imported keys in the directory.

use protocol::TenantId;
use protocol::records::{Check, Transaction, Write};
use web::app::App;
use web::auth::imported::{Entry, PROTOCOL};
use web::error::Problem;

/// Deletes the entries of a tenant.
pub(crate) async fn forget(app: &App, tenant: TenantId) -> Result<(), Problem> {
    app.check_protocol(PROTOCOL)?;
    let mut pages = app.pages::<Entry>(Entry::directory(), Some(Entry::of_tenant(tenant)));
    while let Some(page) = pages.next().await?.filter(|page| !page.is_empty()) {
        let mut transaction = Transaction::default();
        for (id, record) in page {
            // The key may be imported for another tenant meanwhile.
            transaction.checks.push((id.clone(), Check::Unchanged(record.version)));
            transaction.writes.push(Write::Delete(id));
        }
        app.propose_transaction(Entry::directory(), transaction).await?.written()?;
    }
    Ok(())
}
