//! `skep file`: upload files, for jobs and documents that name them.

use std::path::PathBuf;

use client::Client;
use client::uploads::{NewUpload, UploadedFile};
use protocol::Digest;

use crate::Context;
use crate::failure::Failure;
use crate::input::{self, Paths};
use crate::output::Output;

/// Files of one upload. Their URLs must last until the last one is sent.
const FILES_AT_ONCE: usize = 100;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Upload files; content that the cluster already has is not sent again
    Upload(Paths),
    /// List the uploaded files
    List,
    /// Delete a file; jobs and documents keep their texts
    Delete {
        /// The file's id
        file: String,
    },
}

pub async fn run(command: Command, context: &Context) -> Result<(), Failure> {
    let client = context.client()?;
    let output = context.output;
    match command {
        Command::Upload(paths) => {
            for paths in paths.expand()?.chunks(FILES_AT_ONCE) {
                print(upload(&client, paths, output).await?, output)?;
            }
        }
        Command::List => {
            print(client::all_pages(async |cursor| client.files(cursor).await).await?, output)?
        }
        Command::Delete { file } => {
            client.delete_file(&file).await?;
            output.note("the file is deleted");
        }
    }
    Ok(())
}

async fn upload(
    client: &Client,
    paths: &[PathBuf],
    output: Output,
) -> Result<Vec<UploadedFile>, Failure> {
    let mut new =
        NewUpload { file_count: paths.len(), ttl_minutes: Some(60), ..NewUpload::default() };
    let mut piped = Vec::new();
    for path in paths {
        let content = input::bytes(path)?;
        new.file_names
            .push(input::short_id(input::name(path).to_string(), input::ID_CHARACTERS_MAX));
        new.sizes.push(content.len() as u64);
        new.sha256.push(Digest::of(&content).to_string());
        // A pipe can be read only once.
        piped.push((!path.is_file()).then_some(content));
    }
    let urls = client.create_upload(&new).await?.body.upload_urls;
    let bar = output.bar(paths.len() as u64, "uploading");
    let mut files = Vec::new();
    for ((path, piped), url) in paths.iter().zip(piped).zip(urls) {
        if !url.exists {
            client.put_file(&url, piped.map_or_else(|| input::bytes(path), Ok)?.into()).await?;
        }
        files.push(client.complete_file(&url.file_id).await?.body);
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(files)
}

fn print(files: Vec<UploadedFile>, output: Output) -> Result<(), Failure> {
    if output.is_json() {
        return Ok(files.iter().try_for_each(|file| output.json(file))?);
    }
    let rows = files.into_iter().map(|file| {
        let size = file.size.map(|size| size.to_string()).unwrap_or_default();
        vec![file.file_id, file.status, size, file.expires_at, file.name.unwrap_or_default()]
    });
    Ok(output.list_table(&["FILE", "STATUS", "BYTES", "EXPIRES", "NAME"], rows.collect())?)
}
