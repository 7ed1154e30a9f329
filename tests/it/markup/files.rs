//! Markup that comes in the files of the other side, and leaves in exports.

use std::io::{Cursor, Read as _, Write as _};

use anyhow::{Result, ensure};
use client::documents::NewRound;
use serde_json::json;
use tests::Cluster;

use super::{Draft, TERMS, comment_at_start, suggestion, uploaded};
use crate::documents::export::{NUMBERING, entry};
use crate::stage::{on_shared_nodes, same, unlimited_account};

const OURS: &[u8] = include_bytes!("../../../node/docs/guides/contract/ours.docx");
const THEIRS: &[u8] = include_bytes!("../../../node/docs/guides/contract/theirs.docx");
const TABLE: &str = "<w:tbl><w:tr><w:tc><w:p><w:r><w:t>Visit</w:t></w:r></w:p></w:tc>\
                     <w:tc><w:p><w:r><w:t>EUR 90</w:t></w:r></w:p></w:tc></w:tr></w:tbl>";

impl<'a> Draft<'a> {
    async fn of_file(cluster: &'a Cluster, file: &[u8]) -> Result<Self> {
        let key = unlimited_account(cluster, "negotiates").await?.key;
        let file_id = uploaded(&cluster.clients_of(&key)?, file.to_vec()).await?;
        Self::store(cluster, key, json!({"file_id": file_id})).await
    }

    async fn receive(&self, file: &[u8]) -> Result<Vec<u32>> {
        let client = self.client()?;
        let round = NewRound::of(uploaded(&client, file.to_vec()).await?);
        Ok(client.receive_round(&self.id, &round).await?.body.ids)
    }

    /// All that an export has, unpacked.
    async fn exported(&self, query: &str) -> Result<String> {
        let file = self.get(&format!("export?{query}")).await?;
        if !file.body.starts_with(b"PK") {
            return Ok(file.text());
        }
        let mut zip = zip::ZipArchive::new(Cursor::new(file.body))?;
        let mut all = Vec::new();
        for index in 0..zip.len() {
            zip.by_index(index)?.read_to_end(&mut all)?;
        }
        Ok(String::from_utf8_lossy(&all).into_owned())
    }
}

/// A file of numbered clauses, and of [`TABLE`].
fn contract(blocks: &[&str]) -> Result<Vec<u8>> {
    let number = r#"<w:pPr><w:numPr><w:numId w:val="1"/></w:numPr></w:pPr>"#;
    let body = String::from_iter(blocks.iter().map(|&block| match block {
        TABLE => TABLE.to_owned(),
        text => format!("<w:p>{number}<w:r><w:t>{text}</w:t></w:r></w:p>"),
    }));
    let document = format!("<w:document><w:body>{body}</w:body></w:document>");
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, xml) in [("word/document.xml", &*document), ("word/numbering.xml", NUMBERING)] {
        zip.start_file(name, zip::write::SimpleFileOptions::default())?;
        zip.write_all(xml.as_bytes())?;
    }
    Ok(zip.finish()?.into_inner())
}

#[tier::api]
async fn no_export_has_an_internal_comment_or_a_reply_to_one() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_file(cluster, OURS).await?;
        let internal = draft.write("comments", comment_at_start("marzipan")).await?;
        let shared = draft.run("comment", "depot liquorice --shared").await?;
        draft.run("reply", &format!("{internal} marzipan --shared")).await?;
        draft.run("reply", &format!("{} marzipan", shared[0]["ids"][0])).await?;
        draft.run("suggest", "London Leeds --comment marzipan").await?;
        draft.run("accept", "--all").await?;
        draft.run("suggest", "fraud deceit --comment marzipan").await?;
        for query in ["format=docx", "format=html", "format=markdown", "format=original", "to=2"] {
            ensure!(!draft.exported(query).await?.contains("marzipan"), "{query} has it");
        }
        let marked = draft.exported("comments=shared").await?;
        let clean = draft.exported("comments=none&suggestions=false").await?;
        let words = ["marzipan", "liquorice", "deceit"];
        same("with markup", words.map(|word| marked.contains(word)), [false, true, true])?;
        same("without", words.map(|word| clean.contains(word)), [false; 3])
    })
    .await;
}

