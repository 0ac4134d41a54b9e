//! A broker. Its logs are on a simulated disk. Its small files can live in a real directory,
//! because the broker syncs them before relying on them.

use std::{
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use broker::{Broker, Options, Settings};
use commit_log::disk::sim::{Fault, SimDisk};
use common::{BrokerId, Mutant, Offset, PartitionId};
use fastrand::Rng;
use runtime::atomic_file;
use settings::services_json::join_paths;

use super::{
    DiskContent, ServerMain,
    broker_files::{self, BrokerFiles},
    closed_segments::ClosedSegments,
    object_store,
    observed_disk::{DiskObserver, ObservedDisk},
};
use crate::{
    altered_files::Alteration,
    durability::SyncedRecords,
    effects::Effect,
    faults::StoreFault,
    features::Feature,
    machine::Process,
    plan::{Plan, stream},
    records::{PARTITIONS, TOPIC},
};

/// Returns the settings shared by all brokers, with short group sessions and few partitions for
/// internal topics.
pub(crate) fn settings_of_plan(plan: &Plan) -> Vec<String> {
    let mut settings = lab::short_group_sessions();
    settings.extend([
        format!("replica.lag.time.max.ms={}", plan.replica_lag_ms),
        format!("max.incremental.fetch.session.cache.slots={}", plan.fetch_sessions),
        "offsets.topic.num.partitions=3".to_owned(),
        "transaction.state.log.num.partitions=3".to_owned(),
        "share.coordinator.state.topic.num.partitions=3".to_owned(),
        // Allow more deliveries, since responses can be lost repeatedly.
        "group.share.delivery.count.limit=10".to_owned(),
    ]);
    if let Some(segment_ms) = plan.segment_ms {
        settings
            .extend([format!("log.roll.ms={segment_ms}"), format!("log.cleaner.backoff.ms={segment_ms}")]);
    }
    if plan.has(Feature::Cleanup) {
        settings.push("log.retention.check.interval.ms=500".to_owned());
        settings.extend(plan.segment_ms.is_none().then(|| "log.cleaner.backoff.ms=500".to_owned()));
    }
    if plan.has(Feature::Tiers) {
        settings.push("remote.storage.url=s3://simulated".to_owned());
    }
    if plan.has(Feature::ShortTombstones) {
        settings.push("log.cleaner.delete.retention.ms=1000".to_owned());
    }
    if plan.has_bit_rot() {
        // Both readers and the scrubber get a chance to find the damage.
        settings.extend(["log.cache.bytes=0".to_owned(), "log.scrub.interval.ms=5000".to_owned()]);
    }
    settings
}

/// Returns the settings of a broker of the cluster that the file `services` describes. Its small
/// files are in `data_dir`. `set` contains settings as `name=value`.
///
/// # Errors
/// Returns an error if the configuration is invalid.
pub(crate) fn load_settings(
    id: u16,
    services: &Path,
    data_dir: &Path,
    set: Vec<String>,
) -> Result<Settings, String> {
    let options = Options {
        id: BrokerId(id.into()),
        services: Some(services.to_owned()),
        host: None,
        advertised_host: None,
        rack: None,
        port: None,
        kafka_port: None,
        advertised_kafka_port: None,
        listeners: Vec::new(),
        advertised_listeners: Vec::new(),
        data_dir: vec![join_paths([data_dir.to_string_lossy()]).into()],
        file_delete_delay_ms: 60_000,
        // The free space of the real disk must not influence a run.
        min_free_bytes: 0,
        // A planned restart is a fault, which must also hit partitions that lack other replicas.
        shutdown_wait_ms: 0,
        controlled_shutdown_timeout_ms: 5_000,
        allowed_hosts: Vec::new(),
        set,
    };
    Settings::load(&options).map_err(|error| error.to_string())
}

/// A broker.
pub(crate) struct BrokerServer {
    /// The settings of the next process.
    pub(crate) settings: Settings,
    disk: SimDisk,
    observer: DiskObserver,
    /// Whether to copy the disk at each start.
    keeps_copy: bool,
    /// The earlier versions of the files, oldest first.
    copies: Vec<BrokerFiles>,
    /// The changes of the files before the next start.
    alterations: Vec<Alteration>,
    /// Whether the disk was replaced.
    has_other_disk: bool,
    /// When the disk-full fault ends, if one is active.
    full_until_ms: Option<u64>,
    /// When the fault of the object store ends, if one is active.
    store_fault_until_ms: Option<u64>,
    /// Determines which data survives a power failure.
    random: Rng,
}

impl BrokerServer {
    pub(crate) fn new(id: u16, plan: &Plan, settings: Settings, synced: SyncedRecords) -> Self {
        Self {
            settings,
            disk: empty_disk(),
            observer: DiskObserver::new(id, synced),
            keeps_copy: plan.restores_disk(id),
            copies: Vec::new(),
            alterations: Vec::new(),
            has_other_disk: false,
            full_until_ms: None,
            store_fault_until_ms: None,
            random: stream(plan.seed, id.into()),
        }
    }

    pub(super) fn start(&mut self, process: Process) -> io::Result<ServerMain> {
        if self.keeps_copy {
            let intact = self.copy_files()?;
            if !self.alterations.is_empty() {
                let mut files = intact.clone();
                self.alterations.drain(..).for_each(|alteration| alteration.apply(&mut files, &self.copies));
                self.replace_files(&files)?;
            }
            self.copies.extend((!intact.is_empty()).then_some(intact));
        }
        let disk = ObservedDisk { disk: self.disk.with_check(assert_may_block), ..self.observed_disk() };
        let settings = Settings { log_disk: Arc::new(disk), ..self.settings.clone() };
        Ok(Box::pin(async move {
            let broker = Broker::start(settings, &process.tasks).await?;
            broker.serve(&process.tasks).await
        }))
    }

    fn observed_disk(&self) -> ObservedDisk {
        ObservedDisk { disk: self.disk.clone(), observer: self.observer.clone() }
    }

    pub(super) fn crash(&mut self, is_power_cut: bool) {
        let remaining = self.disk.fork();
        if is_power_cut {
            remaining.reboot(self.random.u64(..));
            self.observer.cut_power();
        }
        // Prevent the old process's destructors from writing.
        self.disk.fail_after(0, Fault::PowerCut);
        self.disk = remaining;
    }

    pub(super) fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// Whether the controllers can refuse the current process, because its disk was replaced.
    pub(super) fn may_fail(&self) -> bool {
        self.has_other_disk
    }

    pub(super) fn has_altered_files(&self) -> bool {
        self.observer.has_altered_files()
    }

    pub(crate) fn copy_files(&self) -> io::Result<BrokerFiles> {
        broker_files::read(&self.disk, &self.settings.data_dir)
    }

    /// Keeps the current version of the files for later alterations.
    pub(crate) fn keep_copy(&mut self) -> io::Result<()> {
        self.copies.push(self.copy_files()?);
        Ok(())
    }

    pub(crate) fn alter_before_start(&mut self, alteration: Alteration) {
        self.alterations.push(alteration);
    }

    /// Gives the stopped broker any other files.
    pub(crate) fn replace_files(&self, files: &BrokerFiles) -> io::Result<()> {
        self.observer.alter_files();
        self.write_files(files)
    }

    pub(super) fn replace_disk(&mut self, content: DiskContent) -> io::Result<()> {
        self.has_other_disk = true;
        self.observer.forget_files();
        broker_files::remove_directory(&self.settings.data_dir)?;
        self.disk = empty_disk();
        let copy = self.copies.pop_if(|_| content == DiskContent::Copy);
        self.write_files(&copy.unwrap_or_default())
    }

    fn write_files(&self, files: &BrokerFiles) -> io::Result<()> {
        self.disk.clear_fault();
        self.disk.set_full(false);
        broker_files::write(&self.observed_disk(), &self.settings.data_dir, files)?;
        self.disk.set_full(self.full_until_ms.is_some());
        Ok(())
    }

    /// Flips a bit in a record that other brokers have, too.
    pub(super) fn damage_record(&mut self) {
        let partition = PartitionId(self.random.u16(0..PARTITIONS).into());
        let stored = stored_high_watermark(&self.settings.data_dir, &format!("{TOPIC}-{partition}"));
        let end = self.observer.replicated_end(partition).max(stored);
        self.damage_batch(partition, &(Offset(0)..end.unwrap_or_default()));
    }

    pub(super) fn damage_newest_records(&mut self) {
        for partition in (0..PARTITIONS).map(|index| PartitionId(index.into())) {
            let Some(end) = self.observer.replicated_end(partition) else { continue };
            let Some(segment) = self.damage_batch(partition, &(Offset(end.0 - 1)..end)) else { continue };
            // Otherwise, the journal would restore the batch.
            if let Some((file, position)) = self.observer.journal.choose_byte(&segment, &mut self.random) {
                self.flip_bit(&file, position, Effect::JournalsDamaged);
            }
        }
    }

    /// Returns the damaged segment.
    fn damage_batch(&mut self, partition: PartitionId, offsets: &Range<Offset>) -> Option<PathBuf> {
        let (path, position) = self.observer.choose_byte(partition, offsets, &mut self.random)?;
        self.flip_bit(&path, position, Effect::SegmentsDamaged);
        Some(path)
    }

    fn flip_bit(&mut self, path: &Path, position: usize, effect: Effect) {
        let bit = 1 << self.random.u8(0..8);
        let mut is_flipped = false;
        // If the file lacks the batch so far, its last one is damaged instead.
        let flip = |bytes: &mut Vec<u8>| {
            is_flipped = bytes.iter_mut().take(position + 1).next_back().map(|byte| *byte ^= bit).is_some();
        };
        // The broker may have removed the segment.
        if self.disk.damage(path, flip).is_ok() && is_flipped {
            effect.count(1);
            self.observer.expect_losses();
        }
    }

    /// Changes a file of a replica's log. The path is relative to the data directory.
    ///
    /// # Errors
    /// Returns an error if the file does not exist.
    pub(crate) fn damage_file(&self, path: &Path, alter: impl FnOnce(&mut Vec<u8>)) -> io::Result<()> {
        let disk = self.observed_disk();
        self.disk.damage(&disk.linked_file(&self.settings.data_dir.join(path))?, alter)
    }

    /// Deletes a file of the logs.
    ///
    /// # Errors
    /// Returns an error if the file does not exist.
    pub(crate) fn delete_file(&self, path: &Path) -> io::Result<()> {
        let disk = self.observed_disk();
        commit_log::disk::Disk::remove(&self.disk, &disk.linked_file(&self.settings.data_dir.join(path))?)
    }

    /// Erases the segments or journal files in a subdirectory of the data directory.
    ///
    /// # Errors
    /// Returns an error if the directory does not exist.
    pub(crate) fn erase_records(&self, dir: &Path) -> io::Result<()> {
        let disk = self.observed_disk();
        let files = commit_log::disk::Disk::list(&disk, &self.settings.data_dir.join(dir))?;
        files.iter().map(|file| dir.join(&file.name)).try_for_each(|path| {
            match path.extension().and_then(|it| it.to_str()) {
                Some("log") => self.damage_file(&path, Vec::clear),
                Some("journal") => self.damage_file(&path, |bytes| bytes.fill(0)),
                _ => Ok(()),
            }
        })
    }

    /// Returns the segments that may be damaged. `data_dirs` are those of all brokers.
    pub(crate) fn closed_segments(&self, data_dirs: &[PathBuf]) -> io::Result<ClosedSegments<'_>> {
        ClosedSegments::find(&self.disk, &self.settings.data_dir, data_dirs)
    }

    pub(super) fn fill_disk(&mut self, until_ms: u64) {
        self.full_until_ms = Some(until_ms);
        self.disk.set_full(true);
    }

    pub(super) fn disturb_store(&mut self, fault: StoreFault, until_ms: u64) {
        self.store_fault_until_ms = Some(until_ms);
        self.settings.simulated_store.iter().for_each(|store| object_store::disturb(store, fault));
    }

    pub(super) fn end_faults(&mut self, now_ms: u64) {
        if self.store_fault_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some() {
            self.settings.simulated_store.iter().for_each(object_store::repair);
        }
        if self.full_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some() {
            self.disk.set_full(false);
        }
    }
}

/// Reads the high watermark of a partition, such as `table-0`, from the files of a broker.
pub(super) fn stored_high_watermark(data_dir: &Path, partition: &str) -> Option<Offset> {
    let metadata = fs::read_to_string(data_dir.join(partition).join("partition.metadata")).ok()?;
    let prefix = format!("{} {} ", metadata.split_whitespace().last()?, partition.rsplit_once('-')?.1);
    let lines = String::from_utf8(atomic_file::read(&data_dir.join("high-watermarks"), 1).ok()??).ok()?;
    lines.lines().find_map(|line| line.strip_prefix(&prefix))?.split(' ').next()?.parse().ok().map(Offset)
}

fn empty_disk() -> SimDisk {
    let disk = SimDisk::new();
    if Mutant::AcknowledgeWithoutSync.is_active() {
        disk.ignore_syncs();
    }
    disk
}

fn assert_may_block() {
    assert!(runtime::blocking::is_allowed(), "a disk was called on an async worker or under a lock");
}
