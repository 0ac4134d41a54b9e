//! The scripts and styles of the pages.
//!
//! They are embedded in the binary. Their path contains a hash of all of them, so browsers can
//! cache them indefinitely, and a new release takes effect immediately.

use std::{collections::BTreeMap, fs, io::Write as _, path::PathBuf, sync::Arc};

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, header},
    response::{Html, IntoResponse as _, Response},
};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http_api::{ErrorCode, Problem};
use http_server::{PathParams, ProblemResponse};
use runtime::blocking;
use sha2::{Digest as _, Sha256};

use crate::bundle::bundle;

/// The single HTML page, which loads all other assets.
const PAGE: &str = "index.html";

/// The text in [`PAGE`] that is replaced with the path of the assets.
const ASSETS_PATH: &str = "{assets}";

/// The script that [`PAGE`] loads. Browsers receive it bundled with all its imports.
const MAIN_SCRIPT: &str = "app.js";

/// Number of hash bytes used in asset paths.
const HASH_BYTES: usize = 8;

macro_rules! embed {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../assets/", $name))),)*]
    };
}

/// All files, keyed by name.
const FILES: &[(&str, &str)] = embed![
    "index.html" "console.css" "icon.svg" "app.js" "actions.js" "api.js" "brokers.js" "charts.js"
    "clients.js" "connections.js" "dialog.js" "drills.js" "earlier.js" "elections.js" "events.js" "failover.js"
    "format.js" "frame.js" "group.js" "groups.js" "jobs.js" "keys.js" "lists.js" "live.js" "login.js"
    "logs.js" "overview.js" "palette.js" "past.js" "problems.js" "quorum.js" "readers.js" "records.js"
    "report.js" "search.js" "histogram.js" "start.js" "state.js" "throughput.js" "timeline.js" "topic.js" "topics.js"
    "settings.js" "deleted.js" "columns.js" "delays.js"
    "view.js" "enqueue.js" "decoding.js" "difference.js" "schemas.js"
    "mirrors.js" "moves.js" "tiers.js" "transactions.js" "refusal.js" "sections.js"
    "audit.js" "grants.js" "names.js" "permissions.js" "quotas.js" "users.js"
];

/// The files that browsers load.
#[derive(Debug)]
pub(crate) struct Assets {
    embedded: BTreeMap<&'static str, Asset>,
    hash: String,
    /// A directory that replaces the embedded files, for development. Browsers then load each
    /// module on its own.
    directory: Option<PathBuf>,
}

#[derive(Debug)]
struct Asset {
    plain: Bytes,
    compressed: Bytes,
}

impl Assets {
    /// Compresses the embedded files. If `directory` is set, files are read from it on each request
    /// instead.
    pub(crate) fn new(directory: Option<PathBuf>) -> Self {
        let mut hash = Sha256::new();
        for (name, content) in FILES {
            hash.update(name);
            hash.update(content);
        }
        let mut hash = hex::encode(hash.finalize());
        hash.truncate(2 * HASH_BYTES);
        let script = bundle(MAIN_SCRIPT, FILES).expect("a test joins the same files");
        let others = FILES.iter().filter(|(name, _)| !name.ends_with(".js"));
        let others =
            others.map(|(name, content)| (*name, Asset::new(Bytes::from_static(content.as_bytes()))));
        let embedded = others.chain([(MAIN_SCRIPT, Asset::new(script.into()))]).collect();
        Self { embedded, hash, directory }
    }

    /// Returns a file. `None` if no file has this name.
    async fn read(&self, name: &str) -> Option<Bytes> {
        let Some(directory) = &self.directory else {
            return self.embedded.get(name).map(|asset| asset.plain.clone());
        };
        // Only known names reach the file system.
        let (known, _) = FILES.iter().find(|(known, _)| *known == name)?;
        let path = directory.join(known);
        blocking::run(move || fs::read(path)).await.ok().map(Bytes::from)
    }

    /// Returns the HTML page, which is the same for every path.
    pub(crate) async fn page(&self) -> Response {
        let page = self.read(PAGE).await.unwrap_or_default();
        let page = String::from_utf8_lossy(&page).replace(ASSETS_PATH, &format!("/assets/{}", self.hash));
        ([(header::CACHE_CONTROL, "no-cache")], Html(page)).into_response()
    }
}

impl Asset {
    fn new(plain: Bytes) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let compressed = encoder.write_all(&plain).and_then(|()| encoder.finish());
        Self { plain, compressed: compressed.expect("writing to a vector cannot fail").into() }
    }
}

/// `GET /assets/{hash}/{name}`
pub(crate) async fn get(
    State(assets): State<Arc<Assets>>,
    PathParams((hash, name)): PathParams<(String, String)>,
    request_headers: HeaderMap,
) -> Result<Response, ProblemResponse> {
    let content = assets.read(&name).await.filter(|_| hash == assets.hash && name != PAGE);
    let Some(content) = content else {
        let detail = format!("this version of the console has no file `{name}`; reload the page");
        return Err(Problem::new(ErrorCode::NotFound, detail).into());
    };
    let mut response = match assets.embedded.get(name.as_str()) {
        Some(asset) if assets.directory.is_none() && accepts_gzip(&request_headers) => {
            ([(header::CONTENT_ENCODING, "gzip")], asset.compressed.clone()).into_response()
        }
        _ => content.into_response(),
    };
    let cache = if assets.directory.is_none() { "public, max-age=31536000, immutable" } else { "no-store" };
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type(&name)));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(cache));
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    Ok(response)
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    accepted.flat_map(|value| value.split(',')).any(|encoding| encoding.trim() == "gzip")
}

fn media_type(name: &str) -> &'static str {
    match name.rsplit_once('.') {
        Some((_, "js")) => "text/javascript; charset=utf-8",
        Some((_, "css")) => "text/css; charset=utf-8",
        Some((_, "svg")) => "image/svg+xml",
        _ => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The limit for everything that a browser loads.
    const COMPRESSED_BYTES_MAX: usize = 150 << 10;

    /// The maximum number of lines of a formatted script.
    const LINES_MAX: usize = 600;

    /// The same for the styles, which have one property on each line.
    const STYLE_LINES_MAX: usize = 2_000;

    #[test]
    fn the_files_are_small() {
        let assets = Assets::new(None);
        let size: usize = assets.embedded.values().map(|asset| asset.compressed.len()).sum();
        assert!(size <= COMPRESSED_BYTES_MAX, "{size} bytes");
        for (name, content) in FILES {
            let lines = content.lines().count();
            let max = if *name == "console.css" { STYLE_LINES_MAX } else { LINES_MAX };
            assert!(lines <= max, "{name} has {lines} lines");
        }
    }

    #[test]
    fn all_files_are_embedded() {
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/assets");
        let mut names: Vec<String> = fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| !name.ends_with(".d.ts"))
            .collect();
        names.sort();
        let mut embedded: Vec<&str> = FILES.iter().map(|(name, _)| *name).collect();
        embedded.sort_unstable();
        assert_eq!(names, embedded);
    }

    #[tokio::test]
    async fn files_for_development_come_from_the_directory() {
        let assets = Assets::new(Some(PathBuf::from("/does-not-exist")));
        assert_eq!(assets.read("app.js").await, None);
        assert_eq!(assets.read("../Cargo.toml").await, None);
        assert!(Assets::new(None).read("app.js").await.is_some());
    }
}
