//! `skep audit`: list and export the audit of a tenant or of the cluster, and verify an export offline.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor};
use std::path::{Path, PathBuf};

use api::audit::{CHECKPOINT, Checkpoint, Record, START, Trust};
use formats::text::{self, TextError};
use protocol::audit::hash::{FLAGS, signed_from};
use protocol::audit::{Start, is_signed};
use protocol::{ClusterId, Digest, TenantId};

use crate::failure::Failure;
use crate::output::Output;
use crate::{Context, input};

mod certificate;
mod list;

/// The longest line of an export.
const LINE_BYTES_MAX: usize = 4 << 20;
/// The longest file with public keys.
const TRUST_BYTES_MAX: u64 = 1 << 20;
/// The longest export that is read as a whole.
const EXPORT_BYTES_MAX: u64 = 1 << 30;
/// The hash before the first record.
const NOTHING: Digest = Digest([0; 32]);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the records of the key's tenant, the newest first
    List(list::Args),
    /// Write the whole audit of the key's tenant to stdout as NDJSON
    Export {
        /// Export the cluster's own audit instead: changes by operators, and requests with unknown keys (operator)
        #[arg(long, env = "SKEP_OF_CLUSTER")]
        cluster: bool,
        /// With the changed rights and the read documents; verifiers of earlier releases refuse such an export
        #[arg(long, env = "SKEP_AUDIT_DETAILS", conflicts_with = "cluster")]
        details: bool,
    },
    /// Show or set the days for which the records of the key's tenant are kept
    Retention {
        /// Drop older records from now on
        #[arg(long, env = "SKEP_AUDIT_DAYS", conflicts_with = "off")]
        days: Option<u32>,
        /// Keep all records from now on
        #[arg(long, env = "SKEP_AUDIT_OFF")]
        off: bool,
    },
    /// Verify an export or the certificate of an erasure offline; exits with 1 and the reason if something is wrong
    Verify {
        /// A file from `skep audit export` or `GET /v1/audit/export`, or from `skep erasure get -o json`
        file: PathBuf,
        /// Public keys of the nodes, from `GET /admin/v1/trust`; without it only integrity is checked
        #[arg(long, env = "SKEP_TRUST", value_name = "FILE")]
        trust: Option<PathBuf>,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    match command {
        Command::List(args) => list::run(args, context).await,
        Command::Export { cluster, details } => {
            let text = match cluster {
                true => context.for_operator().client()?.export_cluster_audit().await?,
                false if details => context.client()?.export_audit_with_details().await?,
                false => context.client()?.export_audit().await?,
            };
            Ok(context.output.line(text.trim_end())?)
        }
        Command::Retention { days, off } => {
            let client = context.client()?;
            let retention = match days.is_some() || off {
                true => client.put_audit_retention(days).await?.body,
                false => client.audit_retention().await?.body,
            };
            if context.output.is_json() {
                return Ok(context.output.json(&retention)?);
            }
            Ok(context.output.line(&match retention.retention_days {
                Some(days) => format!("records are dropped after {days} days"),
                None => "all records are kept".to_owned(),
            })?)
        }
        Command::Verify { file, trust } => {
            let trust = trust.as_deref().map(|trust| read_trust(trust, context.output));
            let trust = trust.transpose()?;
            if let Some(erasure) = certificate::read(&file) {
                let verdict = certificate::verify(&erasure, trust.as_ref());
                let summary = verdict.map_err(|fault| Failure::failed(fault.to_string()))?;
                return Ok(context.output.line(&summary)?);
            }
            let verdict = verify(&file, trust.as_ref())?;
            let summary = verdict.map_err(|fault| Failure::failed(fault.to_string()))?;
            Ok(context.output.line(&summary)?)
        }
    }
}

/// What is wrong with an export.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fault {
    #[error("seq {0}: changed")]
    Changed(u64),
    #[error("seq {0}: missing")]
    Missing(u64),
    #[error("seq {0}: inserted")]
    Inserted(u64),
    #[error("seq {0}: truncated")]
    Truncated(u64),
    #[error("checkpoint: {0}")]
    Checkpoint(String),
}

