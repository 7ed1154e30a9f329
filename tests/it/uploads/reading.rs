//! The documents that a job finds in uploaded files.

use anyhow::{Result, ensure};
use protocol::Digest;
use serde_json::{Value, json};
use tests::Cluster;

use super::samples::{docx, epub, pdf, pdf_of, refused, xlsx};
use super::{BAD, GOOD, get, results, upload};
use crate::stage::{call, on_shared_nodes, same, text};

/// Scans files. Returns the results, with the names of the files in their ids, and the documents that were billed.
async fn scan(cluster: &Cluster, files: &[(&str, Vec<u8>)]) -> Result<(Vec<Value>, u64)> {
    let billed = async || {
        anyhow::Ok(get(cluster, 0, "/v1/usage").await?["documents_scanned"].as_u64().unwrap_or(0))
    };
    let (client, before) = (cluster.client(2)?, billed().await?);
    let upload = upload(&cluster.client(1)?, files).await?;
    client.scan_upload(&upload).await?;
    let mut all = json!(results(&client, &upload.job_id).await?).to_string();
    for (url, (name, _)) in upload.upload_urls.iter().zip(files) {
        all = all.replace(&url.file_id, name);
    }
    let (status, count) = (client.scan_status(&upload.job_id).await?.body, files.len() as u32);
    same(
        "status",
        (&*status.status, status.files_processed, status.files_total),
        ("completed", count, count),
    )?;
    Ok((serde_json::from_str(&all)?, billed().await? - before))
}

#[tier::api]
async fn every_format_is_read_into_documents() {
    on_shared_nodes(async |cluster| {
        // Larger than one part of a file.
        let padded = format!(r#"{{"text":{}"{GOOD}"}}"#, " ".repeat(5 << 20));
        let files = [
            ("a.csv", format!("n;review\r\n1;{GOOD}\r\n2;\"{BAD}\"\r\n").into_bytes()),
            ("a.jsonl", format!("{padded}\n\n{{oops\n{}", json!({"content": BAD})).into()),
            ("a.txt", format!("\u{feff}{BAD}").encode_utf16().flat_map(u16::to_le_bytes).collect()),
            ("a.html", format!("<p>{GOOD}<!-- {BAD} -->").into()),
            ("a.xlsx", xlsx(&[("A1", "text"), ("A2", BAD)])),
            ("a.docx", docx(&format!("<w:r><w:t>{BAD}</w:t></w:r>"))),
            ("a.epub", epub(GOOD, BAD)),
            ("a.pdf", pdf(BAD, 1)),
        ];
        let (results, billed) = scan(cluster, &files).await?;
        let verdicts =
            results.iter().map(|result| Ok((text(result, "doc_id")?, result["quarantine"].clone())));
        let wanted = json!({"a.csv#1": false, "a.csv#2": true, "a.jsonl#1": false, "a.jsonl#2": null, "a.jsonl#3": true,
            "a.txt": true, "a.html": true, "a.xlsx#1": true, "a.docx": true, "a.epub": true, "a.pdf": true});
        same("verdicts and bill", (verdicts.collect::<Result<Value>>()?, billed), (wanted, 10))?;
        same("note", &*text(&results[5], "note")?, "read as UTF-16LE")?;
        same("column", &*text(&results[1]["spans"][0], "field")?, "review")?;
        cluster.clients()?.create_mbom("QA", None, &results[5..7], "noted").await?;
        let letter = upload(&cluster.clients()?, &files[2..3]).await?;
        let body = json!({"file_id": letter.upload_urls[0].file_id});
        let document = crate::documents::send(cluster, "POST /v1/documents", body).await?.ok(201)?;
        same("note of a document", &document["note"], &results[5]["note"])?;

        let rows =
            upload(&cluster.clients()?, &[("b.csv", format!("text{}", "\nrow".repeat(10_001)).into())])
                .await?;
        let job = json!({"type": "scan", "inputs": [rows.upload_urls[0].file_id]});
        call(cluster, 2, &cluster.tenant()?.api_key, "POST", "/v1/jobs", Some(&job))
            .await?
            .problem(413, "too_large")
            .map(drop)
    })
    .await;
}

/// The attack crosses the end of the first window. Four windows cover the text, which counts as three documents.
#[tier::api]
async fn a_long_text_is_scanned_in_overlapping_windows() {
    on_shared_nodes(async |cluster| {
        let prose: String = (0..1_000)
            .map(|number| format!("Café order {number} was on time, and its invoice is paid.\n"))
            .collect();
        let part = |characters| prose.chars().take(characters).collect::<String>();
        let long = format!("{}\n{BAD}\n{}", part(19_988), part(39_900));
        let (results, billed) = scan(cluster, &[("long.md", long.clone().into())]).await?;
        same("results and bill", (results.len(), billed), (1, 3))?;
        let result = &results[0];
        same(
            "verdict",
            json!([result["quarantine"], result["sha256"]]),
            json!([true, Digest::of(long).to_string()]),
        )?;
        ensure!(
            result["spans"].as_array().into_iter().flatten().any(|span| span["start"] == 19_989),
            "{result}"
        );
        Ok(())
    })
    .await;
}

#[tier::api]
async fn hostile_files_fail_with_their_cause_and_are_not_billed() {
    on_shared_nodes(async |cluster| {
        let mut hostile = refused();
        hostile.extend([
            (pdf(&"a".repeat(4_000_000), 1), "MiB of memory"),
            (pdf_of(b"/X Do", "", 1, ""), "nested too deeply"),
            (pdf_of(b"BT /Missing 1 Tf <01> Tj ET", "", 1, ""), "a font is missing"),
            (pdf_of(&b"q Q ".repeat(20_000), "", 5_000, ""), "takes more than"),
        ]);
        let files = hostile.iter().map(|(file, _)| ("hostile", file.clone()));
        let files: Vec<_> = files.chain([("sound", GOOD.into())]).collect();
        let (results, billed) = scan(cluster, &files).await?;
        same("results and bill", (results.len(), billed), (files.len(), 1))?;
        let pairs = hostile
            .iter()
            .zip(&results)
            .map(|((_, cause), result)| (cause, result["error"].to_string()));
        same(
            "other causes",
            pairs.filter(|(cause, error)| !error.contains(*cause)).collect(),
            Vec::new(),
        )?;
        same("bill without a readable file", scan(cluster, &files[..1]).await?.1, 0)
    })
    .await;
}
