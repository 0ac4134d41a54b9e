//! Drills that back up and restore the workload topic while brokers are killed. At the end, the
//! restored topic must have the same records as the original.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use backup::{
    BackupError, Controllers,
    create::{CreateOptions, create},
    cut::Source,
    manifest::Manifest,
    restore::{RestoreOptions, plan::RestorePlan, restore},
    verify::verify,
};
use common::{BrokerStatus, Offset, PartitionId};
use drill::{
    DEADLINE, DrillError, DrillRun, broker_name, connect, drills::partition_leaders::find_leader,
    kafka_addresses, patient_client, progress, topics,
};
use feature_state::BACKUP_FEATURES;
use object_storage::ObjectStorage;
use runtime::clock;
use tempfile::TempDir;
use tokio::time::sleep;

use super::tiers::require_replicas;
use crate::{
    steps::topics::check_copied_topic,
    topic_content::{CopiedOffsets, TopicContent},
};

/// Pause before resuming a restore after an error.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The backups of the workload topic.
struct TopicBackups {
    cluster: Source,
    topic: String,
    storage: ObjectStorage,
    /// The directory that holds the backups.
    _directory: TempDir,
}

/// Kills `kills` brokers, each at the start of a backup. Then creates a complete backup and
/// restores it.
pub(crate) async fn back_up(run: &mut DrillRun<'_>, kills: usize) -> Result<(), DrillError> {
    require_replicas(run)?;
    let backups = TopicBackups::open(run).await?;
    for number in 1..=kills {
        let created = kill_during(run, &format!("backup {number}/{kills}"), backups.create()).await?;
        // A partition without a leader can make a backup incomplete, but never wrong.
        match created {
            Ok(manifest) => backups.check_objects(run, &manifest).await?,
            Err(error) => progress!("no backup was created: {error}"),
        }
    }
    let manifest = backups.create_complete(run).await?;
    let copy = format!("{}-restored", backups.topic);
    backups.restore(&manifest, &copy).await?;
    backups.compare(run, &manifest, &copy).await
}

/// Creates a backup and restores it `kills` times, killing a broker at the start of each restore.
pub(crate) async fn restore_and_compare(run: &mut DrillRun<'_>, kills: usize) -> Result<(), DrillError> {
    require_replicas(run)?;
    let backups = TopicBackups::open(run).await?;
    let manifest = backups.create_complete(run).await?;
    for number in 1..=kills {
        let copy = format!("{}-restored-{number}", backups.topic);
        let restoration = backups.restore(&manifest, &copy);
        kill_during(run, &format!("restoration {number}/{kills}"), restoration).await??;
        backups.compare(run, &manifest, &copy).await?;
    }
    Ok(())
}

/// Kills a broker that leads partitions, and then runs `operation`. Restarts the broker once writes
/// have resumed.
async fn kill_during<T>(
    run: &mut DrillRun<'_>,
    name: &str,
    operation: impl Future<Output = T>,
) -> Result<T, DrillError> {
    let (victim, partitions) = find_leader(run).await?;
    let broker = broker_name(victim);
    progress!("{name}: kill {broker}");
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.kill(&broker).await?;
    let restart = async {
        run.measure_record_outage(fault, &partitions).await?;
        run.cluster.start(&broker).await?;
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        run.wait_until_in_sync().await
    };
    let (result, restarted) = tokio::join!(operation, restart);
    restarted.map(|()| result)
}

impl TopicBackups {
    async fn open(run: &DrillRun<'_>) -> Result<Self, DrillError> {
        let metadata = patient_client(&run.observer);
        let http = run.observer.http().clone();
        let directory = tempfile::Builder::new().prefix("dmq-backups-").tempdir()?;
        let storage = ObjectStorage::open(&directory.path().to_string_lossy(), []);
        Ok(Self {
            cluster: Source::find(Controllers { metadata, http }).await?,
            topic: run.record_topic().await?.topic_name.to_string(),
            storage: storage.map_err(DrillError::failed)?,
            _directory: directory,
        })
    }

