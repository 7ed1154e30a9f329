//! `/console/`: the web console, out of the files in `node/console`.
//!
//! The page names the other files below a digest over all of them. So browsers can keep them for ever, and no
//! page mixes files of two builds.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::header::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY,
    CONTENT_TYPE, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use protocol::Digest;
use web::error::{HttpResult, Problem};
use web::operations::{Guards, Operations, handler};
use web::query::NoQuery;

/// Content security policy: the console loads only files of this node, and no other page can frame it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; \
                      img-src 'self' data:; connect-src 'self'; frame-ancestors 'none'; \
                      base-uri 'none'; form-action 'none'";
/// The page itself is asked for each time, since the digest in it changes with each build.
const PAGE_CACHE: &str = "no-cache";
const FILE_CACHE: &str = "public, max-age=31536000, immutable";
/// The folder under which the page names its files; the digest takes its place.
const FOLDER: &str = "\"files/";
const DIGEST_CHARACTERS: usize = 16;

macro_rules! files {
    ($($path:literal),* $(,)?) => {
        &[$(($path, include_bytes!(concat!("../../../console/", $path)).as_slice())),*]
    };
}

const PAGE: &str = include_str!("../../../console/index.html");
/// Every other file, by its path.
static FILES: &[(&str, &[u8])] = files![
    "analyses/chart.js",
    "analyses/words.js",
    "api.js",
    "app.js",
    "billing/account.js",
    "billing/chart.js",
    "billing/fields.js",
    "billing/invoices.js",
    "billing/offers.js",
    "billing/payments.js",
    "billing/words.js",
    "books/customer.js",
    "books/lists.js",
    "books/terms.js",
    "console.css",
    "documents/actions.js",
    "documents/answer.js",
    "documents/blocks.js",
    "documents/collections.js",
    "documents/content.js",
    "documents/documents.css",
    "documents/downloads.js",
    "documents/drop.js",
    "documents/hits.js",
    "documents/intake.js",
    "documents/original.js",
    "documents/redline.js",
    "documents/releases.js",
    "documents/sheet.js",
    "documents/text.js",
    "documents/versions.js",
    "fonts/barlow-400.woff2",
    "fonts/barlow-600.woff2",
    "fonts/mono-400.woff2",
    "hash.js",
    "icon.svg",
    "licences.txt",
    "lists.js",
    "markup/composer.js",
    "markup/drafts.js",
    "markup/forms.js",
    "markup/ranges.js",
    "markup/review.js",
    "markup/rounds.js",
    "markup/selection.js",
    "markup/thread.js",
    "markup/threads.js",
    "pages/account.js",
    "pages/analyses.js",
    "pages/audit.js",
    "pages/backups.js",
    "pages/billing.js",
    "pages/books.js",
    "pages/cluster.js",
    "pages/document.js",
    "pages/documents.js",
    "pages/encryption.js",
    "pages/events.js",
    "pages/extraction.js",
    "pages/incidents.js",
    "pages/job.js",
    "pages/jobs.js",
    "pages/keys.js",
    "pages/models.js",
    "pages/operators.js",
    "pages/pipelines.js",
    "pages/plans.js",
    "pages/playground.js",
    "pages/protection.js",
    "pages/quarantine.js",
    "pages/quickstart.js",
    "pages/schedules.js",
    "pages/search.js",
    "pages/signin.js",
    "pages/tenants.js",
    "pages/usage.js",
    "pages/users.js",
    "pages/watches.js",
    "pages/webhooks.js",
    "palette.js",
    "parts.js",
    "people/access.js",
    "people/agents.js",
    "people/common.js",
    "people/factor.js",
    "people/groups.js",
    "people/names.js",
    "people/pairs.js",
    "people/provider.js",
    "people/roles.js",
    "people/rules.js",
    "people/sessions.js",
    "people/sharing.js",
    "people/user.js",
    "plain.js",
    "problems.js",
    "protection/erasures.js",
    "protection/export.js",
    "protection/retention.js",
    "routes.js",
    "session.js",
    "spent.js",
    "tabs.js",
    "tenants/costs.js",
    "tenants/settings.js",
    "upload.js",
    "vendor.js",
];

static CONSOLE: LazyLock<Console> = LazyLock::new(Console::new);

/// The files as they are sent; compressed once, when the first of them is asked for.
struct Console {
    digest: String,
    page: File,
    files: BTreeMap<&'static str, File>,
}

