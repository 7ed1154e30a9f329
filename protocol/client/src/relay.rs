//! Passes requests of other programs to a node, with a credential. Invariants: a redirect is not followed, and a
//! request goes to a second node only if the first one has received nothing.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use reqwest::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Body, Method, Response, Url};

use crate::connection::{builder, parse_bases, transport};
use crate::{ClientError, Credential, Tls};

/// Longest wait for the head of a response, and for each part of its body.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// The connections of a proxy to one cluster.
#[derive(Debug)]
pub struct Relay {
    http: reqwest::Client,
    nodes: Vec<Url>,
    /// Index in `nodes` of the node that answered last.
    preferred: AtomicUsize,
    authorization: Option<HeaderValue>,
}

/// A request without its node and its body.
#[derive(Debug)]
pub struct Head {
    pub method: Method,
    /// The path below the base URL of a node, with its escapes.
    pub path: String,
    pub query: Option<String>,
    pub headers: HeaderMap,
}

impl Relay {
    pub fn new(nodes: &[String], credential: Credential, tls: &Tls) -> Result<Self, ClientError> {
        let nodes = parse_bases(nodes)?;
        let http = builder(&nodes, tls)?.redirect(Policy::none()).read_timeout(SILENCE_MAX);
        let http = http.build().map_err(|error| ClientError::Setup(error.to_string()))?;
        let authorization = credential.header()?;
        Ok(Self { http, nodes, preferred: AtomicUsize::new(0), authorization })
    }

    /// Returns the response of the first node that accepts a connection, whatever its status. `body` is called for
    /// each node, and at most one of its results is read.
    pub async fn send(
        &self,
        mut head: Head,
        body: impl Fn() -> Body,
    ) -> Result<Response, ClientError> {
        head.headers.extend(self.authorization.clone().map(|value| (AUTHORIZATION, value)));
        let first = self.preferred.load(Ordering::Relaxed);
        let mut node = first;
        loop {
            let base = &self.nodes[node];
            let mut url = base.clone();
            url.set_path(&format!("{}{}", base.path().trim_end_matches('/'), head.path));
            url.set_query(head.query.as_deref());
            let request = self.http.request(head.method.clone(), url).headers(head.headers.clone());
            let next = (node + 1) % self.nodes.len();
            match request.body(body()).send().await {
                Ok(response) => {
                    self.preferred.store(node, Ordering::Relaxed);
                    return Ok(response);
                }
                Err(error) if error.is_connect() && next != first => node = next,
                Err(error) => {
                    // A node that is frozen still accepts connections.
                    self.preferred.store(next, Ordering::Relaxed);
                    return Err(transport(base, error));
                }
            }
        }
    }
}
