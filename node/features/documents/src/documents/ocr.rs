//! Drives the OCR of the documents of the shards that this node owns. Each step offers some pages to the workers and
//! stores their results. The timer stays due until the document has its version, so a new owner goes on from there.

use std::time::Duration;

use actors::admission::may_work;
use actors::indexes::{offer, unless_lost};
use base::grant::Grant;
use fetch::parsers;
use formats::Options;
use formats::ocr::{Recognition, Recognitions};
use futures::future::join_all;
use jobs::uploads::{WholeText, layout, whole_text};
use protocol::audit::RequestInfo;
use protocol::derived::{Task, Work};
use protocol::documents::{Change, Origin, PendingScan, Scan, Source, TEXT_CHARS_MAX, Update};
use protocol::records::Transaction;
use protocol::records::timers::Queue;
use tracing::warn;
use web::error::{Code, Problem, internal};
use web::sweep::Sweep;
use web::timers::{AfterRestore, Due, TimerQueue};

use super::store::change_as_system;

pub(crate) const TIMERS: TimerQueue = TimerQueue {
    queue: Queue::Ocr,
    running_max: 4,
    after_restore: AfterRestore::Runs,
    step: |due| Box::pin(step(due)),
};

/// The pages of a step for each slot with Tesseract. The failure of an owner loses one step.
const SLOT_PAGES: usize = 4;
const STEP_PAGES_MAX: usize = 128;
/// The usual time of a page, for the fair shares.
const PAGE_TIME: Duration = Duration::from_secs(3);
/// The pause while the tenant may not work, no node has Tesseract, or all pages of a step fail.
const PAUSE: Duration = Duration::from_secs(3);

async fn step(Due { app, group, tenant, id }: Due) -> Result<Duration, Problem> {
    let Ok(grant) = may_work(&group.view(), tenant) else { return Ok(PAUSE) };
    let sweep = Sweep::new(app, group, tenant);
    let Some((mut scan, version)) = sweep.find::<PendingScan>(id.key)? else { return Ok(PAUSE) };
    if scan.pages.is_empty() {
        return finish(&sweep, grant, &scan).await.map(|()| Duration::ZERO);
    }
    let slots: u32 = sweep.app.system.workers.ocr_slots().values().sum();
    let pages = scan.pages.iter().take((SLOT_PAGES * slots as usize).min(STEP_PAGES_MAX));
    let read = join_all(pages.map(|&page| read_page(&sweep, &scan, page))).await;
    let read: Recognitions = read.into_iter().flatten().collect();
    if read.is_empty() {
        return Ok(PAUSE);
    }
    scan.pages.retain(|page| !read.contains_key(page));
    scan.results.push(sweep.app.system.blobs.put_json(grant, &read).await?);
    let mut transaction = Transaction::default();
    transaction.replace(&scan, version).map_err(internal)?;
    sweep.commit(transaction).await.map(|_| Duration::ZERO)
}

/// `None` if the page has to be offered again.
async fn read_page(sweep: &Sweep, scan: &PendingScan, page: u32) -> Option<(u32, Recognition)> {
    let Sweep { app, group, tenant, .. } = sweep;
    let work = Work::Ocr { file: scan.file, page };
    let task =
        Task { tenant: *tenant, work, texts: Vec::new(), time_us: PAGE_TIME.as_micros() as u64 };
    let results = offer(&app.system.router, group, task).await;
    let results = results.inspect_err(
        |error| warn!(%tenant, document = %scan.document, page, error, "page not read yet"),
    );
    let json: Vec<u8> = results.ok()?.pop()?.into_iter().map(i8::cast_unsigned).collect();
    Some((page, serde_json::from_slice(&json).ok()?))
}

/// Gives the document the text with all pages.
async fn finish(sweep: &Sweep, grant: Grant, scan: &PendingScan) -> Result<(), Problem> {
    let app = &sweep.app;
    let sha256 = scan.sha256.clone();
    let (text, origin) = match whole(sweep, grant, scan).await {
        Ok(mut whole) => {
            let layout = layout(
                app,
                grant,
                &mut whole,
                Source { sha256, has_ocr: true, ..Source::default() },
            )
            .await?;
            (
                Some(whole.text),
                Origin { layout, scan: Some(Scan::End { base: scan.base }), ..Origin::default() },
            )
        }
        Err(problem)
            if matches!(problem.code(), Code::Validation | Code::TooLarge | Code::ContentLost) =>
        {
            let failed = Scan::Fail { sha256, reason: problem.message().to_owned() };
            (None, Origin { scan: Some(failed), ..Origin::default() })
        }
        Err(problem) => return Err(problem),
    };
    let change = Change::Update {
        id: scan.document,
        if_version: None,
        update: Update { text, origin, ..Update::default() },
    };
    change_as_system(
        app,
        grant,
        &change,
        RequestInfo::of_system(format!("/v1/documents/{}/text", scan.document)),
    )
    .await
}

async fn whole(sweep: &Sweep, grant: Grant, scan: &PendingScan) -> Result<WholeText, Problem> {
    let blobs = sweep.app.system.blobs.of(sweep.tenant);
    let mut pages = Recognitions::new();
    for &results in &scan.results {
        // The pages of lost results stay unread.
        pages.extend(unless_lost(blobs.json::<Recognitions>(results).await)?.unwrap_or_default());
    }
    let file = super::content_of(scan.document, blobs.get(scan.file).await)?;
    let options =
        Options { ocr: Some(pages), characters_max: Some(TEXT_CHARS_MAX), ..Options::of_import() };
    whole_text(parsers::read(grant, parsers::Content::Memory(file), options), "").await
}