/// A file of the console with its media type.
struct File {
    media: &'static str,
    plain: Bytes,
    /// `None` for file formats that are already compressed.
    gzip: Option<Bytes>,
}

impl Console {
    fn new() -> Self {
        let page = ("index.html", PAGE.as_bytes());
        let mut marks = Vec::new();
        for (path, content) in FILES.iter().chain([&page]) {
            marks.extend_from_slice(&Digest::of(path).0);
            marks.extend_from_slice(&Digest::of(content).0);
        }
        let mut digest = Digest::of(marks).to_string();
        digest.truncate(DIGEST_CHARACTERS);
        let page = PAGE.replace(FOLDER, &format!("\"{digest}/"));
        let files =
            FILES.iter().map(|&(path, content)| (path, File::new(path, Bytes::from(content))));
        Self { page: File::new("index.html", page.into()), files: files.collect(), digest }
    }
}

impl File {
    fn new(path: &str, plain: Bytes) -> Self {
        let (media, is_text) = match path.rsplit('.').next() {
            Some("html") => ("text/html; charset=utf-8", true),
            Some("css") => ("text/css; charset=utf-8", true),
            Some("js") => ("text/javascript; charset=utf-8", true),
            Some("svg") => ("image/svg+xml", true),
            Some("woff2") => ("font/woff2", false),
            Some(_) | None => ("text/plain; charset=utf-8", true),
        };
        let gzip = is_text.then(|| compressed(&plain)).flatten();
        Self { media, plain, gzip }
    }

    fn respond(&self, cache: &'static str, headers: &HeaderMap) -> Response {
        let always: [(HeaderName, &str); 6] = [
            (CONTENT_TYPE, self.media),
            (CACHE_CONTROL, cache),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (REFERRER_POLICY, "no-referrer"),
            (VARY, "accept-encoding"),
        ];
        match self.gzip.as_ref().filter(|_| takes_gzip(headers)) {
            Some(gzip) => (always, [(CONTENT_ENCODING, "gzip")], gzip.clone()).into_response(),
            None => (always, self.plain.clone()).into_response(),
        }
    }
}

fn compressed(plain: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(plain).ok()?;
    encoder.finish().ok().map(Bytes::from)
}

fn takes_gzip(headers: &HeaderMap) -> bool {
    accepts(headers, ACCEPT_ENCODING, "gzip")
}

/// Whether a header such as `Accept` names `wanted`, and not with a weight of 0.
fn accepts(headers: &HeaderMap, header: HeaderName, wanted: &str) -> bool {
    let accepted = headers.get_all(header).iter().filter_map(|value| value.to_str().ok());
    accepted.flat_map(|value| value.split(',')).any(|one| {
        let (name, weight) = one.split_once(';').unwrap_or((one, ""));
        let weight = weight.trim().strip_prefix("q=").and_then(|q| q.parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case(wanted) && weight.is_none_or(|weight| weight > 0.0)
    })
}

/// The routes of this file; none where the setting `http.console` is false.
pub fn operations<S: Clone + Send + Sync + 'static>(is_on: bool) -> Operations<S> {
    if !is_on {
        return Operations::new();
    }
    Operations::new()
        .with(handler!(page), Guards::OPEN.at_every_version())
        .undescribed("/", routing::any(root), Guards::OPEN.at_every_version())
        .undescribed(
            "/console",
            routing::get(async || to_the_page()),
            Guards::OPEN.at_every_version(),
        )
        .undescribed(
            "/console/{digest}/{*path}",
            routing::get(file),
            Guards::OPEN.at_every_version(),
        )
}

/// Leads a browser to the console. For other clients and methods the root stays an unknown path.
async fn root(method: Method, headers: HeaderMap) -> HttpResult {
    let is_read = method == Method::GET || method == Method::HEAD;
    let is_browser = is_read && accepts(&headers, ACCEPT, "text/html");
    is_browser.then(to_the_page).ok_or_else(Problem::not_found)
}

/// The location is relative, so that it holds behind a proxy with a prefix.
fn to_the_page() -> Response {
    (StatusCode::SEE_OTHER, [(LOCATION, "console/")]).into_response()
}

/// The web console
#[utoipa::path(get, path = "/console/", operation_id = "operations_console", tag = "operations",
    responses((status = 200, description = "The page; it asks the user to sign in", body = String,
        content_type = "text/html")))]
