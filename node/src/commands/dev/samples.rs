//! The documents of `skep dev --samples`.

use client::documents::{Content, DocumentFilter, DocumentWrite};
use client::{Client, ClientError};

/// The first sample answers it without a model.
pub(super) const QUESTION: &str = "How long does the warranty last?";
const COLLECTION: &str = "samples";

struct Sample {
    file: &'static str,
    title: &'static str,
    text: &'static str,
}

const SAMPLES: [Sample; 3] = [
    Sample {
        file: "supply-agreement.md",
        title: "Supply agreement",
        text: include_str!("samples/supply-agreement.md"),
    },
    Sample {
        file: "travel-policy.md",
        title: "Travel policy",
        text: include_str!("samples/travel-policy.md"),
    },
    Sample {
        file: "trailer-manual.md",
        title: "Trailer manual",
        text: include_str!("samples/trailer-manual.md"),
    },
];

/// Stores the samples that the tenant lacks, so that a redlined one survives the next start.
pub(super) async fn store(client: &Client) -> Result<(), ClientError> {
    for Sample { file, title, text } in SAMPLES {
        if is_stored(client, file, title).await? {
            continue;
        }
        let document = DocumentWrite {
            external_id: Some(file.to_owned()),
            title: Some(title.to_owned()),
            collection: Some(COLLECTION.to_owned()),
            ..DocumentWrite::of(Content::Text(text.to_owned()))
        };
        client.write_document(&document).await?;
    }
    Ok(())
}

/// Also finds a sample that was renamed, or moved to another collection.
async fn is_stored(client: &Client, file: &str, title: &str) -> Result<bool, ClientError> {
    if client.document_by_external_id(Some(COLLECTION), file).await?.body.is_some() {
        return Ok(true);
    }
    let filter = DocumentFilter { title: Some(title), ..DocumentFilter::default() };
    let titled = client.filter_documents(filter, None).await?.body.data;
    Ok(titled.iter().any(|document| document.external_id.as_deref() == Some(file)))
}

/// The page of the console that answers [`QUESTION`], as the value of a query.
pub(super) fn page() -> String {
    format!("search/answer/{}", QUESTION.replace(' ', "+").replace('?', "%3F"))
}
