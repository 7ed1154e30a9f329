//! `skep extract` and `skep crawl`: the main content of pages.

use std::path::Path;

use client::extract::{ExtractOptions, Format, Input, NewCrawl, Render};
use formats::text::TextError;

use crate::failure::Failure;
use crate::unread::{Report, Strict};
use crate::{Context, input};

const HTML_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, clap::Args)]
pub struct ExtractArgs {
    /// A URL, an HTML file, - for HTML on stdin, or the id of an uploaded file
    source: String,
    #[command(flatten)]
    content: Content,
    /// Most headings, paragraphs and other blocks [default: all]
    #[arg(long, env = "SKEP_MAX_NODES", value_name = "N")]
    max_nodes: Option<u32>,
    /// Run the scripts of the page: true, false, or auto for a page that needs them
    #[arg(long, env = "SKEP_RENDER", default_value = "false", value_parser = render)]
    render: Render,
    #[command(flatten)]
    strict: Strict,
}

#[derive(Debug, clap::Args)]
pub struct CrawlArgs {
    /// The first page; the crawl stays on its site
    url: String,
    #[command(flatten)]
    content: Content,
    /// Most links between the first page and another [default: 2]
    #[arg(long, env = "SKEP_MAX_DEPTH", value_name = "N")]
    max_depth: Option<u8>,
    /// Most pages [default: 20]
    #[arg(long, env = "SKEP_MAX_PAGES", value_name = "N")]
    max_pages: Option<u32>,
    /// Follow only links whose path begins like this; * is any text. May be repeated
    #[arg(long, env = "SKEP_CRAWL_INCLUDE", value_name = "PATTERN")]
    include: Vec<String>,
    /// Skip links whose path begins like this. May be repeated
    #[arg(long, env = "SKEP_CRAWL_EXCLUDE", value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Also fetch the pages in the sitemaps that robots.txt names, or else in /sitemap.xml
    #[arg(long, env = "SKEP_CRAWL_SITEMAPS")]
    sitemaps: bool,
    /// Also follow the frames inside of `noscript`
    #[arg(long, env = "SKEP_CRAWL_FRAMES")]
    frames: bool,
    /// Also fetch the pages in this sitemap
    #[arg(long, env = "SKEP_CRAWL_SITEMAP_URL", value_name = "URL")]
    sitemap_url: Option<String>,
}

#[derive(Debug, clap::Args)]
struct Content {
    /// One of markdown, text, nodes
    #[arg(long, env = "SKEP_CONTENT_FORMAT", default_value = "markdown", value_parser = format)]
    format: Format,
}

fn format(text: &str) -> Result<Format, &'static str> {
    let named = Format::NAMES.iter().find(|(name, _)| *name == text);
    named.map(|&(_, format)| format).ok_or("must be one of markdown, text, nodes")
}

fn render(text: &str) -> Result<Render, &'static str> {
    if text == "auto" {
        return Ok(Render::Auto);
    }
    text.parse::<bool>().map(Render::from).map_err(|_| "must be true, false or auto")
}

pub async fn extract(args: ExtractArgs, context: &Context) -> Result<(), Failure> {
    let ExtractArgs { source, content: Content { format }, max_nodes, render, strict } = args;
    let output = context.output;
    let path = Path::new(&source);
    let name = source.clone();
    let input = if source.contains("://") {
        Input::Url(source)
    } else if source.starts_with("file_") && !path.exists() {
        Input::FileId(source)
    } else {
        let html = formats::text::read(path, HTML_BYTES_MAX);
        let hint =
            "for another format, run `skep file upload FILE` and extract the id that it prints";
        let failure = |error| match matches!(error, TextError::Format(_)) {
            true => input::failure(path, error).with_hint(hint),
            false => input::failure(path, error),
        };
        Input::Html(html.map_err(failure)?.content)
    };
    let options = ExtractOptions { format, max_nodes, confidence: None };
    let page = context.client()?.extract_rendered(&input, options, render).await?.body;
    let mut report = Report::default();
    report.print(&name, &page.unread, output);
    let Some(content) = page.content.as_ref().filter(|_| !output.is_json()) else {
        output.json(&page)?;
        return report.check(strict);
    };
    // A page must not control the terminal.
    output.line(&content.replace(|sign: char| sign.is_control() && !"\n\t".contains(sign), ""))?;
    let tokens = page.tokens;
    let confidence = page.confidence.unwrap_or_default();
    let kept = tokens.extracted;
    let all = tokens.original;
    output.note(&format!("{kept} of {all} tokens, confidence {confidence:.2}"));
    report.check(strict)
}

pub async fn crawl(args: CrawlArgs, context: &Context) -> Result<(), Failure> {
    let crawl = NewCrawl {
        url: args.url,
        format: args.content.format,
        max_depth: args.max_depth,
        max_pages: args.max_pages,
        include: args.include,
        exclude: args.exclude,
        sitemaps: args.sitemaps,
        frames: args.frames,
        sitemap_url: args.sitemap_url,
        ..NewCrawl::default()
    };
    let job = context.client()?.crawl(&crawl).await?.body;
    if context.output.is_json() {
        return Ok(context.output.json(&job)?);
    }
    context.output.note(&format!("`skep job results {}` prints the pages", job.id));
    Ok(context.output.line(&job.id)?)
}