#[tier::api]
async fn their_file_counts_once_and_accepted_changes_keep_their_authors() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_file(cluster, OURS).await?;
        draft.receive(THEIRS).await?;
        let markup = draft.markup().await?;
        same("received", [markup.suggestions.len(), markup.comments.len()], [3, 2])?;
        same("the version", markup.version, 1)?;
        draft.receive(THEIRS).await?;
        same("the second time", draft.markup().await?, markup)?;
        draft.run("suggest", "London Leeds --author Buyer").await?;
        draft.run("accept", "--all").await?;
        let xml = entry(&draft.get("export").await?.body, "word/document.xml")?;
        let authors = xml.split("w:author=\"").skip(1).filter_map(|rest| rest.split('"').next());
        let mut authors = Vec::from_iter(authors);
        authors.dedup();
        same("the authors", authors, vec!["Counsel for Supplier", "Buyer"])
    })
    .await;
}

#[tier::api]
async fn our_export_comes_back_without_doubling_comments_or_suggestions() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_file(cluster, OURS).await?;
        draft.receive(THEIRS).await?;
        draft.run("accept", "--all").await?;
        let comment = draft.markup().await?.comments[0].id;
        draft.run("reply", &format!("{comment} Agreed. --shared")).await?;
        draft.write("suggestions", suggestion("London", "Leeds")).await?;
        draft.receive(&draft.get("export?comments=shared").await?.body).await?;
        let markup = draft.markup().await?;
        let messages = Vec::from_iter(markup.comments.iter().map(|it| it.messages.len()));
        same("the messages", messages, vec![2, 1])?;
        same("the suggestions", markup.suggestions.len(), 1)
    })
    .await;
}

#[tier::api]
async fn an_untracked_clause_and_table_are_one_suggestion_each_and_accepting_renumbers() {
    on_shared_nodes(async |cluster| {
        let ours = ["Pay in 30 days.", "Sums bear interest.", "English law applies."];
        let draft = Draft::of_file(cluster, &contract(&ours)?).await?;
        draft.receive(&contract(&[ours[0], "Tax is extra.", ours[1], TABLE, ours[2]])?).await?;
        let found = draft.markup().await?.suggestions;
        same("the suggestions", found.len(), 2)?;
        ensure!(found.iter().all(|it| it.untracked && it.author == "The other side"), "{found:?}");
        let refused = draft.run("accept", "--all").await;
        ensure!(refused.is_err_and(|it| it.to_string().contains("not tracked")), "not refused");
        draft.write("decisions", json!({"accept": [found[0].id]})).await?;
        let text = draft.text().await?;
        let numbers = Vec::from_iter(text.lines().filter_map(|it| it.split_whitespace().next()));
        same("the numbers", numbers, vec!["1.", "2.", "3.", "4."])?;
        draft.run("accept", "--all --untracked").await?;
        ensure!(draft.exported("from=3").await?.contains("</w:tbl>"), "the table is typed text");
        Ok(())
    })
    .await;
}

#[tier::api]
async fn a_comment_over_two_paragraphs_is_exported_with_one_range() {
    on_shared_nodes(async |cluster| {
        let draft = Draft::of_text(cluster, TERMS).await?;
        draft.run("comment", "monthly.\nThe Both? --shared").await?;
        let xml = entry(&draft.get("export").await?.body, "word/document.xml")?;
        let marks = ["<w:commentRangeStart", "<w:commentRangeEnd", "<w:commentReference"];
        same("the marks", marks.map(|mark| xml.matches(mark).count()), [1; 3])
    })
    .await;
}
