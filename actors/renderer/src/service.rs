//! The service. Invariant: every page has a new browser and profile, so no cookie or cache passes between tenants.

use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use std::{fs, io};

use tempfile::TempDir;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::browser::{Browser, Settings, new_profile};
use crate::channel::Channel;
use crate::messages::{Open, Page, RenderError, ToNode};
use crate::tab::Tab;

/// Browsers at a time. Further connections wait.
pub const BROWSERS_MAX: usize = 4;
/// Largest message of a node: a response in base64.
const REPLY_BYTES_MAX: usize = 48 << 20;
const NODE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for killed processes to finish their last write to the profile.
const EXIT_WAIT: Duration = Duration::from_millis(100);

/// Why the service does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("the browser does not start")]
    Browser,
    #[error("cannot make the socket or a temporary folder: {0}")]
    Io(#[from] io::Error),
}

/// A service that listens.
#[derive(Debug)]
pub struct Service {
    listener: UnixListener,
    settings: Settings,
}

impl Service {
    /// Listens after a trial browser has started with all its restrictions. Only that browser writes to stderr,
    /// because later ones would name the pages of tenants.
    pub async fn start(socket: &Path, settings: Settings) -> Result<Self, StartError> {
        let profile = new_profile()?;
        let (browser, pipe) = Browser::start(&settings, profile.path(), Stdio::inherit())?;
        let trial = Tab::open(pipe).await;
        drop(browser);
        delete(profile).await;
        trial.map_err(|_| StartError::Browser)?;
        let is_socket = fs::symlink_metadata(socket).is_ok_and(|file| file.file_type().is_socket());
        if is_socket && UnixStream::connect(socket).await.is_err() {
            fs::remove_file(socket)?;
        }
        let listener = UnixListener::bind(socket)?;
        fs::set_permissions(socket, fs::Permissions::from_mode(0o660))?;
        Ok(Self { listener, settings })
    }

    /// Serves until the socket fails. Dropping it ends all browsers.
    pub async fn run(self) -> io::Result<()> {
        let mut pages = JoinSet::new();
        loop {
            if pages.len() >= BROWSERS_MAX {
                // A failed connection is reported by its node.
                pages.join_next().await;
            }
            let (stream, _) = self.listener.accept().await?;
            pages.spawn(serve(Channel::new(stream, REPLY_BYTES_MAX), self.settings.clone()));
        }
    }
}

async fn serve(mut node: Channel, settings: Settings) -> io::Result<()> {
    let Open { url } = timeout(NODE_TIMEOUT, node.receive()).await??;
    let profile = new_profile()?;
    let page = render(&mut node, &url, &settings, profile.path()).await;
    node.queue(&ToNode::Done(page));
    let sent = timeout(NODE_TIMEOUT, node.close()).await;
    delete(profile).await;
    sent?
}

async fn render(
    node: &mut Channel,
    url: &str,
    settings: &Settings,
    profile: &Path,
) -> Result<Page, RenderError> {
    let started = Browser::start(settings, profile, Stdio::null());
    let (browser, pipe) = started.map_err(|_| RenderError::Unavailable)?;
    let tab = Tab::open(pipe).await?;
    tokio::select! {
        page = tab.load(node, url, settings.time_limit * 3 / 4) => page,
        () = sleep(settings.time_limit) => Err(RenderError::Timeout),
        () = browser.exceeds_memory(settings.memory_mib) => Err(RenderError::Memory),
    }
}

async fn delete(profile: TempDir) {
    sleep(EXIT_WAIT).await;
    tokio::task::spawn_blocking(move || drop(profile));
}
