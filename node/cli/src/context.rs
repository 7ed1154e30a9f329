//! The global flags, and the clients that are made from them.

use std::path::PathBuf;

use client::{Client, Credential, Tls};

use crate::failure::{Exit, Failure};
use crate::input;
use crate::output::{Format, Output};

/// The node that commands talk to by default.
pub const NODE: &str = "http://127.0.0.1:7700";

/// The longest file with a key.
const KEY_BYTES_MAX: u64 = 64 << 10;

/// The longest file with certificates: the authorities of a system take a quarter of it.
const CERTIFICATES_BYTES_MAX: u64 = 1 << 20;

// A doc comment here would replace the description of the command.
#[derive(Debug, clap::Args)]
pub struct Global {
    /// How results are printed [default: a table on a terminal, else JSON]
    #[arg(short, long, global = true, env = "SKEP_OUTPUT", value_name = "FORMAT")]
    pub(crate) output: Option<Format>,
    /// A node to talk to, `http://127.0.0.1:7700` if none is named; several, separated by commas,
    /// are tried in turn
    #[arg(
        long,
        global = true,
        visible_alias = "url",
        env = "SKEP_NODE",
        value_name = "URL",
        value_delimiter = ','
    )]
    node: Vec<String>,
    /// A file that holds the key, `-` for stdin; without it the variable `SKEP_KEY` is used
    #[arg(long, global = true, env = "SKEP_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// A PEM file with the authorities that sign certificates of nodes [default: those of the system]
    #[arg(long, global = true, env = "SKEP_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A PEM file with a client certificate and its key, for nodes that need one
    #[arg(long, global = true, env = "SKEP_CLIENT_CERT", value_name = "FILE")]
    client_cert: Option<PathBuf>,
    /// The tenant that an operator's key acts for
    #[arg(long, global = true, env = "SKEP_TENANT", value_name = "ID")]
    pub(crate) tenant: Option<String>,
    /// Print results only
    #[arg(short, long, global = true, env = "SKEP_QUIET")]
    quiet: bool,
    /// Print more details on stderr
    #[arg(short, long, global = true, env = "SKEP_VERBOSE", overrides_with = "verbose")]
    verbose: bool,
}

/// The global flags and the output, for every command.
#[derive(Debug)]
pub struct Context {
    pub(crate) global: Global,
    pub output: Output,
}

impl Context {
    pub fn new(global: Global) -> Self {
        let output = Output::new(global.output, global.quiet, global.verbose);
        Self { global, output }
    }

    /// Whether the caller has named nodes to talk to.
    pub fn names_nodes(&self) -> bool {
        !self.global.node.is_empty()
    }

    pub fn nodes(&self) -> Vec<String> {
        if self.names_nodes() { self.global.node.clone() } else { vec![NODE.to_owned()] }
    }

    /// A client with the key of the caller.
    pub fn client(&self) -> Result<Client, Failure> {
        let key = self.key()?.ok_or_else(|| {
            Failure::new(Exit::Authentication, "no key is given")
                .with_hint("give a key with SKEP_KEY or --key-file")
        })?;
        let client = self.connect(self.nodes(), Credential::key(key))?;
        match &self.global.tenant {
            Some(tenant) => Ok(client.for_tenant(tenant)?),
            None => Ok(client),
        }
    }

    /// A client of one node with the key of the caller.
    pub fn client_of(&self, url: &str) -> Result<Client, Failure> {
        let key = self.key()?.map_or_else(Credential::none, Credential::key);
        self.connect(vec![url.to_owned()], key)
    }

    /// A client for the routes that take no key.
    pub fn anonymous(&self) -> Result<Client, Failure> {
        self.connect(self.nodes(), Credential::none())
    }

    pub fn connect(&self, nodes: Vec<String>, credential: Credential) -> Result<Client, Failure> {
        let read = |file: &Option<PathBuf>| {
            let Some(file) = file else { return Ok(None) };
            let failed = |error| format!("{}: {error}", file.display());
            let text = input::text(file, CERTIFICATES_BYTES_MAX, self.output).map_err(failed);
            text.map(Some).map_err(|message| Failure::new(Exit::Usage, message))
        };
        let mut tls = Tls::default();
        if let Some(pem) = read(&self.global.ca)? {
            tls = tls.with_authorities(pem);
        }
        if let Some(pem) = read(&self.global.client_cert)? {
            tls = tls.with_certificate(pem);
        }
        Ok(Client::with_tls(nodes, credential, &tls)?)
    }

    /// The key of the caller. It is never an argument, because every user of a machine can read the command line.
    pub fn key(&self) -> Result<Option<String>, Failure> {
        let text = match &self.global.key_file {
            Some(path) => Some(input::text(path, KEY_BYTES_MAX, self.output).map_err(|error| {
                let message = format!("key file {}: {error}", path.display());
                Failure::new(Exit::Authentication, message)
            })?),
            None => std::env::var("SKEP_KEY").ok(),
        };
        Ok(text.map(|text| text.trim().to_owned()).filter(|key| !key.is_empty()))
    }
}
