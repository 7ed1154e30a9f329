//! Tests of exports: tracked changes for Word, pages, and original files.

use std::io::{Cursor, Read as _, Write as _};

use anyhow::{Context as _, Result, ensure};
use client::{Client, Credential};
use serde_json::json;
use tests::Cluster;
use zip::write::SimpleFileOptions;

use super::batches::Tenant;
use crate::cli::Shell;
use crate::stage::{call, on_shared_nodes, same, text};
use crate::uploads::upload;

pub(crate) const NUMBERING: &str = r#"<w:numbering><w:abstractNum w:abstractNumId="0"><w:lvl w:ilvl="0">
    <w:start w:val="1"/><w:lvlText w:val="%1."/></w:lvl></w:abstractNum>
    <w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num></w:numbering>"#;

fn contract(clauses: &[&str]) -> Result<Vec<u8>> {
    let clause = |text: &&str| {
        format!(
            r#"<w:p><w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr><w:r><w:t>{text}</w:t></w:r></w:p>"#
        )
    };
    let body: String = clauses.iter().map(clause).collect();
    let document = format!("<w:document><w:body>{body}</w:body></w:document>");
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in [("word/document.xml", &*document), ("word/numbering.xml", NUMBERING)] {
        zip.start_file(name, SimpleFileOptions::default())?;
        zip.write_all(xml.as_bytes())?;
    }
    Ok(zip.finish()?.into_inner())
}

pub(crate) fn entry(file: &[u8], name: &str) -> Result<String> {
    let mut xml = String::new();
    zip::ZipArchive::new(Cursor::new(file))?.by_name(name)?.read_to_string(&mut xml)?;
    Ok(xml)
}

/// The kind, the author and the text of each tracked run.
fn changes(file: &[u8]) -> Result<Vec<String>> {
    let xml = entry(file, "word/document.xml")?;
    let change = |(at, _)| {
        let (before, rest) = xml.split_at(at);
        let (tag, content) = rest.split_once('>').filter(|(tag, _)| !tag.ends_with('/'))?;
        let kind = before.rsplit("<w:").next()?.split(' ').next()?;
        let words = content.split("\"preserve\">").nth(1)?.split('<').next()?;
        Some(format!("{kind} {} {words}", tag.split('"').nth(1)?))
    };
    Ok(xml.match_indices("w:author").filter_map(change).collect())
}

/// Stores a text and changes one word of it. Returns the path of its export.
async fn changed_text(cluster: &Cluster, tenant: &Tenant<'_>) -> Result<String> {
    let new = json!({"title": "Öl/Gas", "text": "Pay <b> in 30 days."});
    let id = text(&tenant.post("/v1/documents", new).await?.ok(201)?, "id")?;
    let next = json!({"text": "Pay <b> in 60 days.", "author": "Buyer", "comment": "More time"});
    let target = format!("/v1/documents/{id}/text");
    call(cluster, 0, &tenant.key, "PUT", &target, Some(&next)).await?.ok(200)?;
    Ok(format!("/v1/documents/{id}/export"))
}

#[tier::api]
async fn a_contract_comes_back_with_the_changes_of_both_sides_after_its_uploads_are_gone() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let client = Client::new(vec![cluster.url(0)], Credential::key(&tenant.key))?;
        let ours = contract(&["Pay in 30 days.", "Sums bear interest."])?;
        let theirs = contract(&["Pay in 45 days.", "Tax is extra.", "Sums bear no interest."])?;
        let files =
            upload(&client, &[("ours.docx", ours.clone()), ("theirs.docx", theirs)]).await?;
        let [first, second] = [0, 1].map(|number| &files.upload_urls[number].file_id);
        let stored = tenant.post("/v1/documents", json!({"file_id": first})).await?.ok(201)?;
        let id = text(&stored, "id")?;
        let change = json!({"target": {"text": "30"}, "replacement": "45"});
        let redline = json!({"documents": [{"id": id, "changes": [change]}], "author": "Buyer",
            "comment": "More time"});
        tenant.post("/v1/documents/redline", redline).await?.ok(200)?;
        let next = json!({"file_id": second, "author": "Seller"});
        let target = format!("/v1/documents/{id}/text");
        call(cluster, 0, &tenant.key, "PUT", &target, Some(&next)).await?.ok(200)?;
        client.delete_file(first).await?;
        client.delete_file(second).await?;

        let folder = tempfile::tempdir()?;
        let node = cluster.url(2);
        let shell = Shell { node: &node, key: &tenant.key, directory: folder.path() };
        let export = async |flags: &str| {
            let saved = shell.json(&format!("documents export {id} --out a.docx {flags}")).await?;
            let formatting = saved.first().context("no output")?["formatting"].clone();
            anyhow::Ok((formatting, std::fs::read(folder.path().join("a.docx"))?))
        };
        let (formatting, all) = export("--format docx").await?;
        same("the formatting", formatting, json!("kept"))?;
        let wanted = "del Buyer 30|ins Buyer 45|ins Seller Tax is extra.|ins Seller no ";
        same("all changes", &*changes(&all)?.join("|"), wanted)?;
        ensure!(entry(&all, "word/comments.xml")?.contains("More time"), "the comment is missing");
        let (_, last) = export("--from 2").await?;
        same("Seller's changes", changes(&last)?, changes(&all)?.split_off(2))?;
        ensure!(entry(&last, "word/document.xml")?.contains(">45<"), "version 2 is not applied");
        ensure!(export("--format original --to 2").await?.1 == ours, "the original differs");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_text_becomes_a_plain_file_or_a_page_that_runs_nothing() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let target = changed_text(cluster, &tenant).await?;
        let file = call(cluster, 1, &tenant.key, "GET", &target, None).await?;
        same("the formatting", file.header("skep-formatting"), Some("plain"))?;
        same("the changes", &*changes(&file.body)?.join("|"), "del Buyer 30|ins Buyer 60")?;
        let name =
            "attachment; filename=\"_l_Gas-v1-v2.docx\"; filename*=UTF-8''%C3%96l_Gas-v1-v2.docx";
        same("the name", file.header("content-disposition"), Some(name))?;

        let target = format!("{target}?format=html");
        let page = call(cluster, 1, &tenant.key, "GET", &target, None).await?;
        let policy = page.header("content-security-policy").unwrap_or_default();
        ensure!(policy.starts_with("default-src 'none'"), "{policy}");
        same("sniffing", page.header("x-content-type-options"), Some("nosniff"))?;
        for piece in
            ["Pay &lt;b&gt; in <del ", ">30</del>", ">60</ins>", "<b>Buyer</b>", "More time"]
        {
            ensure!(page.text().contains(piece), "{piece} is missing in {}", page.text());
        }
        Ok(())
    })
    .await;
}

#[tier::api]
async fn an_export_of_something_that_the_tenant_lacks_is_refused() {
    on_shared_nodes(async |cluster| {
        let tenant = Tenant::new(cluster).await?;
        let other = Tenant::new(cluster).await?;
        let target = changed_text(cluster, &tenant).await?;
        for (key, query, status) in [
            (&other.key, "format=html", 404),
            (&tenant.key, "format=original", 404),
            (&tenant.key, "to=3", 404),
            (&tenant.key, "from=2&to=1", 400),
        ] {
            let response = call(cluster, 1, key, "GET", &format!("{target}?{query}"), None).await?;
            same(query, response.status, status)?;
        }
        Ok(())
    })
    .await;
}
