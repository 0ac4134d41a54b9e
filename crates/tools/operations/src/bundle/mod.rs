//! `dmq cluster bundle`: an archive with the state of a cluster, for a bug report.
//!
//! | module | contents |
//! |---|---|
//! | `collect` | requests the files from the processes that respond |
//! | `redact` | removes secrets from each file |

mod collect;
mod redact;

use std::{collections::BTreeMap, io};

use flate2::{Compression, write::GzEncoder};
use runtime::clock;
use serde::Serialize;
use serde_json::Value;

pub use self::collect::BundleSources;
use self::redact::redact;

/// The directory in the archive that contains all files.
const ROOT: &str = "dmq-bundle";

/// The collected files. Its JSON form is `index.json`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Bundle {
    /// Unix milliseconds.
    created_at: u64,
    /// The release of `dmq`, and of each process that has responded.
    versions: BTreeMap<String, String>,
    /// The reason for each missing file or directory.
    pub missing: BTreeMap<String, String>,
    #[serde(skip)]
    files: BTreeMap<String, Value>,
}

impl Bundle {
    fn new(version: &str) -> Self {
        let versions = [("dmq".to_owned(), version.to_owned())].into();
        Self { created_at: clock::unix_ms(), versions, ..Self::default() }
    }

    fn add(&mut self, path: String, content: Result<Value, String>) {
        match content {
            Ok(content) => drop(self.files.insert(path, content)),
            Err(reason) => drop(self.missing.insert(path, reason)),
        }
    }

    /// Writes a `.tar.gz` archive without secrets.
    pub fn write(&self, out: impl io::Write) -> io::Result<()> {
        let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::default()));
        let index = serde_json::to_value(self)?;
        let files = self.files.iter().map(|(path, content)| (path.as_str(), content));
        for (path, content) in [("index.json", &index)].into_iter().chain(files) {
            let mut content = content.clone();
            redact(&mut content);
            let text = match content {
                Value::String(text) => text,
                Value::Array(lines) if path.ends_with(".jsonl") => {
                    lines.iter().map(|line| line.to_string() + "\n").collect()
                }
                json => format!("{json:#}\n"),
            };
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            header.set_mode(0o600);
            header.set_mtime(self.created_at / 1_000);
            archive.append_data(&mut header, format!("{ROOT}/{path}"), text.as_bytes())?;
        }
        archive.into_inner()?.finish()?.flush()
    }
}
