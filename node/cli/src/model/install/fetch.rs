//! Brings the files of a model into one folder. A download stays in the user's cache until its model is installed, so
//! that the next attempt resumes it.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use protocol::Digest;
use protocol::hash::Sha256;
use reqwest::header::{ETAG, IF_RANGE, RANGE};
use reqwest::{Response, StatusCode};

use super::catalogue::Published;
use crate::failure::{Exit, Failure};
use crate::output::Output;

const HUB: &str = "https://huggingface.co";
const READ_TIMEOUT: Duration = Duration::from_secs(60);
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Larger weights would not fit into a bundle even with 8 bits.
const FILE_BYTES_MAX: u64 = 1_200 << 20;
/// Requests for one file, if its download breaks off.
const ATTEMPTS_MAX: usize = 4;

/// The source of one model.
pub(super) struct Fetcher {
    /// The URL below which its files are; `None` if they are in the folder already.
    base: Option<String>,
    dir: PathBuf,
    output: Output,
}

/// The end of one request for a file.
enum Ended {
    Complete,
    Missing(StatusCode),
    BrokenOff(reqwest::Error),
}

pub(super) fn is_url(source: &str) -> bool {
    source.contains("://")
}

impl Fetcher {
    pub(super) fn new(
        wanted: &Published,
        source: Option<&str>,
        output: Output,
    ) -> Result<Self, Failure> {
        let base = match source {
            Some(url) if is_url(url) => url.trim_end_matches('/').to_owned(),
            Some(folder) => {
                let nested = Path::new(folder).join(&wanted.repository);
                let dir = if nested.is_dir() { nested } else { folder.into() };
                return Ok(Self { base: None, dir, output });
            }
            None => {
                let hub = variable("HF_ENDPOINT").unwrap_or_else(|| HUB.to_owned());
                let Published { repository, revision, .. } = wanted;
                format!("{}/{repository}/resolve/{revision}", hub.trim_end_matches('/'))
            }
        };
        let cache = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")? + "/.cache"));
        let cache = cache
            .ok_or_else(|| Failure::new(Exit::Usage, "downloads need HOME or XDG_CACHE_HOME"))?;
        let dir =
            Path::new(&cache).join("skep/models").join(Digest::of(base.as_bytes()).to_string());
        Ok(Self { base: Some(base), dir, output })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) async fn pinned(&self, file: &str, sha256: &str) -> Result<(), Failure> {
        self.required(file).await?;
        let path = self.dir.join(file);
        let unreadable = |why| Failure::new(Exit::Usage, format!("{}: {why}", path.display()));
        if digest(&path).map_err(unreadable)?.to_string() != sha256 {
            self.remove_downloads();
            return Err(Failure::failed(format!("{file} does not have the SHA-256 {sha256}")));
        }
        Ok(())
    }

    /// A file that a folder lacks is reported when it is read.
    pub(super) async fn required(&self, file: &str) -> Result<(), Failure> {
        match self.download(file).await? {
            Some(status) => Err(unavailable(&format!("{file}: {status}"))),
            None => Ok(()),
        }
    }

    /// Returns whether the model has the file.
    pub(super) async fn optional(&self, file: &str) -> Result<bool, Failure> {
        Ok(self.download(file).await?.is_none() && self.dir.join(file).exists())
    }

    pub(super) fn remove_downloads(&self) {
        if self.base.is_some() {
            // Files that stay only take room in the cache.
            let _ = fs::remove_dir_all(&self.dir);
        }
    }

    /// Returns the status with which the source says that it lacks the file.
    async fn download(&self, file: &str) -> Result<Option<StatusCode>, Failure> {
        let Some(base) = &self.base else { return Ok(None) };
        // An error means that a provider is installed already.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let http = reqwest::Client::builder().read_timeout(READ_TIMEOUT).timeout(DOWNLOAD_TIMEOUT);
        let http = http.build().map_err(failed)?;
        let mut attempts = 1;
        loop {
            match self.attempt(&http, base, file).await? {
                Ended::Complete => return Ok(None),
                Ended::Missing(status) => return Ok(Some(status)),
                Ended::BrokenOff(error) if attempts == ATTEMPTS_MAX => return Err(failed(error)),
                Ended::BrokenOff(_) => attempts += 1,
            }
        }
    }

