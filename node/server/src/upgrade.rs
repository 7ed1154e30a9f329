//! Hands a connection to a route after its response with the status 101.

use std::sync::{Arc, Mutex, PoisonError};

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// The bytes of a client's connection, inside its TLS. A write that makes no progress for too long fails.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

type Serve = Box<dyn FnOnce(Box<dyn Connection>) -> BoxFuture<'static, ()> + Send>;

/// An extension of a response with the status 101. It serves the connection, which keeps its place among the open ones.
#[derive(Clone)]
pub struct Upgrade(Arc<Mutex<Option<Serve>>>);

impl std::fmt::Debug for Upgrade {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Upgrade")
    }
}

impl Upgrade {
    pub fn new(
        serve: impl FnOnce(Box<dyn Connection>) -> BoxFuture<'static, ()> + Send + 'static,
    ) -> Self {
        Self(Arc::new(Mutex::new(Some(Box::new(serve)))))
    }

    /// Serves a connection, unless a clone has done so.
    pub async fn serve(&self, connection: Box<dyn Connection>) {
        let serve = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(serve) = serve {
            serve(connection).await;
        }
    }
}
