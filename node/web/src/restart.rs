//! The signal by which a node restarts itself.

use std::sync::Arc;

use raft::boxed;
use tokio::sync::watch;

/// Requests a restart of this process. Clones share the request.
#[derive(Clone, Debug)]
pub struct RestartSignal {
    restart: Arc<watch::Sender<bool>>,
}

impl Default for RestartSignal {
    fn default() -> Self {
        Self { restart: Arc::new(watch::Sender::new(false)) }
    }
}

impl RestartSignal {
    /// Requests a graceful stop, after which the same command runs again in the same process.
    pub fn restart(&self) {
        self.restart.send_replace(true);
    }

    /// Returns when a restart is requested.
    #[boxed]
    pub async fn requested(&self) {
        let mut restart = self.restart.subscribe();
        // The sender lives as long as this handle.
        let _ = restart.wait_for(|asked| *asked).await;
    }
}