    async fn attempt(
        &self,
        http: &reqwest::Client,
        base: &str,
        file: &str,
    ) -> Result<Ended, Failure> {
        let path = self.dir.join(file);
        let tag_path = self.dir.join(format!("{file}.etag"));
        let present = fs::metadata(&path).map_or(0, |file| file.len());
        let mut request = http.get(format!("{base}/{file}"));
        // The tag makes the source send the whole file if it has changed.
        let tag = fs::read(&tag_path).ok().filter(|tag| present > 0 && !tag.is_empty());
        if let Some(tag) = &tag {
            request = request.header(RANGE, format!("bytes={present}-")).header(IF_RANGE, &tag[..]);
        }
        let response = request.send().await.map_err(failed)?;
        let start = match response.status() {
            StatusCode::RANGE_NOT_SATISFIABLE if tag.is_some() => return Ok(Ended::Complete),
            StatusCode::PARTIAL_CONTENT if tag.is_some() => present,
            StatusCode::OK => 0,
            status @ StatusCode::NOT_FOUND => return Ok(Ended::Missing(status)),
            status => return Err(unavailable(&format!("{file}: {status}"))),
        };
        let unwritten = |error| self.unwritten(&error);
        fs::create_dir_all(path.parent().unwrap_or(&self.dir)).map_err(unwritten)?;
        let target = File::options().create(true).append(true).open(&path).map_err(unwritten)?;
        target.set_len(start).map_err(unwritten)?;
        if start == 0 {
            let tag = response.headers().get(ETAG).map_or(&[][..], |tag| tag.as_bytes());
            fs::write(tag_path, tag).map_err(unwritten)?;
        }
        self.output
            .note(&format!("{} {file}", if start == 0 { "downloading" } else { "resuming" }));
        self.receive(response, target, start).await
    }

    async fn receive(
        &self,
        mut response: Response,
        mut target: File,
        start: u64,
    ) -> Result<Ended, Failure> {
        let announced = start.saturating_add(response.content_length().unwrap_or(0));
        let bar = self.output.bar(announced >> 20, "MiB");
        let mut bytes = start;
        let ended = loop {
            if bytes.max(announced) > FILE_BYTES_MAX {
                self.remove_downloads();
                return Err(Failure::failed(format!(
                    "the file has more than {} MiB",
                    FILE_BYTES_MAX >> 20
                )));
            }
            match response.chunk().await {
                Ok(Some(chunk)) => {
                    target.write_all(&chunk).map_err(|error| self.unwritten(&error))?;
                    bytes += chunk.len() as u64;
                    bar.set_position(bytes >> 20);
                }
                Ok(None) => break Ended::Complete,
                Err(error) => break Ended::BrokenOff(error),
            }
        };
        bar.finish_and_clear();
        Ok(ended)
    }

    fn unwritten(&self, error: &std::io::Error) -> Failure {
        Failure::of_file(&self.dir, error)
            .with_hint("XDG_CACHE_HOME names the folder for downloads")
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn digest(path: &Path) -> std::io::Result<Digest> {
    let mut file = File::open(path)?;
    let mut hasher = Sha256::new();
    let mut buffer = vec![0; 1 << 20];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(hasher.finish()),
            bytes => hasher.update(&buffer[..bytes]),
        }
    }
}

fn failed(error: reqwest::Error) -> Failure {
    // The URL of a mirror may have a password.
    let error = error.without_url();
    let mut cause: &dyn std::error::Error = &error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    unavailable(&cause.to_string())
}

fn unavailable(why: &str) -> Failure {
    Failure::new(Exit::Unavailable, format!("download failed: {why}"))
        .with_hint("HF_ENDPOINT takes a mirror, and --source a folder")
}