    async fn create(&self) -> Result<Manifest, BackupError> {
        let topics = [self.topic.clone()].into();
        let options = CreateOptions { topics, now_ms: clock::unix_ms(), ..CreateOptions::default() };
        Ok(create(BACKUP_FEATURES, &self.cluster, &self.storage, &options).await?.manifest)
    }

    /// Creates a backup while all brokers are running. It must contain all current records.
    async fn create_complete(&self, run: &mut DrillRun<'_>) -> Result<Manifest, DrillError> {
        let ends = run.record_ends().await?;
        let begun = Instant::now();
        let manifest = self.create().await.map_err(DrillError::failed)?;
        run.add_timing("a backup takes", begun.elapsed());
        let backed_up = self.ends(&manifest);
        let is_complete = manifest.is_complete()
            && ends.iter().all(|(partition, end)| backed_up.get(partition) >= Some(end));
        run.check("a backup has all records from before its start", is_complete, || {
            let missing: Vec<_> = manifest.partitions().flat_map(|partition| &partition.missing).collect();
            format!("it ends at {backed_up:?}, the topic had {ends:?}; missing: {missing:?}")
        });
        self.check_objects(run, &manifest).await?;
        Ok(manifest)
    }

    /// The backup's end offset in each partition.
    fn ends(&self, manifest: &Manifest) -> BTreeMap<PartitionId, Offset> {
        let partitions = manifest.topic(&self.topic).into_iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| (partition.partition, partition.end)).collect()
    }

    /// Checks the objects of a backup against their checksums.
    async fn check_objects(&self, run: &mut DrillRun<'_>, manifest: &Manifest) -> Result<(), DrillError> {
        let verified = verify(BACKUP_FEATURES, &self.storage, manifest, None, false)
            .await
            .map_err(DrillError::failed)?;
        run.check("backups are intact", verified.damage.is_empty(), || verified.damage.join("; "));
        Ok(())
    }

    /// Restores the topic under the name `copy`. Resumes after errors, as an operator would with
    /// `--resume`.
    async fn restore(&self, manifest: &Manifest, copy: &str) -> Result<(), DrillError> {
        let begun = Instant::now();
        let mut resume = false;
        loop {
            let options = RestoreOptions {
                topics: vec![self.topic.clone()],
                new_name: Some(copy.to_owned()),
                resume,
                ..RestoreOptions::default()
            };
            match self.try_restore(manifest, &options).await {
                Ok(()) => return Ok(()),
                Err(error) if begun.elapsed() >= DEADLINE => return Err(DrillError::failed(error)),
                Err(error) => progress!("the restoration continues after an error: {error}"),
            }
            resume = true;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_restore(&self, manifest: &Manifest, options: &RestoreOptions) -> Result<(), BackupError> {
        let plan = RestorePlan::new(BACKUP_FEATURES, &self.cluster, &self.storage, manifest, options).await?;
        let report = |_: &str| ();
        restore(&self.cluster, &self.storage, manifest, &plan, options, &report).await.map(drop)
    }

    /// Compares the restored topic with the original, and deletes it if both are equal.
    async fn compare(
        &self,
        run: &mut DrillRun<'_>,
        manifest: &Manifest,
        copy: &str,
    ) -> Result<(), DrillError> {
        let bootstrap = kafka_addresses(&run.observer).await?;
        let ends = self.ends(manifest);
        let original = TopicContent::read(connect(&bootstrap), &self.topic, &ends, DEADLINE).await?;
        let restored = TopicContent::read(connect(&bootstrap), copy, &ends, DEADLINE).await?;
        progress!("compares {} records with {copy}", original.count());
        let differences = original.compare(&restored, CopiedOffsets::Equal);
        check_copied_topic(run, &differences);
        if differences.is_empty() {
            topics::delete(&patient_client(&run.observer), copy).await?;
        }
        Ok(())
    }
}
