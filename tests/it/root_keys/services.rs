//! Real key services on loopback: Vault's development server, and moto as AWS KMS.

use std::ffi::OsString;
use std::fs::File;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::free_ports;
use tests::raw::Request;
use tokio::process::{Child, Command};

use super::{Variables, WITHIN, variables};
use crate::stage::{eventually, skipped, text};

const ROOT_TOKEN: &str = "root";
/// The rights that the manual asks for.
const VAULT_POLICY: &str = r#"
path "transit/encrypt/skep" { capabilities = ["update"] }
path "transit/decrypt/skep" { capabilities = ["update"] }
path "secret/data/skep" { capabilities = ["read"] }
path "kv/skep" { capabilities = ["read"] }
"#;
const KMS_POLICY: &str = r#"{"Version":"2012-10-17","Statement":[
{"Effect":"Allow","Action":["kms:Encrypt","kms:Decrypt"],"Resource":"*"}]}"#;
/// moto checks signatures and rights after this many requests: those of [`Kms::start`].
const KMS_SETUP_REQUESTS: &str = "5";

/// A server process, which ends with this.
struct Server {
    process: Child,
    url: String,
    home: TempDir,
}

/// Vault with the transit key `skep`.
pub(super) struct Vault {
    server: Server,
    /// Has only the rights of the policy.
    token: String,
}

/// KMS with two keys, and a user that may only encrypt and decrypt.
pub(super) struct Kms {
    server: Server,
    /// Values of `encryption.root_key`.
    pub(super) root_keys: Vec<String>,
    key_id: String,
    secret: String,
}

impl Server {
    /// Starts a program, and waits until it has printed the words.
    async fn start(command: &mut Command, port: u16, ready: &str) -> Result<Self> {
        let home = tempfile::tempdir()?;
        let log = File::create(home.path().join("log"))?;
        command.env("HOME", home.path()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let process = command.kill_on_drop(true).spawn()?;
        let server = Self { process, url: format!("http://127.0.0.1:{port}"), home };
        eventually("the start of the key service", WITHIN, async || {
            let output = server.output()?;
            ensure!(output.contains(ready), "{output}");
            Ok(())
        })
        .await?;
        Ok(server)
    }

    fn output(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.home.path().join("log"))?)
    }
}

impl Vault {
    /// `None` if Vault is not installed.
    pub(super) async fn start() -> Result<Option<Self>> {
        let Some(program) = program("SKEP_VAULT_BIN", "a real Vault") else { return Ok(None) };
        let port = free_ports(1)?[0].http;
        let mut command = Command::new(program);
        command.env_clear().args(["server", "-dev", "-dev-no-store-token"]);
        command.arg(format!("-dev-root-token-id={ROOT_TOKEN}"));
        command.arg(format!("-dev-listen-address=127.0.0.1:{port}"));
        let server = Server::start(&mut command, port, "Root Token:").await?;
        let mut vault = Self { server, token: String::new() };
        vault.post("sys/mounts/transit", json!({"type": "transit"})).await?;
        vault.post("transit/keys/skep", json!({})).await?;
        vault.post("sys/policies/acl/skep", json!({"policy": VAULT_POLICY})).await?;
        let created = vault.post("auth/token/create", json!({"policies": ["skep"]})).await?;
        vault.token = text(&created["auth"], "client_token")?;
        Ok(Some(vault))
    }

    /// The value of a setting that names a path of this Vault.
    pub(super) fn setting(&self, path: &str) -> String {
        format!("vault:{}/{path}", self.server.url)
    }

    pub(super) fn variables(&self) -> Variables {
        variables(&[("VAULT_TOKEN", &self.token), ("VAULT_NAMESPACE", "")])
    }

    pub(super) async fn post(&self, path: &str, body: Value) -> Result<Value> {
        let request = Request::post(&format!("/v1/{path}")).header("X-Vault-Token", ROOT_TOKEN);
        let response = request.json(body.to_string()).send(&self.server.url).await?;
        ensure!(response.status < 300, "{path}: {}", response.text());
        Ok(response.json().unwrap_or_default())
    }

