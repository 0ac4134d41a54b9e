//! A broker's copy of the metadata on disk.
//!
//! The broker never acts on this copy. It lets `dmq metadata recover` find current metadata after
//! all brokers have restarted, and its position exposes a quorum whose databases are older copies.
//!
//! The payload is a header line in JSON, followed by the records of a snapshot as a JSON array,
//! compressed with Zstandard.

use std::{
    convert::Infallible,
    io::{self, BufWriter},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use common::QuorumId;
use metadata_core::{MetadataPosition, State};
use runtime::{TaskKind, Tasks, atomic_file, blocking};
use serde::{Deserialize, Serialize, Serializer as _};
use tokio::time::{Instant, sleep, timeout};

use crate::image::SharedImage;

const FILE_NAME: &str = "metadata-snapshot";
const FORMAT_VERSION: u32 = 1;
const COMPRESSION_LEVEL: i32 = 1;

/// A pause lasts this many times as long as the write before it, which bounds the share of CPU
/// time and disk time.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time for the last write. A disk that hangs must not delay the shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header {
    quorum_id: QuorumId,
    position: MetadataPosition,
}

/// The content of a file.
#[derive(Debug)]
pub struct StoredImage {
    header: Header,
    compressed: Vec<u8>,
}

impl StoredImage {
    /// Returns the newest readable copy of this quorum's metadata. Blocks.
    pub fn load(data_dirs: &[PathBuf], quorum_id: QuorumId) -> Option<Self> {
        let readable = data_dirs.iter().filter_map(|dir| {
            Self::read(dir).unwrap_or_else(|error| {
                tracing::warn!(event = "data_dir.no_metadata", "ignoring the stored metadata: {error}");
                None
            })
        });
        readable.filter(|it| it.header.quorum_id == quorum_id).max_by_key(|it| it.position().version)
    }

    fn read(data_dir: &Path) -> io::Result<Option<Self>> {
        let payload = atomic_file::read(&data_dir.join(FILE_NAME), FORMAT_VERSION);
        let Some(payload) = payload.map_err(io::Error::other)? else { return Ok(None) };
        let mut parts = payload.splitn(2, |byte| *byte == b'\n');
        let header = serde_json::from_slice(parts.next().unwrap_or_default())?;
        Ok(Some(Self { header, compressed: parts.next().unwrap_or_default().to_vec() }))
    }

    /// Returns the last change in this copy.
    pub fn position(&self) -> MetadataPosition {
        self.header.position
    }

    /// Returns a JSON array of [`metadata_core::Record`]. Blocks.
    ///
    /// # Errors
    /// Returns an error if the records cannot be decompressed.
    pub fn to_json(&self) -> io::Result<Vec<u8>> {
        zstd::decode_all(self.compressed.as_slice())
    }
}

/// Starts the task that stores the image after each change, and at the shutdown.
pub fn start(tasks: &Tasks, image: &SharedImage, data_dirs: &Arc<[PathBuf]>) {
    let mut writer = ImageWriter {
        image: Arc::clone(image),
        data_dirs: Arc::clone(data_dirs),
        stored: image.position(),
        is_failing: false,
    };
    tasks.spawn(TaskKind::Storage, "metadata.store", move |stop| async move {
        let mut pause = Duration::ZERO;
        loop {
            let is_last = stop.or(writer.wait_for_change(pause)).await.is_none();
            let started = Instant::now();
            let mut write = std::pin::pin!(writer.write());
            let has_ended =
                stop.or(&mut write).await.is_some() || timeout(SHUTDOWN_TIMEOUT, write).await.is_ok();
            if is_last || !has_ended {
                return Ok::<(), Infallible>(());
            }
            pause = (started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
        }
    });
}

struct ImageWriter {
    image: SharedImage,
    data_dirs: Arc<[PathBuf]>,
    stored: MetadataPosition,
    /// Whether the last write failed. Only the first failure is logged.
    is_failing: bool,
}

impl ImageWriter {
    async fn wait_for_change(&self, pause: Duration) {
        sleep(pause).await;
        self.image.wait_for(|state| (state.version() > self.stored.version).then_some(())).await;
    }

    async fn write(&mut self) {
        let changed = self.image.snapshot().filter(|(_, position)| *position != self.stored);
        let Some((state, position)) = changed else { return };
        let data_dirs = Arc::clone(&self.data_dirs);
        let result = blocking::run(move || store(&data_dirs, &state, position)).await;
        match &result {
            Ok(()) => self.stored = position,
            Err(_) if self.is_failing => {}
            Err(error) => tracing::warn!(
                event = "data_dir.no_metadata",
                "cannot store the metadata, so a recovery of the quorum may use an older copy: {error}",
            ),
        }
        self.is_failing = result.is_err();
    }
}

/// Writes the file to the first directory that accepts it. Blocks.
fn store(data_dirs: &[PathBuf], state: &State, position: MetadataPosition) -> io::Result<()> {
    let Some(quorum_id) = state.quorum_id() else { return Ok(()) };
    let mut header = serde_json::to_vec(&Header { quorum_id, position })?;
    header.push(b'\n');
    let mut encoder = BufWriter::new(zstd::Encoder::new(header, COMPRESSION_LEVEL)?);
    serde_json::Serializer::new(&mut encoder).collect_seq(state.records())?;
    let payload = encoder.into_inner()?.finish()?;
    let mut result = Ok(());
    for dir in data_dirs {
        // The records contain the keys that are derived from passwords.
        result = atomic_file::write_private(&dir.join(FILE_NAME), FORMAT_VERSION, &payload);
        if result.is_ok() {
            break;
        }
    }
    result.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, MetadataVersion};
    use metadata_core::{Event, Record};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_newest_readable_copy_of_the_own_quorum_is_loaded() {
        let temporary = tempfile::tempdir().unwrap();
        let dirs = ["missing", "a", "b", "c"].map(|name| temporary.path().join(name));
        dirs[1..].iter().for_each(|dir| std::fs::create_dir(dir).unwrap());
        let [own, other] = [1, 2].map(|id| QuorumId(Uuid::from_u128(id)));
        for (first, quorum_id, version) in [(0, own, 5), (2, own, 7), (3, other, 9)] {
            let version = MetadataVersion(version);
            let mut state = State::new(ClusterId("test".to_owned()));
            state.evolve(version, &Event::QuorumIdAssigned { quorum_id });
            store(&dirs[first..], &state, MetadataPosition { version, time_ms: Some(1), timeline: Some(2) })
                .unwrap();
        }
        let loaded = StoredImage::load(&dirs, own).unwrap();
        let records: Vec<Record> = serde_json::from_slice(&loaded.to_json().unwrap()).unwrap();
        assert_eq!(State::from_copy(records).unwrap().version(), MetadataVersion(7));

        std::fs::write(dirs[2].join(FILE_NAME), "damaged").unwrap();
        assert_eq!(StoredImage::load(&dirs, own).unwrap().position().to_string(), "5@1/2");
    }
}
