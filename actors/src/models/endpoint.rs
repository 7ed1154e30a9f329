//! Gets vectors from the operator's endpoint, which has the shape of `OpenAI`'s embeddings. It runs on the thread of an
//! inference slot.
//!
//! Invariant: a text is refused only while the endpoint takes other texts, so an outage leaves no passage without its
//! vector.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use fetch::outbound::{Outbound, Request, parse_url};
use inference::bundle::RemoteEncoder;
use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Handle;

use super::locked;

const PATH: &str = "/embeddings";
/// Texts in one request. Servers with a lower limit get one at a time.
const TEXTS_MAX: usize = 32;
/// A text that the endpoint refuses is halved down to this size, as an encoder here cuts off a long one.
const HALVED_BYTES_MIN: usize = 64;
/// After a failure, calls fail at once for this long, so that a server that hangs does not hold all slots.
const REST: Duration = Duration::from_secs(3);
const PROBE: &str = "The rent is due.";

/// The settings of the endpoint.
#[derive(Clone)]
pub struct Endpoint {
    url: String,
    key: Option<String>,
    outbound: Outbound,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Endpoint")
    }
}

impl Endpoint {
    /// `url` may lack its last part. `None` if it is not valid. The timeout of `outbound` is that of a request.
    #[must_use]
    pub fn new(url: &str, key: Option<&str>, outbound: Outbound) -> Option<Self> {
        let mut url = parse_url(url).ok()?;
        let base = url.path().trim_end_matches('/');
        url.set_path(&format!("{}{PATH}", base.strip_suffix(PATH).unwrap_or(base)));
        Some(Self { url: url.into(), key: key.map(|key| key.trim().to_owned()), outbound })
    }
}

/// An encoder at the endpoint.
#[derive(Debug)]
pub(super) struct Remote {
    endpoint: Endpoint,
    encoder: RemoteEncoder,
    runtime: Handle,
    failure: Mutex<Option<(Instant, String)>>,
}

#[derive(Deserialize)]
struct Embeddings {
    data: Vec<Embedding>,
}

#[derive(Deserialize)]
struct Embedding {
    index: Option<usize>,
    embedding: Vec<f32>,
}

impl Remote {
    pub(super) fn new(endpoint: Endpoint, encoder: RemoteEncoder) -> Self {
        Self { endpoint, encoder, runtime: Handle::current(), failure: Mutex::default() }
    }

    /// Fails unless the endpoint serves the encoder.
    pub(super) fn probe(&self) -> Result<(), String> {
        self.request(&[PROBE])?.map(drop)
    }

    /// The outer error is not caused by a text.
    pub(super) fn embed(&self, texts: &[&str]) -> Result<Vec<Result<Vec<f32>, String>>, String> {
        if let Some((_, why)) = locked(&self.failure).as_ref().filter(|(at, _)| at.elapsed() < REST)
        {
            return Err(why.clone());
        }
        let embed = |texts: &[&str]| match self.request(texts)? {
            Ok(vectors) => Ok(vectors.into_iter().map(Ok).collect()),
            Err(_) => texts.iter().map(|text| self.alone(text)).collect(),
        };
        let all: Result<Vec<Vec<_>>, String> = texts.chunks(TEXTS_MAX).map(embed).collect();
        *locked(&self.failure) = all.as_ref().err().map(|why| (Instant::now(), why.clone()));
        Ok(all?.concat())
    }

    fn alone(&self, mut text: &str) -> Result<Result<Vec<f32>, String>, String> {
        loop {
            let why = match self.request(&[text])? {
                Ok(vectors) => return Ok(Ok(vectors.concat())),
                Err(why) => why,
            };
            self.probe()?;
            if text.len() < HALVED_BYTES_MIN {
                return Ok(Err(why));
            }
            text = &text[..text.floor_char_boundary(text.len() / 2)];
        }
    }

    /// The inner error may be caused by the texts. Errors do not quote the server, which may quote a text.
    fn request(&self, texts: &[&str]) -> Result<Result<Vec<Vec<f32>>, String>, String> {
        let Endpoint { url, key, outbound } = &self.endpoint;
        let body = json!({"model": self.encoder.model, "input": texts, "encoding_format": "float"});
        let mut headers = vec![("content-type", "application/json".to_owned())];
        headers.extend(key.as_ref().map(|key| ("authorization", format!("Bearer {key}"))));
        let request =
            Request { url, headers, body: Some(body.to_string().into()), reads_body: true };
        let response = self.runtime.block_on(outbound.send_trusted(&request, outbound.timeout()));
        let response = response.map_err(
            |_| "the endpoint of the embeddings cannot be reached or did not answer in time",
        )?;
        let why =
            || format!("the endpoint of the embeddings answered with status {}", response.status);
        match response.status {
            200 => vectors(&response.body, texts.len(), self.encoder.dimensions).map(Ok),
            // `llama-server` answers a long text with 500.
            400 | 413 | 422 | 500 => Ok(Err(why())),
            _ => Err(why()),
        }
    }
}

/// The vectors of a response in the order of the texts, with the length 1.
fn vectors(body: &[u8], texts: usize, dimensions: usize) -> Result<Vec<Vec<f32>>, String> {
    let malformed =
        || "the endpoint of the embeddings did not return one vector for each text".to_owned();
    let Embeddings { mut data } = serde_json::from_slice(body).map_err(|_| malformed())?;
    data.sort_by_key(|it| it.index);
    if data.len() != texts
        || data.iter().enumerate().any(|(at, it)| it.index.is_some_and(|it| it != at))
    {
        return Err(malformed());
    }
    let unit = |Embedding { embedding, .. }| {
        if embedding.len() != dimensions {
            return Err(format!(
                "the endpoint returned {} dimensions, and the version has {dimensions}",
                embedding.len()
            ));
        }
        let length = embedding.iter().map(|value| value * value).sum::<f32>().sqrt();
        if length.is_normal() {
            Ok(embedding.iter().map(|value| value / length).collect())
        } else {
            Err(malformed())
        }
    };
    data.into_iter().map(unit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_are_put_in_order_and_checked() {
        let body =
            br#"{"data": [{"index": 1, "embedding": [0, 2]}, {"index": 0, "embedding": [3, 4]}]}"#;
        assert_eq!(vectors(body, 2, 2), Ok(vec![vec![0.6, 0.8], vec![0.0, 1.0]]));
        assert_eq!(
            vectors(body, 2, 3),
            Err("the endpoint returned 2 dimensions, and the version has 3".to_owned())
        );
        assert!(vectors(body, 3, 2).is_err());
        assert!(vectors(br#"{"data": [{"index": 0, "embedding": [0, 0]}]}"#, 1, 2).is_err());
        assert!(vectors(br#"{"data": [{"index": 1, "embedding": [0, 1]}]}"#, 1, 2).is_err());
    }
}
