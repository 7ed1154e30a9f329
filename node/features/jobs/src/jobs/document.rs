//! The route that returns one document of a job with its result.

use std::io;

use actors::task_lines;
use axum::response::IntoResponse as _;
use blobs::BlobError;
use protocol::JobId;
use protocol::jobs::Task;
use web::app::App;
use web::auth::{Caller, JOBS_READ};
use web::error::{HttpResult, Problem, unstored};
use web::query::{Query, Read, Segments};
use web::reads::{self, Fetched};

use super::result_lines::{Ended, Outline, Reader, lines};
use crate::copies;

/// A document of a job, with its text and its result
#[utoipa::path(get, path = "/v1/jobs/{id}/documents/{doc_id}", tag = "jobs",
    operation_id = "jobs_document",
    params(("id" = String, Path, description = "The job"),
        ("doc_id" = String, Path, description = "The id that the document was submitted with"),
        Query<Read<()>>),
    responses((status = 200, description = "The document", body = api::jobs::JobDocument)))]
pub(super) async fn document(
    app: App,
    caller: Caller<JOBS_READ>,
    path: Result<Segments<(JobId, String)>, Problem>,
    Query(Read { query: (), consistency }): Query<Read<()>>,
) -> HttpResult {
    let Segments((job, id)) = path?;
    copies::check_read(&app, &caller, job).await?;
    let Fetched { value: job, group, served } =
        app.fetch_with(reads::job(caller.tenant, job), consistency).await?;
    let reader = Reader::new(&app, group, caller.tenant, &job);
    for (number, task) in (0..).zip(&job.tasks) {
        let found = find(&reader, task, Ended::of(&job, number), &id).await;
        let Some((document, result)) = found.map_err(|error| unstored(&error))? else { continue };
        let task_lines::Document { id, content, label, .. } = document;
        let body = api::jobs::JobDocument { id, content, label, task: number, result };
        let mut response = axum::Json(body).into_response();
        response.extensions_mut().insert(served);
        return Ok(response);
    }
    Err(Problem::not_found())
}

/// The document with this id and its result, if it belongs to the task.
async fn find(
    reader: &Reader,
    task: &Task,
    ended: Option<Ended>,
    id: &str,
) -> Result<Option<(task_lines::Document, Option<api::jobs::Record>)>, BlobError> {
    // Results are much shorter than documents, so they are searched first.
    if let Some(Ended::Done(output)) = ended
        && place(&reader.blob(output).await?, id)?.is_none()
    {
        return Ok(None);
    }
    let input = reader.blob(task.input).await?;
    let mut documents = task_lines::read(&input).map_err(io::Error::other)?;
    let Some(at) = documents.iter().position(|document| document.id == id) else {
        return Ok(None);
    };
    let document = documents.swap_remove(at);
    let Some(ended) = ended else { return Ok(Some((document, None))) };
    let records = reader.records(ended).await?;
    let record = lines(&records).nth(at).map(serde_json::from_slice).transpose();
    Ok(Some((document, record.map_err(io::Error::other)?)))
}

/// Position of the record of a document.
fn place(records: &[u8], id: &str) -> io::Result<Option<usize>> {
    for (at, line) in lines(records).enumerate() {
        if Outline::read(line)?.doc_id == id {
            return Ok(Some(at));
        }
    }
    Ok(None)
}
