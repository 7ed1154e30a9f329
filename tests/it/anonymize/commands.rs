//! `skep anonymize` and `skep job submit --type anonymize` read files, and never print a part of a value.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tests::Cluster;

use super::{CARD, MAIL, new_key, without_names};
use crate::cli::Shell;
use crate::stage::{on_shared_nodes, same, text};

/// A new tenant, and a folder with one file.
struct Desk {
    node: String,
    key: String,
    folder: TempDir,
}

impl Desk {
    async fn new(cluster: &Cluster, name: &str, content: &str) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join(name), content)?;
        Ok(Self { node: cluster.url(1), key: new_key(cluster).await?, folder })
    }

    fn shell(&self) -> Shell<'_> {
        Shell { node: &self.node, key: &self.key, directory: self.folder.path() }
    }

    /// Runs a job with these arguments, and returns its first result.
    async fn job(&self, arguments: &str) -> Result<Value> {
        let line = format!("job submit --type anonymize --wait {arguments}");
        let id = text(&self.shell().json(&line).await?[0], "id")?;
        Ok(self.shell().json(&format!("job results {id}")).await?.remove(0))
    }

    async fn upload(&self, name: &str) -> Result<String> {
        text(&self.shell().json(&format!("file upload {name}")).await?[0], "file_id")
    }

    /// Checks the first text of a file from the command, from a job, and from a job over its upload.
    async fn gives(&self, name: &str, wanted: &str) -> Result<()> {
        let wanted = json!(wanted);
        let printed = self.shell().json(&format!("anonymize {name}")).await?;
        same("the command", &printed[0]["text"], &wanted)?;
        let sent = self.job(name).await?;
        same("the job", &sent["anonymized"]["text"], &wanted)?;
        let file = self.upload(name).await?;
        let uploaded = self.job(&format!("--uploaded {file}")).await?;
        same("the job over an upload", &uploaded["anonymized"]["text"], &wanted)
    }
}

/// A text that is mostly values, so that each cut falls into one, and the same text with labels.
fn ledger(rows: usize) -> Result<[String; 2]> {
    let mut original = String::new();
    let mut labelled = String::new();
    for row in 0..rows {
        let user = row % 2_000;
        write!(original, "ü user{user}@quay.net card {CARD}; ")?;
        write!(labelled, "ü <EMAIL_ADDRESS_{}> card <CREDIT_CARD_1>; ", user + 1)?;
    }
    Ok([original + "end", labelled + "end"])
}

#[tier::api]
async fn the_command_prints_a_file_as_its_flags_say() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, "a.txt", &format!("{MAIL} pays {CARD}")).await?;
        let rows = [
            ("anonymize -o table a.txt", 0, "<EMAIL_ADDRESS_1> pays <CREDIT_CARD_1>\n"),
            ("anonymize a.txt", 0, "names were not looked for"),
            ("anonymize a.txt", 0, &*format!("\"checked_types\":{}", without_names())),
            (
                "anonymize --mode mask --entities SSN,CREDIT_CARD a.txt",
                0,
                &*format!("{MAIL} pays {}\"", "*".repeat(CARD.len())),
            ),
            ("anonymize --entities PERSON a.txt", 5, "skep model install names"),
            ("anonymize --entities NAME a.txt", 2, "EMAIL_ADDRESS"),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}

#[tier::api]
async fn a_text_with_escapes_is_given_once() {
    on_shared_nodes(async |cluster| {
        let content = r#"{"body":"Hi\nwrite to ada@quay.net today"}"#;
        let desk = Desk::new(cluster, "a.txt", content).await?;
        let wanted = r#"{"body":"Hi\nwrite to <EMAIL_ADDRESS_1> today"}"#;
        Box::pin(desk.gives("a.txt", wanted)).await
    })
    .await;
}

#[tier::api]
async fn the_values_of_a_row_are_recognized_by_the_names_of_their_fields() {
    on_shared_nodes(async |cluster| {
        let named = "ssn: <SSN_1>\nphone: <PHONE_NUMBER_1>\npassword: <SECRET_1>";
        for (name, content, wanted) in [
            ("a.csv", "ssn,phone,password\n536221234,2025550143,S3cr3tPw9\n", named),
            ("a.json", r#"{"ssn":536221234,"phone":["2025550143"],"password":"S3cr3tPw9"}"#, named),
            ("a.jsonl", r#"{"id":"a","content":"ada@quay.net"}"#, "<EMAIL_ADDRESS_1>"),
        ] {
            let desk = Desk::new(cluster, name, content).await?;
            Box::pin(desk.gives(name, wanted)).await?;
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_unread_part_is_reported_and_fails_a_strict_command() {
    on_shared_nodes(async |cluster| {
        let mail = "Subject: Order\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nHello\n--b\n\
            Content-Type: image/gif; name=scan.gif\nContent-Transfer-Encoding: base64\n\nR0lGODlhAQABAAAAADs=\n--b--\n";
        let desk = Desk::new(cluster, "a.eml", mail).await?;
        let unread = json!([{"part": "scan.gif", "reason": "not text but GIF"}]);
        same("command", &desk.shell().json("anonymize a.eml").await?[0]["unread"], &unread)?;
        same("job", &desk.job("a.eml").await?["unread"], &unread)?;
        let rows = [
            ("anonymize a.eml", 0, "a.eml: not read: scan.gif"),
            ("anonymize --strict a.eml", 1, "1 part of the input was not read"),
        ];
        desk.shell().says(&rows).await
    })
    .await;
}

#[tier::api]
async fn a_file_of_several_requests_keeps_its_labels_and_loses_every_value() {
    on_shared_nodes(async |cluster| {
        let [original, labelled] = ledger(2_500)?;
        let desk = Desk::new(cluster, "a.txt", &original).await?;
        let printed = desk.shell().json("anonymize a.txt").await?;
        ensure!(printed.len() == 1 && printed[0]["text"] == labelled, "{}", printed[0]["text"]);
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_job_takes_a_long_file_only_as_an_upload_and_then_whole() {
    on_shared_nodes(async |cluster| {
        let [original, labelled] = ledger(500)?;
        let desk = Desk::new(cluster, "a.txt", &original).await?;
        desk.shell().says(&[("job submit --type anonymize a.txt", 2, "--uploaded")]).await?;
        let file = desk.upload("a.txt").await?;
        let result = desk.job(&format!("--uploaded --entities EMAIL_ADDRESS {file}")).await?;
        let wanted = labelled.replace("<CREDIT_CARD_1>", CARD);
        ensure!(result["anonymized"]["text"] == wanted, "{result}");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_upload_beyond_the_size_limit_fails_with_its_reason() {
    on_shared_nodes(async |cluster| {
        let desk = Desk::new(cluster, "a.txt", &"word ".repeat(200_002)).await?;
        let result = desk.job(&format!("--uploaded {}", desk.upload("a.txt").await?)).await?;
        let error = "too_large: the text has more than 1000000 characters";
        same("the result", json!([result["error"], result["anonymized"]]), json!([error, null]))
    })
    .await;
}
