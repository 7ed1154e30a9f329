//! Turns a tool call into a request to its route.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH, RETRY_AFTER};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method, Request};
use axum::response::Response;
use base::shares::compute;
use protocol::id::DocumentId;
use rmcp::model::{CallToolResult, JsonObject};
use serde_json::Value;
use tower::ServiceExt as _;

use super::blanks;
use super::results::{Selection, error};
use super::tools::{DOCUMENTS, Route, Tool};

/// The end of a call.
pub(super) struct Outcome {
    pub(super) result: CallToolResult,
    pub(super) limit_headers: HeaderMap,
}

/// Where a call goes.
struct Target {
    method: Method,
    path: String,
}

/// Calls a tool as the sender of `head`. A refusal is a result too, so that a model can correct its call.
pub(super) async fn call(
    router: &Router,
    tool: &Tool,
    mut arguments: JsonObject,
    head: &Parts,
) -> Outcome {
    blanks::remove(&mut arguments);
    let selection = Selection::take(tool, &mut arguments);
    let request = target(tool.route, &mut arguments).and_then(|to| request(to, arguments, head));
    match (selection, request) {
        (Ok(selection), Ok(request)) => {
            let Ok(response) = router.clone().oneshot(request).await;
            outcome(response, selection).await
        }
        (Err(mistake), _) | (_, Err(mistake)) => {
            Outcome { result: error(mistake), limit_headers: HeaderMap::new() }
        }
    }
}

/// Takes the arguments that belong into the path.
fn target(route: Route, arguments: &mut JsonObject) -> Result<Target, &'static str> {
    if arguments.remove("stream").is_some_and(|stream| stream == true) {
        return Err("a tool cannot stream its result");
    }
    let post = |path: &str| Ok(Target { method: Method::POST, path: path.to_owned() });
    match route {
        Route::Post(path) => post(path),
        Route::GetDocument => {
            let id = document_id(arguments)?.ok_or("`id` is missing")?;
            let mut path = format!("{DOCUMENTS}/{id}?text=true");
            if let Some(version) = arguments.remove("version").filter(|it| !it.is_null()) {
                let version = version.as_u64().ok_or("`version` must be a whole number")?;
                path.push_str(&format!("&version={version}"));
            }
            if !arguments.is_empty() {
                return Err("this tool takes only `id`, `version` and `part`");
            }
            Ok(Target { method: Method::GET, path })
        }
        Route::GetMarkup => markup_target(arguments),
        Route::PostToDocument(resource) => {
            let id = document_id(arguments)?.ok_or("`id` is missing")?;
            post(&format!("{DOCUMENTS}/{id}/{resource}"))
        }
        Route::PutDocument => match document_id(arguments)? {
            Some(id) => Ok(Target { method: Method::PUT, path: format!("{DOCUMENTS}/{id}/text") }),
            None => post(DOCUMENTS),
        },
    }
}

fn markup_target(arguments: &mut JsonObject) -> Result<Target, &'static str> {
    let id = document_id(arguments)?.ok_or("`id` is missing")?;
    let state = match arguments.remove("state").filter(|state| !state.is_null()) {
        None => "open",
        Some(state) if state == "open" => "open",
        Some(state) if state == "all" => "all",
        Some(_) => return Err("`state` must be open or all"),
    };
    if !arguments.is_empty() {
        return Err("this tool takes only `id`, `state` and `part`");
    }
    Ok(Target { method: Method::GET, path: format!("{DOCUMENTS}/{id}/markup?state={state}") })
}

/// Only a parsed id goes into a path, so that no argument can choose another route.
fn document_id(arguments: &mut JsonObject) -> Result<Option<DocumentId>, &'static str> {
    let Some(id) = arguments.remove("id").filter(|id| !id.is_null()) else { return Ok(None) };
    let id = id.as_str().and_then(|id| DocumentId::parse(id).ok());
    id.map(Some).ok_or("`id` must be the id of a document, which begins with doc_")
}

fn request(to: Target, arguments: JsonObject, head: &Parts) -> Result<Request<Body>, &'static str> {
    let body = match to.method == Method::GET {
        true => Body::empty(),
        false => Body::from(Value::Object(arguments).to_string()),
    };
    let mut head = head.clone();
    head.method = to.method;
    head.uri = to.path.parse().map_err(|_| "the arguments give no valid path")?;
    for of_message in [CONTENT_LENGTH, IF_MATCH, IF_NONE_MATCH] {
        head.headers.remove(of_message);
    }
    Ok(Request::from_parts(head, body))
}

async fn outcome(response: Response, selection: Selection) -> Outcome {
    let (head, body) = response.into_parts();
    let mut limit_headers = HeaderMap::new();
    for (name, value) in &head.headers {
        if name.as_str().contains("ratelimit") || name == RETRY_AFTER {
            limit_headers.append(name, value.clone());
        }
    }
    let broken = || error("the result broke off; a change may have been made");
    // Each route bounds its own response.
    let Ok(bytes) = to_bytes(body, usize::MAX).await else {
        return Outcome { result: broken(), limit_headers };
    };
    let status = head.status;
    let size = bytes.len();
    let select = move || selection.result(status, &String::from_utf8_lossy(&bytes));
    let result = compute(size, select).await.unwrap_or_else(|_| broken());
    Outcome { result, limit_headers }
}
