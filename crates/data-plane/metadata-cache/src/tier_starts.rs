//! Stores the offsets below which the tiered records of this broker's partitions are deleted.
//!
//! A deletion must succeed while the object store or a manifest is lost, so the store may have no
//! trace of it. A recovery from older metadata gets these offsets together with the logs. An
//! outdated or missing file only means that the recovery knows fewer deletions.

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc, time::Duration};

use common::{BrokerId, CollectTree, MetadataVersion, Offset, PartitionId, TopicId};
use metadata_core::State;
use runtime::{TaskKind, Tasks, atomic_file, blocking};

use crate::image::SharedImage;

const FILE_NAME: &str = "tier-starts";
const FORMAT_VERSION: u32 = 1;

/// The minimum time between two scans of the metadata, and the pause after a failed write.
const SCAN_PAUSE: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_secs(10);

type Entry = ((TopicId, PartitionId), Offset);

/// Returns the offsets in the newest readable file. Blocks.
pub fn load(data_dirs: &[PathBuf]) -> BTreeMap<(TopicId, PartitionId), Offset> {
    let readable = data_dirs.iter().filter_map(|dir| {
        let payload = atomic_file::read(&dir.join(FILE_NAME), FORMAT_VERSION).ok()??;
        serde_json::from_slice::<(MetadataVersion, Vec<Entry>)>(&payload).ok()
    });
    readable.max_by_key(|(version, _)| *version).unwrap_or_default().1.into_iter().collect_tree()
}

/// Starts the task that stores the offsets when they change.
pub fn start(tasks: &Tasks, broker: BrokerId, image: &SharedImage, data_dirs: &Arc<[PathBuf]>) {
    let image = Arc::clone(image);
    let data_dirs = Arc::clone(data_dirs);
    tasks.spawn(TaskKind::Background, "metadata.tier-starts", move |_| follow(broker, image, data_dirs));
}

async fn follow(broker: BrokerId, image: SharedImage, data_dirs: Arc<[PathBuf]>) {
    let mut stored = MetadataVersion(0);
    loop {
        let state = image.wait_for(|state| (state.version() > stored).then(|| state.clone())).await;
        let version = state.version();
        let data_dirs = Arc::clone(&data_dirs);
        match blocking::run(move || store(&data_dirs, broker, &state)).await {
            Ok(()) => stored = version,
            Err(error) => {
                tracing::warn!(event = "data_dir.no_metadata", "cannot store the starts of tiers: {error}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        tokio::time::sleep(SCAN_PAUSE).await;
    }
}

/// Writes changed offsets to the first directory that accepts them. Blocks.
fn store(data_dirs: &[PathBuf], broker: BrokerId, state: &State) -> io::Result<()> {
    let mut starts = BTreeMap::new();
    for topic in state.topics().chain(state.deleted_topics().iter().map(|deleted| &deleted.topic)) {
        for partition in &topic.partitions {
            if let Some(tier) = &partition.tier
                && tier.start > Offset(0)
                && partition.replicas.contains(&broker)
            {
                starts.insert((topic.topic_id, partition.id), tier.start);
            }
        }
    }
    if starts == load(data_dirs) {
        return Ok(());
    }
    let payload = serde_json::to_vec(&(state.version(), Vec::<Entry>::from_iter(starts)))?;
    let mut result = Ok(());
    for dir in data_dirs {
        result = atomic_file::write(&dir.join(FILE_NAME), FORMAT_VERSION, &payload);
        if result.is_ok() {
            break;
        }
    }
    result.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use common::{ClusterId, Partition, TierPointer, Topic, TopicName};
    use metadata_core::Event;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn the_newest_file_counts_even_if_a_tier_has_started_over() {
        let temporary = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let dirs = temporary.each_ref().map(|dir| dir.path().to_owned());
        let topic_id = TopicId(Uuid::nil());
        for (version, first_dir, start) in [(1, 0, 20), (2, 1, 5)] {
            let tier = Some(Box::new(TierPointer::empty(Offset(start))));
            let topic = Topic {
                topic_name: TopicName::new("orders").unwrap(),
                topic_id,
                replication_factor: 1,
                configs: BTreeMap::new(),
                partitions: vec![Partition { replicas: vec![BrokerId(1)], tier, ..Partition::default() }],
            };
            let mut state = State::new(ClusterId("test".to_owned()));
            state.evolve(MetadataVersion(version), &Event::TopicCreated { topic: Arc::new(topic) });
            store(&dirs[first_dir..], BrokerId(1), &state).unwrap();
            assert_eq!(load(&dirs), BTreeMap::from([((topic_id, PartitionId(0)), Offset(start))]));
        }
    }
}