fn read_trust(path: &Path, output: Output) -> Result<Trust, Failure> {
    let unusable = |cause: String| Failure::failed(format!("{}: {cause}", path.display()));
    let text = input::text(path, TRUST_BYTES_MAX, output);
    let text = text.map_err(|error| unusable(error.to_string()))?;
    serde_json::from_str(&text).map_err(|error| unusable(error.to_string()))
}

fn verify(path: &Path, trust: Option<&Trust>) -> Result<Result<String, Fault>, Failure> {
    let unreadable = |error: io::Error| Failure::failed(format!("{}: {error}", path.display()));
    let mut chain = Chain::default();
    for line in open(path).map_err(unreadable)?.lines() {
        if line.as_ref().is_ok_and(|line| line.trim().is_empty()) {
            continue;
        }
        // A line that is not text counts as a changed record.
        let line = line.unwrap_or_default();
        if let Err(fault) = chain.line(&line) {
            return Ok(Err(fault));
        }
    }
    Ok(chain.end(trust))
}

/// Opens an export to read it line by line, as it may be larger than the memory. A file that a Windows shell has
/// saved is in UTF-16 and is read as a whole.
fn open(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let mut reader = BufReader::new(File::open(path)?);
    let begin = reader.fill_buf()?;
    if begin.starts_with(b"{") && begin.get(1) != Some(&0) {
        return Ok(Box::new(reader));
    }
    match text::read(path, EXPORT_BYTES_MAX) {
        Ok(text) => Ok(Box::new(Cursor::new(text.content))),
        Err(TextError::Io(error)) => Err(error),
        Err(_) => Ok(Box::new(reader)),
    }
}

/// The end of the chain after the records that were read.
#[derive(Debug)]
struct Chain {
    seq: u64,
    head: Digest,
    /// Set if the export begins after records that retention has dropped.
    start: Option<Start>,
    checkpoint: Option<Checkpoint>,
    /// Whether a record has shown its details.
    has_details: bool,
    /// The first record that has left them out.
    omitting: Option<u64>,
}

impl Default for Chain {
    fn default() -> Self {
        Self {
            seq: 0,
            head: NOTHING,
            start: None,
            checkpoint: None,
            has_details: false,
            omitting: None,
        }
    }
}

impl Chain {
    fn line(&mut self, line: &str) -> Result<(), Fault> {
        let next = self.seq + 1;
        if self.checkpoint.is_some() {
            return Err(Fault::Inserted(next));
        }
        if let Some(start) = Some(line).filter(|_| self.seq == 0).and_then(start_of) {
            *self =
                Self { seq: start.seq, head: start.hash, start: Some(start), ..Self::default() };
            return Ok(());
        }
        let checkpoint = serde_json::from_str::<Checkpoint>(line).ok();
        if let Some(checkpoint) = checkpoint.filter(|checkpoint| checkpoint.kind == CHECKPOINT) {
            self.checkpoint = Some(checkpoint);
            return Ok(());
        }
        let record = Some(line).filter(|line| line.len() <= LINE_BYTES_MAX);
        let record = record.and_then(|line| serde_json::from_str::<Record>(line).ok());
        let record = record.ok_or(Fault::Changed(next))?;
        self.link(&record)
    }

    fn link(&mut self, record: &Record) -> Result<(), Fault> {
        let next = self.seq + 1;
        // The hash covers the flags as one joined text, so other flags could have the same hash.
        let known = FLAGS.iter().filter(|flag| record.flags.iter().any(|set| set == *flag));
        let is_covered =
            known.eq(&record.flags) && record.user_agent.is_none() && record.covers_details();
        let sound = is_covered && record.computed().to_string() == record.hash;
        if record.seq > next {
            return Err(if sound { Fault::Missing(next) } else { Fault::Changed(next) });
        }
        if record.seq < next {
            return Err(Fault::Inserted(next));
        }
        if !sound {
            return Err(Fault::Changed(next));
        }
        if record.prev != self.head.to_string() {
            // The record is intact in itself, but was not made for this place in the chain.
            return Err(Fault::Inserted(next));
        }
        self.has_details |= !record.details.is_empty();
        self.omitting = self.omitting.or_else(|| record.omits_details().then_some(next));
        if let Some(seq) = self.omitting.filter(|_| self.has_details) {
            return Err(Fault::Changed(seq));
        }
        self.seq = next;
        self.head = record.computed();
        Ok(())
    }