    pub(super) async fn revoke_token(&self) -> Result<()> {
        self.post("auth/token/revoke", json!({"token": self.token})).await.map(drop)
    }

    pub(super) async fn seal(&self) -> Result<()> {
        self.post("sys/seal", json!({})).await.map(drop)
    }

    pub(super) async fn unseal(&self) -> Result<()> {
        let output = self.server.output()?;
        let key = output.lines().find_map(|line| line.strip_prefix("Unseal Key: "));
        self.post("sys/unseal", json!({"key": key.context("no unseal key")?})).await.map(drop)
    }
}

impl Kms {
    /// `None` if moto is not installed.
    pub(super) async fn start() -> Result<Option<Self>> {
        let Some(python) = program("SKEP_MOTO_PYTHON", "moto's KMS") else { return Ok(None) };
        let port = free_ports(1)?[0].http;
        let mut command = Command::new(python);
        command.env_clear().args(["-m", "moto.server", "-H", "127.0.0.1", "-p", &port.to_string()]);
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        command.env("INITIAL_NO_AUTH_ACTION_COUNT", KMS_SETUP_REQUESTS);
        let server = Server::start(&mut command, port, "Running on").await?;
        let root_keys = vec![create_key(&server).await?, create_key(&server).await?];
        iam(&server, "CreateUser").await?;
        iam(&server, &format!("PutUserPolicy&PolicyName=skep&PolicyDocument={KMS_POLICY}")).await?;
        let created = iam(&server, "CreateAccessKey").await?;
        let key_id = element(&created, "AccessKeyId")?;
        let secret = element(&created, "SecretAccessKey")?;
        Ok(Some(Self { server, root_keys, key_id, secret }))
    }

    /// The credentials are settings, and the secret is a reference to a variable.
    pub(super) fn variables(&self) -> Variables {
        variables(&[
            ("AWS_ENDPOINT_URL_KMS", &self.server.url),
            ("SKEP_S3_ACCESS_KEY_ID", &self.key_id),
            ("SKEP_S3_SECRET_ACCESS_KEY", "env:KMS_SECRET"),
            ("KMS_SECRET", &self.secret),
        ])
    }

    pub(super) async fn kill(&mut self) -> Result<()> {
        Ok(self.server.process.kill().await?)
    }
}

fn program(variable: &str, what: &str) -> Option<OsString> {
    let program = std::env::var_os(variable);
    if program.is_none() {
        skipped(&format!("root keys in {what}"), &format!("{variable} is not set"));
    }
    program
}

/// moto takes the service and the region of a request from its signature.
fn to_service(name: &str) -> Request {
    let scope = format!("setup/20260101/eu-west-1/{name}/aws4_request");
    let signature = format!("AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0");
    Request::post("/").header("Authorization", signature)
}

async fn create_key(server: &Server) -> Result<String> {
    let request = to_service("kms").header("X-Amz-Target", "TrentService.CreateKey");
    let request = request.header("Content-Type", "application/x-amz-json-1.1").body("{}");
    let created = request.send(&server.url).await?.ok(200)?;
    Ok(format!("aws-kms:{}", text(&created["KeyMetadata"], "Arn")?))
}

async fn iam(server: &Server, action: &str) -> Result<String> {
    let request = to_service("iam").header("Content-Type", "application/x-www-form-urlencoded");
    let form = format!("Action={action}&UserName=skep&Version=2010-05-08");
    let response = request.body(form).send(&server.url).await?;
    ensure!(response.status == 200, "{action}: {}", response.text());
    Ok(response.text())
}

fn element(xml: &str, name: &str) -> Result<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>")).with_context(|| format!("no {name}"))?;
    Ok(rest.split('<').next().unwrap_or_default().to_owned())
}
