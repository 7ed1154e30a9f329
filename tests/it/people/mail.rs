//! Other programs as the judges: a real SMTP server receives the mails, and a JWT library verifies a token. They share
//! one test, because their installation takes longer than all the steps.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tests::raw::Request;
use tests::{Cluster, Options};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use super::{PASSWORD, Person, Tokens, new_address, post, sessions, sign_in};
use crate::python_client::{install, succeeded};
use crate::stage::{account, call, on_nodes, same, skipped, text};

const PACKAGES: &str = "aiosmtpd==1.4.6 pyjwt[crypto]==2.15.1";
const LINK: &str = "https://skep.example/console/#/password?token=";
const RESETS: &str = "/v1/password-resets";
const NEW_PASSWORD: &str = "a newer password";

#[tier::programs]
async fn an_smtp_server_gets_the_mails_and_a_jwt_library_accepts_a_token() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let python = match install(directory.path(), PACKAGES).await {
        Ok(python) => python,
        Err(reason) => {
            skipped("mail and JWT", &format!("{reason:#}"));
            return Ok(());
        }
    };
    let mut inbox = Inbox::start(&python)?;
    let options = Options::default()
        .set(&format!("mail.url=smtp://127.0.0.1:{}", inbox.line().await?))
        .set("mail.from=skep@skep.example")
        .set("http.public_url=https://skep.example/")
        .set("auth.rotate_token_key=true")
        .set("auth.signup=true");
    on_nodes(1, options, async |cluster| {
        verifies_a_token(cluster, &python).await.context("JWT")?;
        invites(cluster, &mut inbox).await.context("invitation")?;
        shares(cluster, &mut inbox).await.context("shared document")?;
        resets(cluster, &mut inbox).await.context("reset")?;
        changes_an_address(cluster, &mut inbox).await.context("new address")?;
        limits_resets(cluster, &mut inbox).await.context("limit of resets")?;
        signs_up(cluster, &mut inbox).await.context("sign-up")
    })
    .await;
    Ok(())
}

