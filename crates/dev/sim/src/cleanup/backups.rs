//! Creates, expires and restores backups. The ledger of a topic also checks its restored copies.
//!
//! A command that takes too long is interrupted, as if its process were killed.

use backup::{
    Controllers,
    create::{CreateOptions, create},
    cut::Source,
    expire::expire,
    manifest::Manifest,
    restore::{RestoreOptions, plan::RestorePlan, restore},
};
use fastrand::Rng;
use feature_state::BACKUP_FEATURES;
use metadata_client::api;
use object_storage::SimulatedStorage;
use runtime::clock::{timestamp_ms, unix_ms};
use tokio::time::timeout;

use super::{CheckedTopic, ledger::Origin, scan_to};
use crate::{
    effects::Effect,
    faults::StoreFault,
    features::Feature,
    servers::object_store::{Bucket, disturb, repair},
    topic_client::{ATTEMPT, Attempt, TopicClient},
};

/// The longest pause between two backups.
const PAUSE_MS: u64 = 5_000;

/// The age at which backups expire.
const KEEP_MS: u64 = 5_000;

/// Creates backups and restores some of them. After the repair, restores both topics.
pub(super) async fn run(client: &TopicClient, topics: [&CheckedTopic<'_>; 2]) -> Result<(), String> {
    if !client.plan.has(Feature::Backups) {
        return Ok(());
    }
    let controllers = Controllers { metadata: client.metadata.clone(), http: client.metadata.http().clone() };
    let source = Source { cluster: client.cluster.clone(), controllers: Some(controllers) };
    let backups = Backups { client, source, store: Bucket::default().connect() };
    let names = topics.map(|topic| topic.name);
    while client.pause_during_faults(PAUSE_MS).await {
        backups.choose_fault();
        let selected = if fastrand::u8(0..5) == 0 { &[][..] } else { &names };
        let Ok(Ok(backup)) = timeout(ATTEMPT, backups.create(selected)).await else { continue };
        if let Ok(expired) =
            expire(&backups.store.clone().into(), KEEP_MS, backup.manifest.created_ms, true).await
        {
            Effect::BackupsExpired.count(expired.backups.len());
        }
        if let Some(topic) = fastrand::choice(topics).filter(|_| fastrand::bool()) {
            backups.choose_fault();
            backups.restore_and_check(&backup, topic).await?;
        }
    }
    repair(&backups.store);
    let backup = client.retry("create a backup", async || backups.create(&names).await).await;
    for topic in topics {
        backups.restore_and_check(&backup, topic).await?;
    }
    Ok(())
}

struct Backups<'a> {
    client: &'a TopicClient,
    source: Source,
    store: SimulatedStorage,
}

struct CompleteBackup {
    manifest: Manifest,
    finished_ms: i64,
}

impl Backups<'_> {
    /// Decides whether the object store fails during the next command.
    fn choose_fault(&self) {
        repair(&self.store);
        if fastrand::u8(0..3) == 0 {
            disturb(&self.store, StoreFault::choose(&mut Rng::new()));
        }
    }

    /// Backs up these topics, or the whole cluster if there are none.
    async fn create(&self, topics: &[&str]) -> Attempt<CompleteBackup> {
        let topics = topics.iter().map(|name| (*name).to_owned()).collect();
        let options = CreateOptions { topics, now_ms: unix_ms(), ..CreateOptions::default() };
        let manifest =
            create(BACKUP_FEATURES, &self.source, &self.store.clone().into(), &options).await?.manifest;
        tracing::info!("backup {} has {:?}", manifest.id, manifest.partitions().collect::<Vec<_>>());
        if let Some(missing) = manifest.partitions().find_map(|partition| partition.missing.first()) {
            return Err(format!("it lacks {missing:?}").into());
        }
        Effect::BackupsCreated.count(1);
        Ok(CompleteBackup { manifest, finished_ms: timestamp_ms() })
    }

    async fn restore_and_check(
        &self,
        backup: &CompleteBackup,
        topic: &CheckedTopic<'_>,
    ) -> Result<(), String> {
        let manifest = &backup.manifest;
        // The topic may have been deleted at the time.
        let Some(partition) = manifest.topic(topic.name).and_then(|it| it.partitions.first()) else {
            return Ok(());
        };
        let copy = format!("{}-{}", topic.name, manifest.id);
        // The copy must keep all records of the backup until it is read.
        let configs =
            [("cleanup.policy", ""), ("deletion.protection", "false"), ("deletion.retention.ms", "0")];
        let mut options = RestoreOptions {
            topics: vec![topic.name.to_owned()],
            new_name: Some(copy.clone()),
            configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            now_ms: unix_ms(),
            ..RestoreOptions::default()
        };
        if !matches!(timeout(ATTEMPT, self.restore(manifest, &options)).await, Ok(Ok(()))) {
            repair(&self.store);
            options.resume = true;
            let goal = format!("restore {copy}");
            self.client.retry(&goal, async || self.restore(manifest, &options).await).await;
            Effect::RestoresResumed.count(1);
        }
        let mut scan = scan_to(self.client, &copy, partition.end).await;
        // An import can end with a batch that has no records.
        scan.end = partition.end;
        let checked = topic.ledger.borrow_mut().check(&scan, Origin::Backup, backup.finished_ms);
        checked.map_err(|violation| format!("restored topic {copy}: {violation}"))?;
        Effect::BackupsRestored.count(1);
        let deleted = self.client.decide(api::delete_topic(&copy)).await;
        deleted.map_err(|problem| format!("{copy} cannot be deleted: {problem}"))
    }

    async fn restore(&self, manifest: &Manifest, options: &RestoreOptions) -> Attempt<()> {
        let storage = &self.store.clone().into();
        let plan =
            Box::pin(RestorePlan::new(BACKUP_FEATURES, &self.source, storage, manifest, options)).await?;
        restore(&self.source, storage, manifest, &plan, options, &|_| ()).await?;
        Ok(())
    }
}
