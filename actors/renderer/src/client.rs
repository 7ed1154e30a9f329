//! The side of the node. It keeps limits of its own, because a page may have taken over the service.

use std::path::PathBuf;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::channel::{Channel, PAGE_BYTES_MAX};
use crate::messages::{
    OPEN_REQUESTS_MAX, Open, Page, REQUESTS_MAX, RenderError, Reply, Request, Response, ToNode,
};

/// Longer than the start of a browser and the highest time limit of the service together.
const WAIT_MAX: Duration = Duration::from_secs(90);
const ID_BYTES_MAX: usize = 256;

/// The service that a node uses.
#[derive(Clone, Debug)]
pub struct Renderer {
    pub socket: PathBuf,
    /// Accepts a service that can read the files of this process. For development.
    pub allows_same_user: bool,
}

impl Renderer {
    /// Renders a page. `fetch` answers each request of the browser, beginning with the one for the page.
    pub async fn render<F: Future<Output = Option<Response>>>(
        &self,
        url: &str,
        fetch: impl FnMut(Request) -> F,
    ) -> Result<Page, RenderError> {
        let mut service = self.connect().await?;
        service.queue(&Open { url: url.to_owned() });
        timeout(WAIT_MAX, answer(service, fetch)).await.map_err(|_| RenderError::Unavailable)?
    }

    async fn connect(&self) -> Result<Channel, RenderError> {
        let stream =
            UnixStream::connect(&self.socket).await.map_err(|_| RenderError::Unavailable)?;
        let user = stream.peer_cred().map_err(|_| RenderError::Unavailable)?.uid();
        let is_privileged = user == 0 || user == rustix::process::geteuid().as_raw();
        if is_privileged && !self.allows_same_user {
            return Err(RenderError::Privileged);
        }
        Ok(Channel::new(stream, PAGE_BYTES_MAX))
    }
}

async fn answer<F: Future<Output = Option<Response>>>(
    mut service: Channel,
    mut fetch: impl FnMut(Request) -> F,
) -> Result<Page, RenderError> {
    let mut open = FuturesUnordered::new();
    let mut requests = 0;
    loop {
        let message = tokio::select! {
            message = service.receive::<ToNode>() => message,
            Some(reply) = open.next() => {
                service.queue(&reply);
                continue;
            }
        };
        match message.map_err(|_| RenderError::Unavailable)? {
            ToNode::Done(page) => return page,
            ToNode::Fetch { id, request } => {
                requests += 1;
                let is_excess = requests > REQUESTS_MAX || open.len() >= OPEN_REQUESTS_MAX;
                if is_excess || id.len() > ID_BYTES_MAX {
                    return Err(RenderError::Crashed);
                }
                open.push(fetch(request).map(|response| Reply { id, response }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_service_of_the_same_user_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("socket");
        let _listener = tokio::net::UnixListener::bind(&socket).unwrap();
        let renderer = Renderer { socket, allows_same_user: false };
        let page = renderer.render("https://site.example/", |_| async { None }).await;
        assert_eq!(page.unwrap_err(), RenderError::Privileged);
    }
}
