//! Removes the copies of an erased document from the runs that have stored it.

use api::pipelines::RunStatus;
use base::clock;
use jobs::copies::{Copies, stored_ids};
use jobs::runs::Run;
use protocol::JobId;
use protocol::records::{RecordId, Write};
use web::error::Problem;
use web::optimistic::{contended, replacing};
use web::sweep::Sweep;

use super::ending::erase_job;

/// Ends each run that has stored an erased document, and erases its input and the texts and results of all its jobs.
pub(crate) async fn sweep(sweep: &Sweep) -> Result<(), Problem> {
    let Some(erased) = &sweep.erased else { return Ok(()) };
    let decide = |copies: Copies| async move {
        let ids = stored_ids(&sweep.app, sweep.tenant, copies.documents).await?.0;
        // The erasure of a user names only the first of its documents.
        if !ids.is_disjoint(&erased.documents) || (erased.user.is_some() && sweep.is_gone(&ids)) {
            erase(sweep, &copies).await?;
        }
        Ok(Vec::<Write>::new())
    };
    sweep.rewrite(None, decide).await
}

async fn erase(sweep: &Sweep, copies: &Copies) -> Result<(), Problem> {
    let Sweep { app, tenant, .. } = sweep;
    let open = sweep.find::<Run>(copies.run.clone())?.filter(|(run, _)| run.input.is_some());
    if let Some((mut run, version)) = open {
        run.cancel(clock::now());
        if !sweep.commit(replacing(&run, version)?).await? {
            return Err(contended());
        }
        super::advance(app.clone(), *tenant, RecordId::of::<Run>(run.id.clone())).await?;
        // The run may have begun further jobs since its record was read.
        return Err(contended());
    }
    for job in job_ids(copies) {
        erase_job(app, *tenant, job, RunStatus::Cancelled, None).await?;
    }
    Ok(())
}

/// Deletes the records whose run and jobs are all deleted.
pub(crate) async fn expire(sweep: &Sweep) -> Result<(), Problem> {
    let is_unused = |copies: &Copies| {
        let view = sweep.group.view();
        view.records.get(sweep.tenant, &RecordId::of::<Run>(copies.run.clone())).is_none()
            && job_ids(copies).all(|job| view.jobs.get(sweep.tenant, job).is_none())
    };
    sweep.delete(None, is_unused).await
}

fn job_ids(copies: &Copies) -> impl Iterator<Item = JobId> {
    copies.jobs.iter().filter_map(|id| JobId::parse(id.as_str()).ok())
}