    fn end(self, trust: Option<&Trust>) -> Result<String, Fault> {
        let next = self.seq + 1;
        let Some(checkpoint) = self.checkpoint else { return Err(Fault::Truncated(next)) };
        if checkpoint.seq > self.seq {
            return Err(Fault::Truncated(next));
        }
        if checkpoint.seq < self.seq {
            return Err(Fault::Inserted(checkpoint.seq + 1));
        }
        if checkpoint.head != self.head.to_string() {
            return Err(Fault::Changed(self.seq));
        }
        let records = match self.start {
            Some(start) => format!("after {} dropped ones, {}", start.seq, self.seq - start.seq),
            None => self.seq.to_string(),
        };
        let details = if self.has_details { " with their details" } else { "" };
        let Some(trust) = trust else {
            return Ok(format!(
                "{records} records{details} are whole; integrity only: without --trust no signature was checked"
            ));
        };
        let signers = signers(&checkpoint, self.start, &self.head, trust)?;
        Ok(format!(
            "{records} records{details} are whole, signed by {signers} of {} nodes",
            trust.nodes.len()
        ))
    }
}

fn start_of(line: &str) -> Option<Start> {
    let api::audit::Start { kind, seq, head } = serde_json::from_str(line).ok()?;
    let is_valid = kind == START && (1..u64::MAX / 2).contains(&seq);
    Some(Start { seq, hash: Digest::parse(&head).ok()? }).filter(|_| is_valid)
}

/// The number of trusted nodes that have signed; too few are a fault.
fn signers(
    checkpoint: &Checkpoint,
    start: Option<Start>,
    head: &Digest,
    trust: &Trust,
) -> Result<usize, Fault> {
    let fault = |what: &str| Fault::Checkpoint(what.to_owned());
    if checkpoint.cluster_id != trust.cluster_id {
        return Err(fault("is of another cluster"));
    }
    let cluster = ClusterId::parse(&checkpoint.cluster_id).map_err(|_| fault("has no cluster"))?;
    let tenant = TenantId::parse(&checkpoint.tenant_id).map_err(|_| fault("has no tenant"))?;
    let bytes = signed_from(start, cluster, tenant, checkpoint.seq, head);
    let mut nodes = BTreeSet::new();
    for signature in &checkpoint.signatures {
        let same = |key: &&api::audit::TrustedKey| {
            key.node == signature.node && key.key_id == signature.key_id
        };
        let Some(key) = trust.nodes.iter().find(same) else { continue };
        let public = Digest::parse(&key.public_key).map_err(|_| fault("trust has a bad key"))?.0;
        let sig =
            signature_of(&signature.sig).ok_or_else(|| fault("has a signature that is none"))?;
        if !is_signed(&public, &bytes, &sig) {
            return Err(Fault::Checkpoint(format!("the signature of {} is false", key.node)));
        }
        nodes.insert(&key.node);
    }
    let wanted = match tenant {
        TenantId::CLUSTER => trust.cluster_quorum,
        _ => trust.quorum,
    };
    if nodes.len() < wanted {
        let got = nodes.len();
        return Err(Fault::Checkpoint(format!("{got} of {wanted} trusted nodes have signed")));
    }
    Ok(nodes.len())
}

pub(super) fn signature_of(hex: &str) -> Option<[u8; 64]> {
    let (first, second) = hex.split_at_checked(64)?;
    let mut sig = [0; 64];
    sig[..32].copy_from_slice(&Digest::parse(first).ok()?.0);
    sig[32..].copy_from_slice(&Digest::parse(second).ok()?.0);
    Some(sig)
}

#[cfg(test)]
mod tests;
