//! The global flags, and the clients that are made from them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use client::relay::Relay;
use client::{Client, Credential, Tls};

use crate::failure::{Exit, Failure, hints};
use crate::input;
use crate::output::{Format, Output};

mod key_file;

use key_file::DevFile;

/// The node that commands talk to by default.
pub const NODE: &str = "http://127.0.0.1:7700";

/// The heading of the global flags in the help of a command.
const HEADING: &str = "Global options";

/// The longest file with certificates: the authorities of a system take a quarter of it.
const CERTIFICATES_BYTES_MAX: u64 = 1 << 20;

/// The beginnings of a token that an API key has issued for a user, and of the token of a session.
const USER_TOKEN_PREFIXES: [&str; 2] = ["sk_user_", "eyJ"];

// A doc comment here would replace the description of the command.
#[derive(Debug, Clone, clap::Args)]
pub struct Global {
    /// How results are printed [default: a table on a terminal, else JSON]
    #[arg(
        short,
        long,
        global = true,
        help_heading = HEADING,
        env = "SKEP_OUTPUT",
        value_name = "FORMAT"
    )]
    pub output: Option<Format>,
    /// A node to talk to, `http://127.0.0.1:7700` if none is named; several, separated by commas,
    /// are tried in turn
    #[arg(
        long,
        global = true,
        help_heading = HEADING,
        visible_alias = "url",
        env = "SKEP_NODE",
        value_name = "URL",
        value_delimiter = ','
    )]
    node: Vec<String>,
    /// A file that holds the key, `-` for stdin, or the dev.json of `skep dev`; without it the variable `SKEP_KEY` is used
    #[arg(long, global = true, help_heading = HEADING, env = "SKEP_KEY_FILE", value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// A PEM file with the authorities that sign certificates of nodes [default: those of the system]
    #[arg(long, global = true, help_heading = HEADING, env = "SKEP_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A PEM file with a client certificate and its key, for nodes that need one
    #[arg(
        long,
        global = true,
        help_heading = HEADING,
        env = "SKEP_CLIENT_CERT",
        value_name = "FILE"
    )]
    client_cert: Option<PathBuf>,
    /// The tenant that an operator's key acts for
    #[arg(long, global = true, help_heading = HEADING, env = "SKEP_TENANT", value_name = "ID")]
    pub tenant: Option<String>,
    /// Print results only
    #[arg(short, long, global = true, help_heading = HEADING, env = "SKEP_QUIET")]
    quiet: bool,
    /// Print more details on stderr
    #[arg(
        short,
        long,
        global = true,
        help_heading = HEADING,
        env = "SKEP_VERBOSE",
        overrides_with = "verbose"
    )]
    verbose: bool,
}

/// The global flags and the output, for every command.
#[derive(Debug, Clone)]
pub struct Context {
    pub global: Global,
    pub output: Output,
    /// The file of `skep dev`, if `--key-file` names it.
    dev: Option<DevFile>,
    /// Which key of that file the command uses.
    caller: Caller,
    /// Whether the key was a user's token. It is noted, because a key on stdin cannot be read again.
    is_user: Arc<AtomicBool>,
}

#[derive(Debug, Clone, Copy)]
enum Caller {
    Tenant,
    Operator,
}

impl Context {
    pub fn new(mut global: Global) -> Self {
        let output = Output::new(global.output, global.quiet, global.verbose);
        let dev = global.key_file.as_deref().and_then(DevFile::read);
        if let Some(dev) = &dev {
            if global.node.is_empty() {
                global.node = dev.nodes.iter().map(|node| node.http.clone()).collect();
            }
            global.ca = global.ca.or_else(|| dev.ca.clone());
        }
        let caller = if global.tenant.is_some() { Caller::Operator } else { Caller::Tenant };
        Self { global, output, dev, caller, is_user: Arc::default() }
    }

    /// The context of a command that needs an operator key.
    pub fn for_operator(&self) -> Self {
        Self { caller: Caller::Operator, ..self.clone() }
    }

    /// The context of an operator who names this tenant.
    pub fn for_tenant(&self, tenant: &str) -> Self {
        let mut context = self.for_operator();
        context.global.tenant = Some(tenant.to_owned());
        context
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
        let client = self.connect(self.nodes(), self.credential()?)?;
        match &self.global.tenant {
            Some(tenant) => Ok(client.for_tenant(tenant)?),
            None => Ok(client),
        }
    }

    /// The tenant that `--tenant` names.
    pub fn tenant(&self) -> Option<&str> {
        self.global.tenant.as_deref()
    }

    /// A relay with the key of the caller.
    pub fn relay(&self) -> Result<Relay, Failure> {
        Ok(Relay::new(&self.nodes(), self.credential()?, &self.tls()?)?)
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
        Ok(Client::with_tls(nodes, credential, &self.tls()?)?)
    }

    fn credential(&self) -> Result<Credential, Failure> {
        self.key()?.map(Credential::key).ok_or_else(|| {
            Failure::new(Exit::Authentication, "no key is given").with_hint(hints::without_key())
        })
    }

    fn tls(&self) -> Result<Tls, Failure> {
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
        Ok(tls)
    }

    /// The key of the caller. It is never an argument, because every user of a machine can read the command line.
    pub fn key(&self) -> Result<Option<String>, Failure> {
        let key = match (&self.dev, self.caller, &self.global.key_file) {
            (Some(dev), Caller::Operator, _) => dev.admin_key.clone(),
            (Some(dev), Caller::Tenant, _) => dev.tenant.api_key.clone(),
            (None, _, Some(path)) => self.key_of_file(path)?,
            (None, _, None) => std::env::var("SKEP_KEY").unwrap_or_default().trim().to_owned(),
        };
        let is_user = USER_TOKEN_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        self.is_user.store(is_user, Ordering::Relaxed);
        Ok(Some(key).filter(|key| !key.is_empty()))
    }

    /// Fits the hint of a failure to the kind of the caller.
    pub fn fitted(&self, mut failure: Failure) -> Failure {
        if self.is_user.load(Ordering::Relaxed) {
            failure.hint = failure.hint.map(hints::for_user);
        }
        failure
    }

    fn key_of_file(&self, path: &Path) -> Result<String, Failure> {
        let name = path.display();
        let text = input::text(path, key_file::BYTES_MAX, self.output).map_err(|error| {
            Failure::new(Exit::Authentication, format!("key file {name}: {error}"))
        })?;
        key_file::key_in(&text).ok_or_else(|| {
            Failure::new(Exit::Usage, format!("key file {name}: its text is not a key"))
                .with_hint("--key-file takes a file with only a key, or the dev.json of `skep dev`")
        })
    }
}
