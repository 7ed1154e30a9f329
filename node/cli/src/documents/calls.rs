//! Requests that several commands for documents share, and the message for a cluster that lacks a route or a field.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::uploads::NewUpload;
use client::{Client, ClientError};
use protocol::Digest;

use crate::failure::Failure;
use crate::input;
use crate::output::Output;

/// Longest wait of one request for a rate or a quota. It outlasts the limits of a minute, and not those of a day.
const LIMIT_WAIT_MAX: Duration = Duration::from_secs(300);
const LIMIT_PAUSE_MIN: Duration = Duration::from_millis(100);

/// Repeats a request that is refused with 429, for longer than the client does by itself.
pub(super) async fn patiently<T, F>(output: Output, call: impl Fn() -> F) -> Result<T, ClientError>
where
    F: Future<Output = Result<T, ClientError>>,
{
    let began = Instant::now();
    loop {
        let error = match Box::pin(call()).await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let limited = error.problem().filter(|problem| problem.status == 429);
        let wait = limited.and_then(|problem| problem.retry_after);
        let Some(wait) = wait.filter(|wait| began.elapsed() + *wait <= LIMIT_WAIT_MAX) else {
            return Err(error);
        };
        output.note(&format!("waiting {:.0} s: {error}", wait.as_secs_f64().ceil()));
        tokio::time::sleep(wait.max(LIMIT_PAUSE_MIN)).await;
    }
}

/// Uploads a file, makes a request with its id, and deletes the upload again.
pub(super) async fn with_upload<T>(
    client: &Client,
    output: Output,
    path: &Path,
    content: Bytes,
    request: impl AsyncFnOnce(&str) -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let name = input::name(path.file_name().map_or(path, Path::new)).to_string();
    let new = NewUpload {
        file_count: 1,
        file_names: vec![input::short_id(formats::title_of(&name), input::ID_CHARACTERS_MAX)],
        sizes: vec![content.len() as u64],
        sha256: vec![Digest::of(&content).to_string()],
        ttl_minutes: Some(60),
    };
    let upload = patiently(output, || client.create_upload(&new)).await?;
    let Some(url) = upload.upload_urls.first() else {
        return Err(ClientError::Setup("the node gave no URL for the upload".to_owned()));
    };
    let outcome = Box::pin(async {
        if !url.exists {
            patiently(output, || client.put_file(url, content.clone())).await?;
        }
        patiently(output, || client.complete_file(&url.file_id)).await?;
        request(&url.file_id).await
    })
    .await;
    if let Err(error) = patiently(output, || client.delete_file(&url.file_id)).await {
        output.note(&format!("the upload {} stays until it expires: {error}", url.file_id));
    }
    outcome
}

/// The reason for which a node cannot read an uploaded file, if that has failed a request.
pub(super) fn unreadable(error: &ClientError) -> Option<&str> {
    match &error.problem()?.errors[..] {
        [only] if only.pointer == "/file_id" => Some(&only.detail),
        _ => None,
    }
}

/// The failure of a request that needs a feature which older versions of skep lack.
pub(super) fn needing(feature: &str, error: ClientError) -> Failure {
    if !is_unknown_to_node(&error) {
        return error.into();
    }
    Failure::failed(format!("the cluster runs an older version of skep, without {feature}"))
        .with_hint("upgrade the cluster, or use the `skep` command of its version")
}

pub(super) fn is_unknown_to_node(error: &ClientError) -> bool {
    let Some(problem) = error.problem() else { return false };
    let is_unknown = |detail: &str| {
        detail.ends_with("is not a field of this request")
            || detail.ends_with("is not a parameter of this route")
    };
    // An older node takes `batch` for the id of a document, which has no POST.
    problem.status == 405
        || is_unknown(&problem.detail)
        || problem.errors.iter().any(|field| is_unknown(&field.detail))
}