async fn page(_: NoQuery, headers: HeaderMap) -> Response {
    CONSOLE.page.respond(PAGE_CACHE, &headers)
}

/// Another build has other files; a page that gets a 404 here loads itself again.
async fn file(Path((digest, path)): Path<(String, String)>, headers: HeaderMap) -> HttpResult {
    let file = CONSOLE.files.get(path.as_str()).filter(|_| digest == CONSOLE.digest);
    Ok(file.ok_or_else(Problem::not_found)?.respond(FILE_CACHE, &headers))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use axum::http::HeaderValue;

    use super::*;

    /// Files that an operator's first page loads. It is the largest first page.
    const FIRST: [&str; 15] = [
        "api.js",
        "app.js",
        "console.css",
        "fonts/barlow-400.woff2",
        "fonts/barlow-600.woff2",
        "fonts/mono-400.woff2",
        "icon.svg",
        "pages/cluster.js",
        "palette.js",
        "parts.js",
        "plain.js",
        "problems.js",
        "routes.js",
        "tabs.js",
        "vendor.js",
    ];
    /// The files of a first visit as they are sent.
    const FIRST_BYTES_MAX: usize = 120_000;
    /// Names of XML and of licences; nothing is loaded from there.
    const NAMED: [&str; 1] = ["http://www.w3.org/"];

    fn collect(folder: &Path, below: &str, found: &mut BTreeSet<String>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let entry = entry.unwrap();
            let path = format!("{below}{}", entry.file_name().into_string().unwrap());
            if entry.path().is_dir() {
                collect(&entry.path(), &format!("{path}/"), found);
            } else {
                found.insert(path);
            }
        }
    }

    #[test]
    fn the_list_has_every_file_of_the_folder() {
        let mut there = BTreeSet::new();
        collect(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../console"), "", &mut there);
        let listed =
            FILES.iter().map(|(path, _)| (*path).to_owned()).chain(["index.html".to_owned()]);
        assert_eq!(listed.collect::<BTreeSet<_>>(), there);
    }

    #[test]
    fn a_first_visit_stays_within_its_budget() {
        let sent = |file: &File| file.gzip.as_ref().unwrap_or(&file.plain).len();
        let first = FIRST.iter().map(|path| sent(&CONSOLE.files[path])).sum::<usize>();
        let first = first + sent(&CONSOLE.page);
        assert!(first <= FIRST_BYTES_MAX, "{first} bytes at the first visit");
    }

    #[test]
    fn no_file_refers_to_another_host_or_breaks_the_policy() {
        let texts = FILES.iter().filter(|(path, _)| *path != "licences.txt");
        let texts =
            texts.filter_map(|(path, content)| Some((*path, std::str::from_utf8(content).ok()?)));
        for (path, text) in texts.chain([("index.html", PAGE)]) {
            let text = NAMED.iter().fold(text.to_owned(), |text, name| text.replace(name, ""));
            for wrong in ["http://", "https://", "style=", "innerHTML", "<script>"] {
                let allowed = path == "vendor.js" && wrong == "innerHTML";
                assert!(allowed || !text.contains(wrong), "{path} has {wrong}");
            }
        }
    }

    #[test]
    fn the_page_names_files_that_there_are() {
        let page = String::from_utf8(CONSOLE.page.plain.to_vec()).unwrap();
        let named: Vec<_> = page.split(&format!("\"{}/", CONSOLE.digest)).skip(1).collect();
        assert!(named.len() > 4, "{page}");
        for rest in named {
            let path = rest.split('"').next().unwrap();
            assert!(CONSOLE.files.contains_key(path), "{path}");
        }
    }

    #[test]
    fn a_console_that_is_switched_off_has_no_route() {
        let has_routes = |is_on| operations::<()>(is_on).split().0.has_routes();
        assert!(has_routes(true) && !has_routes(false));
    }

    #[test]
    fn gzip_is_sent_to_those_who_take_it() {
        let takes = |value: &'static str| {
            takes_gzip(&[(ACCEPT_ENCODING, HeaderValue::from_static(value))].into_iter().collect())
        };
        assert!(takes("gzip, deflate, br") && takes("br, GZIP;q=0.5"));
        assert!(!takes("br") && !takes("gzip;q=0") && !takes("") && !takes_gzip(&HeaderMap::new()));
    }
}