/// The SMTP server and its output.
struct Inbox {
    _server: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Inbox {
    fn start(python: &Path) -> Result<Self> {
        let mut command = Command::new(python);
        command.args(["-c", include_str!("../../fixtures/smtp_server.py")]);
        let mut server = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let lines = BufReader::new(server.stdout.take().context("no output")?).lines();
        Ok(Self { _server: server, lines })
    }

    async fn line(&mut self) -> Result<String> {
        let line = tokio::time::timeout(Duration::from_secs(30), self.lines.next_line()).await;
        line.context("no mail arrives")??.context("the server has ended")
    }

    /// The text of the next mail, which must be plain text for this address only.
    async fn next(&mut self, to: &str) -> Result<String> {
        let mail: Value = serde_json::from_str(&self.line().await?)?;
        same("recipients", &mail["to"], &json!([to]))?;
        same("type", &mail["type"], &json!("text/plain"))?;
        let headers =
            "content-transfer-encoding content-type date from message-id mime-version subject to";
        same("headers", &mail["headers"], &json!(Vec::from_iter(headers.split(' '))))?;
        text(&mail, "text")
    }
}

fn links(mail: &str) -> Vec<&str> {
    mail.lines().filter_map(|line| line.strip_prefix(LINK)).collect()
}

async fn confirm(cluster: &Cluster, token: &str) -> Result<u16> {
    let body = json!({"token": token, "password": NEW_PASSWORD});
    Ok(post(cluster, 0, "/v1/password-resets/confirm", body).await?.status)
}

async fn verifies_a_token(cluster: &Cluster, python: &Path) -> Result<()> {
    let author = Person::new(cluster, "editor").await?;
    let tokens = author.sign_in(cluster).await?;
    let mut command = Command::new(python);
    command.args(["-c", include_str!("../../fixtures/verify_token.py")]);
    command.arg(format!("{}/.well-known/jwks.json", cluster.url(0)));
    command.env("TOKEN", &tokens.access).env("no_proxy", "127.0.0.1");
    let claims: Value = serde_json::from_str(&succeeded("PyJWT", command.output().await?)?)?;
    let claims = json!([claims["sub"], claims["tenant"], claims["role"], claims["sid"]]);
    same("claims", claims, json!([author.name, author.home.id, "editor", tokens.id]))
}

async fn invites(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    const NAME: &str = "<b>Müller</b> & Co =0D=0ABcc: hidden@example.com";
    let home = account(cluster, NAME, json!({})).await?;
    let email = new_address();
    let user = json!({"email": email, "role": "viewer"});
    let made = call(cluster, 0, &home.key, "POST", "/v1/users", Some(&user)).await?.ok(201)?;
    same("sign-in", &made["sign_in"], &json!("invited"))?;
    let mail = inbox.next(&email).await?;
    ensure!(mail.contains(NAME), "the name has changed: {mail}");
    let token = links(&mail).pop().context("no link")?;
    same("first use", confirm(cluster, token).await?, 200)?;
    same("second use", confirm(cluster, token).await?, 401)?;
    sign_in(cluster, 0, &email, NEW_PASSWORD).await?.ok(201).map(drop)
}

/// A surplus mail would fail the next step, which reads the same inbox.
async fn shares(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    const TITLE: &str = "<b>Lease</b> =0D=0ABcc: hidden@example.com";
    let guest = Person::new(cluster, "viewer").await?;
    let draft = json!({"text": "A draft.", "title": TITLE});
    let id = text(&guest.admin(cluster, "POST /v1/documents", draft).await?.ok(201)?, "id")?;
    let steps = [
        ("new", Some("commenter"), 1),
        ("new", Some("commenter"), 1),
        ("unchanged", Some("commenter"), 0),
        ("raised", Some("editor"), 0),
        ("removed", None, 0),
        ("returned", Some("editor"), 0),
    ];
    for (key, role, notified) in steps {
        let grants = Vec::from_iter(role.map(|role| json!({"user": guest.email, "role": role})));
        let body = json!({"restricted": true, "grants": grants, "notify": true});
        let request = Request::new("PUT", &format!("/v1/documents/{id}/access"));
        let request = request.bearer(&guest.home.key).header("Idempotency-Key", key);
        let access = request.json(body.to_string()).send(&cluster.url(0)).await?.ok(200)?;
        same(key, &access["notified"], &json!(notified))?;
    }
    let mail = inbox.next(&guest.email).await?;
    let link = format!("https://skep.example/console/#/documents/{id}");
    ensure!(mail.contains(TITLE) && mail.contains(&link), "{mail}");
    Ok(())
}

async fn changes_an_address(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    let author = Person::new(cluster, "viewer").await?;
    let access = author.sign_in(cluster).await?.access;
    let mut tokens = Vec::new();
    let addresses = [new_address(), new_address()];
    for email in &addresses {
        super::send(
            cluster,
            &access,
            "PUT /v1/me/email",
            json!({"email": email, "current_password": PASSWORD}),
        )
        .await?
        .ok(200)?;
        tokens.push(
            inbox
                .next(email)
                .await?
                .lines()
                .find_map(|line| line.split_once("#/email?token="))
                .context("no link")?
                .1
                .to_owned(),
        );
    }
    let verify = async |token: &str| {
        post(cluster, 0, "/v1/email-verifications", json!({"token": token})).await
    };
    same("the link of the earlier address", verify(&tokens[0]).await?.status, 401)?;
    same("as a link for a password", confirm(cluster, &tokens[1]).await?, 401)?;
    same("before the link", sign_in(cluster, 0, &addresses[1], PASSWORD).await?.status, 401)?;
    same("verified", &verify(&tokens[1]).await?.ok(200)?["email_verified"], &json!(true))?;
    same("second use", verify(&tokens[1]).await?.status, 401)?;
    same("the former address", sign_in(cluster, 0, &author.email, PASSWORD).await?.status, 401)?;
    sign_in(cluster, 0, &addresses[1], PASSWORD).await?.ok(201).map(drop)
}

async fn resets(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    let author = Person::new(cluster, "viewer").await?;
    let tokens = author.sign_in(cluster).await?;
    author.join_another(cluster, "another password").await?;
    for email in [&new_address(), &author.email, &author.email] {
        post(cluster, 0, RESETS, json!({"email": email})).await?.ok(202)?;
    }
    let older = inbox.next(&author.email).await?;
    let newer = inbox.next(&author.email).await?;
    same("links", links(&newer).len(), 2)?;
    same("the newer link", confirm(cluster, links(&newer)[0]).await?, 200)?;
    same("the older link", confirm(cluster, links(&older)[0]).await?, 401)?;
    same("the session", tokens.statuses(cluster, "/v1/me").await?, vec![401])?;
    same("its record", sessions(cluster, &author.home.key).await?, vec![])?;
    same("the link of the other tenant", confirm(cluster, links(&older)[1]).await?, 200)
}

async fn limits_resets(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    let author = Person::new(cluster, "viewer").await?;
    let last = Person::of(cluster, &author.home, "viewer").await?;
    for _ in 0..7 {
        post(cluster, 0, RESETS, json!({"email": author.email})).await?.ok(202)?;
    }
    for _ in 0..5 {
        inbox.next(&author.email).await?;
    }
    // The resets of a client are carried out in order, so a sixth mail would be queued before this one.
    post(cluster, 0, RESETS, json!({"email": last.email})).await?.ok(202)?;
    inbox.next(&last.email).await.map(drop)
}

async fn signs_up(cluster: &Cluster, inbox: &mut Inbox) -> Result<()> {
    let email = new_address();
    let sign_up = |name: &str| {
        post(cluster, 0, "/v1/signup", json!({"name": name, "email": email, "password": PASSWORD}))
    };
    sign_up("Acme\r\nBcc: hidden@example.com").await?.problem(422, "validation")?;
    let made = sign_up("Acme").await?.ok(201)?;
    same("status", &made["status"], &json!("trial"))?;
    ensure!(inbox.next(&email).await?.contains("Acme"), "the welcome lacks the name");
    let admin = Tokens::of(&sign_in(cluster, 0, &email, PASSWORD).await?.ok(201)?)?;
    same("by the key", sessions(cluster, &text(&made, "api_key")?).await?, vec![admin.id.clone()])?;
    same("as an admin", admin.statuses(cluster, "/v1/keys").await?, vec![200])?;
    let more = try_join_all((0..21).map(|_| sign_up("More"))).await?;
    let count = |status| more.iter().filter(|response| response.status == status).count();
    same("further sign-ups", [201, 429].map(count), [19, 2])
}
