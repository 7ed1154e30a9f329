//! Files on the command line, and the review of a job over an uploaded one.

use serde_json::json;

use super::{BAD, GOOD, get, samples};
use crate::cli::Shell;
use crate::stage::{account, on_shared_nodes, same, text};

#[tier::api]
async fn commands_read_files_and_folders() {
    on_shared_nodes(async |cluster| {
        let (directory, node) = (tempfile::tempdir()?, cluster.url(0));
        let key = account(cluster, "small", json!({"overrides": {"per_month": 1_100}})).await?.key;
        let shell = Shell { node: &node, key: &key, directory: directory.path() };
        let deep = directory.path().join("folder").join("long".repeat(60));
        std::fs::create_dir_all(&deep)?;
        std::fs::write(
            deep.join("letter.docx"),
            samples::docx(&format!("<w:r><w:t>{BAD}</w:t></w:r>")),
        )?;
        std::fs::write(
            directory.path().join("folder/a.csv"),
            format!("text;answer\n{GOOD};{BAD}\n"),
        )?;
        let line = |number| match number {
            1_201 => "{oops\n".to_owned(),
            _ => format!("{}\n", json!({"text": GOOD})),
        };
        std::fs::write(
            directory.path().join("a.jsonl"),
            (1..=1_500).map(line).collect::<String>(),
        )?;
        std::fs::write(
            directory.path().join("b.jsonl"),
            json!({"id": 7, "text": GOOD}).to_string(),
        )?;
        std::fs::write(
            directory.path().join("c.jsonl"),
            format!("\n{}", json!({"id": 7, "text": BAD})),
        )?;
        let rows = [
            ("job submit b.jsonl c.jsonl", 1, "c.jsonl:2: the id \"7\" is also at b.jsonl:1"),
            ("scan a.jsonl", 1, "a.jsonl:1201: damaged JSON"),
            ("usage", 0, "\"documents_scanned\":0"),
            ("scan b.jsonl c.jsonl", 0, "\"quarantine\":true"),
            ("scan folder", 1, "--recursive"),
            ("scan --recursive folder", 0, "/letter.docx\""),
            ("scan -r --fail-on-quarantine folder", 1, "2 of 2 documents"),
            ("scan --column text folder/a.csv", 0, "\"quarantine\":false"),
            ("scan --column answer folder/a.csv", 0, "\"quarantine\":true"),
            ("scan --column body folder/a.csv", 8, "has no column \"body\""),
            ("scan --read-as text folder/a.csv", 0, "\"doc_id\":\"folder/a.csv\""),
            // The quota ends after the first request, whose results are printed.
            ("scan --skip-unreadable a.jsonl", 6, "\"doc_id\":\"a.jsonl:1000\""),
        ];
        shell.says(&rows).await
    })
    .await;
}

#[tier::api]
async fn quarantined_rows_of_a_file_are_reviewed_by_commands() {
    on_shared_nodes(async |cluster| {
        let (directory, node) = (tempfile::tempdir()?, cluster.url(1));
        let shell =
            Shell { node: &node, key: &cluster.tenant()?.api_key, directory: directory.path() };
        std::fs::write(
            directory.path().join("a.csv"),
            format!("text,answer\na,{GOOD}\nb,{BAD}\nc,{BAD}\nd,{BAD}\n"),
        )?;
        let file = text(&shell.json("file upload a.csv").await?[0], "file_id")?;
        let job = text(
            &shell.json(&format!("job submit --wait --uploaded --column answer {file}")).await?[0],
            "id",
        )?;
        let other = account(cluster, "outsider", json!({})).await?.key;
        let rows = [
            (&*format!("quarantine release {job} {file}#1"), 5, "not in quarantine"),
            (&*format!("quarantine release {job} {file}#9"), 4, "404"),
            (&*format!("SKEP_KEY={other} quarantine release {job} {file}#2"), 4, "404"),
            (&*format!("quarantine confirm {job} {file}#2"), 0, "\"confirmed\""),
            (&*format!("quarantine release {job} {file}#2 --note quotation"), 0, "\"released\""),
            (&*format!("quarantine confirm {job} {file}#3"), 0, "\"confirmed\""),
            (&*format!("quarantine list {job} --review released"), 0, "quotation"),
            (
                &*format!("quarantine summary {job}"),
                0,
                r#""risk_from":70,"pending":1,"released":1,"confirmed":1"#,
            ),
            ("file list", 0, &file),
            (&*format!("file delete {file}"), 0, "deleted"),
            (&*format!("job document {job} {file}#2"), 0, BAD),
        ];
        shell.says(&rows).await?;
        let list = format!("/v1/jobs/{job}/quarantine?limit=2");
        let cursor = text(&get(cluster, 0, &list).await?, "next_cursor")?;
        let rest = get(cluster, 2, &format!("{list}&cursor={cursor}")).await?;
        same(
            "last page",
            &rest["data"],
            &json!(shell.json(&format!("quarantine list {job} --review pending")).await?),
        )
    })
    .await;
}
