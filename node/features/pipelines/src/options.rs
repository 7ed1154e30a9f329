//! Reads the options of a step, and refuses those that its type does not take.

use api::anonymize::Mode;
use api::pipelines::{StepOptions, StepType};
use pages::workloads::crawl::{DEPTH_MAX, PAGES_MAX, PATTERNS_MAX, RUN_DEPTH_MAX, RUN_PAGES_MAX};
use protocol::Name;
use protocol::models::Source;
use protocol::records::RecordKey;
use web::json::{Item, Object};

/// Most attempts of a step, by itself and on request. The record of the run names the job of each.
pub(crate) const ATTEMPTS_MAX: u32 = 20;
const RETRIES_MAX: u32 = 10;
const DELAY_S_MAX: u64 = 86_400;

pub(crate) fn read(object: &mut Object<'_, '_>) -> Option<StepOptions> {
    let word = |item: Item<'_, '_>, words: &[&'static str]| {
        item.one_of(&Vec::from_iter(words.iter().map(|&word| (word, word)))).map(str::to_owned)
    };
    let patterns = |list: Item<'_, '_>| {
        let list =
            list.about("crawl: beginnings of paths; `*` is any text, and a last `$` is the end");
        list.list(0..=PATTERNS_MAX, |item| item.example("/docs/").parsed(pages::crawls::pattern))
    };
    let anonymize = jobs::anonymize::options(object);
    let mode =
        |mode| Mode::NAMES.iter().find(|(_, it)| *it == mode).map(|(name, _)| (*name).to_owned());
    Some(StepOptions {
        retries: object.optional("retries", |count| {
            count.about("Further attempts after a failure; none if absent").integer(0..=RETRIES_MAX)
        }),
        retry_delay_s: object.optional("retry_delay_s", |s| {
            s.about("The pause before each; 60 if absent").integer(0..=DELAY_S_MAX)
        }),
        max_failed_percent: object.optional("max_failed_percent", |percent| {
            percent
                .about("The step fails if more documents do; if absent 0, and for a crawl 50 by outages")
                .integer(0..=100)
        }),
        max_quarantined_percent: object.optional("max_quarantined_percent", |percent| {
            percent.about("scan: the step fails if it quarantines more").integer(0..=100)
        }),
        url: object
            .optional("url", |url| jobs::runs::url(url.about("crawl: for runs without `urls`"))),
        max_depth: object
            .optional("max_depth", |it| it.about("crawl: 2 if absent").integer(0..=RUN_DEPTH_MAX)),
        max_pages: object
            .optional("max_pages", |it| it.about("crawl: 20 if absent").integer(1..=RUN_PAGES_MAX)),
        include: object.optional("include", patterns),
        exclude: object.optional("exclude", patterns),
        sitemaps: object
            .optional("sitemaps", |it| it.about("crawl: also read the sitemaps").boolean()),
        render: object.optional("render", pages::extract::render),
frames: object.optional("frames", |it| it.about("crawl: also follow frames").boolean()),
allow_partial: object.optional("allow_partial", |it| it.about("crawl: the run completes although a limit has cut it short").boolean()),
prune: object.optional("prune", |it| it.about("store: delete the documents of pages that are gone").boolean()),
max_deleted_percent: object.optional("max_deleted_percent", |it| it.about("store: the step fails if it would prune more; 25 if absent").integer(0..=100)),
depth: object.optional("depth", |it| word(it.about("scan"), &["fast", "thorough"])),
        source: object
            .optional("source", |it| word(it.about("scan"), &Source::ALL.map(Source::name))),
        mode: anonymize.as_ref().and_then(|options| mode(options.mode)),
        entities: anonymize.map(|it| Vec::from_iter(it.entities)).filter(|all| !all.is_empty()),
        collection: object.optional("collection", |name| {
            name.about("store")
                .example("contracts")
                .parsed(RecordKey::parse)
                .map(|it| it.to_string())
        }),
        restricted: object
            .optional("restricted", |it| it.about("store: restrict the documents").boolean()),
        model: object.optional("model", |name| {
            name.about("embed, rebuild_index: an encoder")
                .parsed(Name::parse)
                .map(|it| it.to_string())
        }),
    })
}

/// The first option that a type does not take.
pub(crate) fn unfit(kind: StepType, options: &StepOptions) -> Option<String> {
    let of_type: &[&str] = match kind {
        StepType::Extract => &["render"],
        StepType::Crawl => &[
            "url",
            "max_depth",
            "max_pages",
            "include",
            "exclude",
            "sitemaps",
            "frames",
            "allow_partial",
            "render",
        ],
        StepType::Scan => &["depth", "source", "max_quarantined_percent"],
        StepType::Anonymize => &["entities", "mode"],
        StepType::Store => &["collection", "restricted", "prune", "max_deleted_percent"],
        StepType::Embed | StepType::RebuildIndex => &["model"],
    };
    let taken = [of_type, &["retries", "retry_delay_s", "max_failed_percent"]].concat();
    serde_json::json!(options)
        .as_object()?
        .keys()
        .find(|name| !taken.contains(&name.as_str()))
        .cloned()
}

/// Whether nodes before [`ProtocolRange::SITES`](protocol::versions::ProtocolRange::SITES) would misread the options.
pub(crate) fn are_of_sites(options: &StepOptions) -> bool {
    [options.frames, options.allow_partial, options.prune].iter().any(Option::is_some)
        || options.render.is_some()
        || options.max_pages > Some(PAGES_MAX)
        || options.max_depth > Some(DEPTH_MAX)
}
