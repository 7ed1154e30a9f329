//! The messages between a node and the service. One connection renders one page.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

/// Requests of one page. Further ones fail.
pub(crate) const REQUESTS_MAX: usize = 300;
/// Requests of one page that the node works on at a time.
pub(crate) const OPEN_REQUESTS_MAX: usize = 6;

/// Why a page was not rendered. Messages may be shown to the tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RenderError {
    #[error("the operator has not turned on rendering")]
    Disabled,
    #[error("the renderer does not answer")]
    Unavailable,
    #[error("the renderer runs as root or as the user of the node")]
    Privileged,
    #[error("the scripts of the page did not end within the time limit")]
    Timeout,
    #[error("the page needs more memory than the limit")]
    Memory,
    #[error("the browser has failed on the page, or the result is too large")]
    Crashed,
    #[error("the page leads to another that cannot be fetched")]
    Navigation,
}

/// A page after its scripts have run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page {
    pub url: String,
    pub html: String,
    /// Requests that were refused, that the server failed on, or that were still open.
    pub failed_requests: usize,
}

/// A `GET` of the browser, or with a body a `POST`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    pub url: String,
    pub headers: Vec<Header>,
    pub body: Option<String>,
}

/// The response to a request of the browser.
#[derive(Debug, Serialize, Deserialize)]
pub struct Response {
    pub status: u16,
    pub headers: Vec<Header>,
    pub body: Body,
}

/// An HTTP header, in the form that the browser reads.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    pub name: String,
    pub value: String,
}

/// Bytes in base64, as the browser reads them.
#[derive(Debug, Serialize, Deserialize)]
pub struct Body(String);

impl Body {
    #[must_use]
    pub fn new(bytes: &[u8]) -> Self {
        Self(STANDARD.encode(bytes))
    }
}

/// The first message of the node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Open {
    pub(crate) url: String,
}

/// Every later message of the node. Without a response, the request fails.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Reply {
    pub(crate) id: String,
    pub(crate) response: Option<Response>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ToNode {
    Fetch { id: String, request: Request },
    Done(Result<Page, RenderError>),
}
