//! `dmq backup`: create, list, verify, restore and expire backups.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use backup::{
    BackupError, Controllers, MetadataKey,
    create::{CreateOptions, create},
    cut::Source,
    expire::{ExpiredBackups, expire, plan_expiry},
    manifest::{self, Manifest},
    restore::{BackupPart, RestoreOptions, plan::RestorePlan, restore},
    verify::{VerifiedBackup, verify},
};
use clap::{Args, Subcommand};
use common::Offset;
use explain::text;
use feature_state::{BACKUP_FEATURES, restore_features, schemas::Schemas, shares::Shares};
use kafka_client::{Address, ClusterOptions, ForeignCluster};
use metadata_core::Record;
use object_storage::{ObjectStorage, StorageAddress};
use runtime::clock;
use serde::Serialize;
use settings::SettingFamily;

use super::{
    shared::{
        configs::{complete_setting, parse_setting},
        execution::{DryRunArgs, ExecutionArgs, print_execution},
        source::check_source,
        time::parse_age,
    },
    utc,
};
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, count, say},
};

/// Estimated restore throughput, used to predict the duration in the plan.
const RESTORED_BYTES_PER_SECOND: u64 = 100_000_000;

/// Commands for backups.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up all topics, jobs, keys, settings, users and group offsets; copy only new records
    Create {
        #[command(flatten)]
        storage: StorageArgs,
        /// Back up only this topic; can be repeated
        #[arg(long = "topic", value_name = "NAME")]
        topics: Vec<String>,
        /// Back up the cluster with these brokers, which can be Apache Kafka; omit users and ACLs
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
        bootstrap: Vec<Address>,
        /// Kafka client properties with the TLS settings and the login for --bootstrap [default:
        /// no TLS and no login]
        #[arg(long, value_name = "FILE", requires = "bootstrap")]
        source_config: Option<PathBuf>,
        /// Copy all records again, for example after `verify` has found damage
        #[arg(long)]
        full: bool,
        /// Succeed even if some records or groups could not be copied
        #[arg(long)]
        allow_missing: bool,
    },
    /// List backups
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        storage: StorageArgs,
    },
    /// Read a backup and check each record batch; with the key, also users and settings
    Verify {
        #[command(flatten)]
        storage: StorageArgs,
        /// Backup ID
        #[arg(default_value = "latest")]
        id: String,
        /// Check only the object sizes
        #[arg(long)]
        quick: bool,
    },
    /// Restore topics with their offsets, and the committed offsets of all groups
    Restore(RestoreArgs),
    /// Delete old backups, but never the last complete one; without `--execute`, only show the plan
    Expire {
        #[command(flatten)]
        storage: StorageArgs,
        /// Keep backups up to this age, such as 30d, counted from the latest backup
        #[arg(long, value_name = "TIME", value_parser = parse_keep)]
        keep: Duration,
        /// Allow the deletion of more than a quarter of the backups
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        execution: ExecutionArgs,
    },
    /// Check whether an object store can be used for backups and tiered storage
    ///
    /// Writes, reads, lists and deletes a few objects in a new directory. Does not need a cluster.
    CheckStore {
        /// A directory, s3://bucket/path, gs://bucket/path or az://container/path; credentials are
        /// read from the usual environment variables, such as AWS_ACCESS_KEY_ID
        url: String,
    },
}

/// The backup location.
#[derive(Debug, Args)]
pub(crate) struct StorageArgs {
    /// A directory, s3://bucket/path, gs://bucket/path or az://container/path; credentials are read
    /// from the usual environment variables, such as AWS_ACCESS_KEY_ID
    #[arg(value_name = "URL")]
    url: String,
    /// File with the key (64 hexadecimal digits) that encrypts users, settings and the key-value
    /// store; without it, a backup contains no passwords
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

/// The backup, the topics and the time to restore.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    storage: StorageArgs,
    /// Backup ID; `latest` is the newest backup of all topics
    #[arg(default_value = "latest")]
    id: String,
    /// Restore only this topic; can be repeated [default: all topics, jobs, keys, settings, users,
    /// ACLs and quotas]
    #[arg(long = "topic", value_name = "NAME")]
    topics: Vec<String>,
    /// Restore the topic under this name, without the offsets of groups
    #[arg(long = "as", value_name = "NAME")]
    new_name: Option<String>,
    /// With --as, give the groups their offsets in the copy too; it then counts in their lag
    #[arg(long, requires = "new_name")]
    with_offsets: bool,
    /// Setting that overrides the one in the backup, such as retention.ms=-1; can be repeated
    #[arg(long = "config", short, value_name = "NAME=VALUE", value_parser = parse_setting)]
    configs: Vec<(String, String)>,
    /// Number of replicas of each partition [default: as in the backup]
    #[arg(long, value_name = "N")]
    replication_factor: Option<usize>,
    /// Resume an interrupted restore; topics that it has completed are left unchanged
    #[arg(long)]
    resume: bool,
    /// Keep this existing topic, and do not restore its records; can be repeated
    #[arg(long = "skip", value_name = "TOPIC", requires = "resume")]
    skipped_topics: Vec<String>,
    /// Leave the topics read-only, so that producers cannot write and retention deletes nothing
    #[arg(long)]
    read_only: bool,
    /// Do not add Deny ACLs to topics that are restored without the other ACLs
    #[arg(long)]
    no_acls: bool,
    /// Do not restore the schemas, for example because their ids have other schemas here
    #[arg(long)]
    no_schemas: bool,
    /// Also restore the `keys`, `permissions` or `settings` that this cluster has deleted or lost
    #[arg(long, value_name = "PART", value_delimiter = ',', conflicts_with = "topics")]
    revive: Vec<BackupPart>,
    /// Restore dead letters even if a redrive would write to topics that are not their originals
    #[arg(long)]
    accept_dead_letters: bool,
    #[command(flatten)]
    execution: DryRunArgs,
}

impl StorageArgs {
    /// Opens the location of existing backups. A mistyped directory is not created.
    fn open(&self) -> Result<ObjectStorage, Failure> {
        if let StorageAddress::Directory(path) = StorageAddress::parse(&self.url).map_err(Failure::usage)?
            && let Err(error) = fs::read_dir(&path)
        {
            let advice = "use the same address as for `dmq backup create`";
            return Err(Failure::failed(format!("cannot read {}: {error}; {advice}", path.display())));
        }
        open_storage(&self.url)
    }

    /// Returns the name and the metadata of the latest backup.
    pub(super) async fn last_metadata(
        url: String,
        key_file: Option<PathBuf>,
    ) -> Result<(String, Vec<Record>), Failure> {
        let args = Self { url, key_file };
        let storage = args.open()?;
        let manifest = Manifest::load(&storage, "latest").await.map_err(failure)?;
        let records = manifest.metadata(&storage, args.key()?.as_ref()).await.map_err(failure)?;
        let has_passwords = manifest.metadata.is_some_and(|metadata| metadata.encrypted);
        let detail = if has_passwords { "" } else { ", which has no passwords" };
        Ok((format!("backup {}{detail}", manifest.id), records))
    }

    fn key(&self) -> Result<Option<MetadataKey>, Failure> {
        let read = |path: &Path| {
            let text = fs::read_to_string(path)
                .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
            MetadataKey::parse(&text)
                .map_err(|error| Failure::usage(format!("invalid key file {}: {error}", path.display())))
        };
        self.key_file.as_deref().map(read).transpose()
    }
}

/// Requires a unit. Elsewhere, `30` means seconds, which would delete almost all backups here.
fn parse_keep(text: &str) -> Result<Duration, String> {
    match text.parse::<u64>() {
        Ok(number @ 1..) => Err(format!("add a unit, as in {number}d for days")),
        _ => parse_age(text),
    }
}

/// Opens object storage with credentials from the environment.
fn open_storage(url: &str) -> Result<ObjectStorage, Failure> {
    // `std::env::vars` panics if any variable, even an unrelated one, is not valid UTF-8.
    let variables = std::env::vars_os();
    let options = variables.filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    ObjectStorage::open(url, options).map_err(Failure::usage)
}

impl BackupCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Create { storage, topics, bootstrap, source_config, full, allow_missing } => {
                if let Ok(StorageAddress::Directory(target)) = StorageAddress::parse(&storage.url) {
                    data_dirs::check_outside(&target).map_err(Failure::usage)?;
                }
                let source = if bootstrap.is_empty() {
                    own_cluster(connection).await?
                } else {
                    foreign_cluster(bootstrap, source_config).await?
                };
                let topics: BTreeSet<String> = topics.into_iter().collect();
                let key = storage.key()?;
                let now_ms = clock::unix_ms();
                let options =
                    CreateOptions { topics, key, full, allow_missing_groups: allow_missing, now_ms };
                let created = create(BACKUP_FEATURES, &source, &open_storage(&storage.url)?, &options)
                    .await
                    .map_err(failure)?;
                created.warnings.iter().for_each(|warning| say!("warning: {warning}"));
                if !created.manifest.has_whole_transactions && source.controllers.is_some() {
                    say!(
                        "warning: the brokers did not hold back transaction markers for long enough, so a \
                         transaction that ended during the backup may be in only some of its partitions; \
                         check `dmq cluster status`, and create another backup"
                    );
                }
                let report = BackupReport::new(&created.manifest, Some(created.new_bytes));
                connection.output.emit(&BackupList(vec![report]))?;
                report_missing(&created.manifest, allow_missing)
            }
            Self::List { storage } => {
                let storage = storage.open()?;
                let mut backups = Vec::new();
                for id in manifest::ids(&storage).await.map_err(failure)? {
                    match Manifest::read(&storage, &id).await {
                        Ok(manifest) => backups.push(BackupReport::new(&manifest, None)),
                        // Keep listing: the other backups can still be restored.
                        Err(error @ BackupError::File { .. }) => say!("{error}"),
                        Err(error) => return Err(failure(error)),
                    }
                }
                connection.output.emit(&BackupList(backups))
            }
            Self::Verify { storage, id, quick } => {
                let key = storage.key()?;
                let storage = storage.open()?;
                let manifest = Manifest::load(&storage, &id).await.map_err(failure)?;
                let verified = verify(BACKUP_FEATURES, &storage, &manifest, key.as_ref(), quick)
                    .await
                    .map_err(failure)?;
                verified.damage.iter().for_each(|damage| say!("{damage}"));
                if verified.damage.is_empty() {
                    report_missing(&manifest, false)?;
                    let VerifiedBackup { objects, bytes, .. } = verified;
                    return connection.output.emit(&IntactBackup { id: manifest.id, objects, bytes });
                }
                let objects = count(verified.objects, "object");
                let advice = "later backups share these objects, so create a new backup with --full";
                let message =
                    format!("the backup is damaged: {} of {objects}; {advice}", verified.damage.len());
                Err(Failure::new(Exit::VerdictFail, message))
            }
            Self::Restore(args) => args.run(connection).await,
            Self::Expire { storage, keep, force, execution } => {
                let dry_run = execution.is_dry_run();
                let storage = storage.open()?;
                let keep_ms = clock::as_ms(keep);
                let now_ms = clock::unix_ms();
                let expired = if dry_run {
                    plan_expiry(&storage, keep_ms, now_ms).await
                } else {
                    expire(&storage, keep_ms, now_ms, force).await
                };
                connection.output.emit(&ExpiryReport::new(expired.map_err(failure)?, dry_run))?;
                if dry_run {
                    print_execution();
                }
                Ok(())
            }
            Self::CheckStore { url } => {
                let directory = format!("check-{}", uuid::Uuid::new_v4().simple());
                open_storage(&url)?.check(&directory).await.map_err(Failure::failed)?;
                say!("{url} can be used for tiered storage and backups");
                Ok(())
            }
        }
    }
}

impl RestoreArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let storage = self.storage.open()?;
        let options = RestoreOptions {
            topics: self.topics,
            new_name: self.new_name,
            with_offsets: self.with_offsets,
            configs: self.configs.into_iter().map(|it| complete_setting(SettingFamily::Topic, it)).collect(),
            replication_factor: self.replication_factor,
            resume: self.resume,
            skipped_topics: self.skipped_topics,
            read_only: self.read_only,
            without_acls: self.no_acls,
            revive: self.revive,
            key: self.storage.key()?,
            now_ms: clock::unix_ms(),
        };
        let shares = Shares { accepts_dead_letters: self.accept_dead_letters };
        let schemas = Schemas { is_restored: !self.no_schemas };
        let features = restore_features(&shares, &schemas);
        let target = own_cluster(connection).await?;
        let manifest = Manifest::load(&storage, &self.id).await.map_err(failure)?;
        let time = utc(manifest.created_ms);
        let topics = count(manifest.topics.len(), "topic");
        say!("backup {} from {time} UTC contains {topics}", manifest.id);
        let plan =
            RestorePlan::new(&features, &target, &storage, &manifest, &options).await.map_err(failure)?;
        plan.warnings.iter().for_each(|warning| say!("warning: {warning}"));
        if self.execution.is_dry_run() {
            print_space(&target, &plan).await;
            plan.conflicts.iter().for_each(|conflict| say!("conflict: {conflict}"));
            return connection.output.emit(&PlanReport::new(&plan));
        }
        let report = |topic: &str| say!("restoring topic `{topic}`");
        let restored = restore(&target, &storage, &manifest, &plan, &options, &report).await;
        let restored = restored.map_err(|error| {
            let advice = "resolve the problem, then continue with --resume";
            if plan.conflicts.is_empty() {
                Failure::failed(format!("{error}; {advice}"))
            } else {
                failure(error)
            }
        })?;
        for skipped in restored.skipped_metadata.iter().chain(&restored.failures) {
            say!("not restored: {skipped}");
        }
        for group in &restored.skipped_groups {
            say!(
                "group `{group}` has members and keeps its offsets; stop its consumers and use `dmq \
                  group reset`"
            );
        }
        let topics = count(restored.topics, "topic");
        let groups = count(restored.groups.len(), "group");
        let size = text::size(restored.bytes);
        let sets_offsets = options.new_name.is_none() || options.with_offsets;
        if !sets_offsets && restored.groups.is_empty() {
            say!("restored {topics} with {size} and no offsets of groups; --with-offsets includes them");
        } else {
            say!("restored {topics} with {size} and the committed offsets of {groups}");
        }
        restored.features.iter().for_each(|state| say!("restored {state}"));
        if restored.keys > 0 {
            say!("restored {} of the key-value store", count(restored.keys, "key"));
        }
        if !restored.failures.is_empty() {
            return Err(Failure::failed("the restore is not complete"));
        }
        let mut partitions = plan.topics.iter().flat_map(|topic| &topic.partitions);
        let lacks_records = partitions.any(|it| !it.missing.is_empty());
        if lacks_records || sets_offsets && manifest.missing_groups.is_some() {
            let lacked = if lacks_records { "records" } else { "groups" };
            let advice = "`dmq backup verify` lists them, and `dmq backup list` shows the complete backups";
            return Err(Failure::failed(format!(
                "the restore has ended, but the backup lacked {lacked}; {advice}"
            )));
        }
        Ok(())
    }
}

/// Connects to the brokers and controllers of this cluster.
pub(super) async fn own_cluster(connection: &ConnectionArgs) -> Result<Source, Failure> {
    let controllers = Controllers { metadata: connection.client()?, http: connection.http() };
    Ok(Source::find(controllers).await?)
}

/// Connects to the brokers of another cluster.
async fn foreign_cluster(bootstrap: Vec<Address>, config: Option<PathBuf>) -> Result<Source, Failure> {
    let foreign = ForeignCluster::new(bootstrap, config);
    let cluster = foreign.client(ClusterOptions::default());
    check_source(&foreign, &cluster).await?;
    Ok(Source { cluster, controllers: None })
}

/// Prints the free space of each broker.
async fn print_space(target: &Source, plan: &RestorePlan) {
    let Ok(known) = target.cluster.refresh_all().await else { return };
    for broker in known.brokers.into_keys() {
        let free = target.cluster.disk_usage(broker).await.ok().and_then(|usage| usage.free_bytes);
        if let Some(free) = free {
            say!("broker {broker} has {} of free space", text::size(free));
        }
    }
    let bytes = plan.topics.iter().map(|topic| topic.bytes).fold(0, u64::saturating_add);
    let copies = plan.topics.iter().map(|topic| topic.bytes.saturating_mul(topic.replication_factor as u64));
    let copies = copies.fold(0, u64::saturating_add);
    let seconds = bytes / RESTORED_BYTES_PER_SECOND;
    say!("all replicas together require {}; the restore takes about {seconds} s", text::size(copies));
}

fn report_missing(manifest: &Manifest, allow_missing: bool) -> Result<(), Failure> {
    if manifest.is_complete() {
        return Ok(());
    }
    for topic in &manifest.topics {
        for partition in &topic.partitions {
            for missing in &partition.missing {
                let name = &topic.name;
                let id = partition.partition;
                let start = missing.start;
                let end = missing.end;
                let reason = &missing.reason;
                if end == Offset(i64::MAX) {
                    say!("{name}-{id}: offsets from {start} onward are missing: {reason}");
                } else {
                    say!("{name}-{id}: offsets {start} to {end} are missing: {reason}");
                }
            }
        }
    }
    if let Some(reason) = &manifest.missing_groups {
        say!("groups may be missing: {reason}");
    }
    if allow_missing { Ok(()) } else { Err(Failure::failed("the backup is not complete")) }
}

pub(super) fn failure(error: BackupError) -> Failure {
    match error {
        BackupError::Unavailable(message) => Failure::new(Exit::Unavailable, message),
        BackupError::Call(error) => error.into(),
        BackupError::Request(message) => Failure::failed(message),
        error => Failure::failed(error),
    }
}

/// A backup that has passed its verification.
#[derive(Serialize)]
struct IntactBackup {
    id: String,
    objects: usize,
    bytes: u64,
}

impl Render for IntactBackup {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let objects = count(self.objects, "object");
        writeln!(out, "backup {} is intact: {objects}, {}", self.id, text::size(self.bytes))
    }
}

/// A backup in a list.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BackupReport {
    id: String,
    created_ms: u64,
    topics: usize,
    partitions: usize,
    bytes: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_bytes: Option<u64>,
    complete: bool,
    partial: bool,
    whole_transactions: bool,
}

impl BackupReport {
    fn new(manifest: &Manifest, new_bytes: Option<u64>) -> Self {
        Self {
            id: manifest.id.clone(),
            created_ms: manifest.created_ms,
            topics: manifest.topics.len(),
            partitions: manifest.partitions().count(),
            bytes: manifest.objects().map(|object| object.bytes).fold(0, u64::saturating_add),
            new_bytes,
            complete: manifest.is_complete(),
            partial: manifest.partial,
            whole_transactions: manifest.has_whole_transactions,
        }
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct BackupList(Vec<BackupReport>);

impl Render for BackupList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table =
            Table::new(["BACKUP", "TIME (UTC)", "TOPICS", "PARTITIONS", "SIZE", "NEW", "COMPLETE"]);
        for backup in &self.0 {
            table.row([
                backup.id.clone(),
                utc(backup.created_ms),
                if backup.partial { format!("only {}", backup.topics) } else { backup.topics.to_string() },
                backup.partitions.to_string(),
                text::size(backup.bytes),
                backup.new_bytes.map_or_else(|| "-".to_owned(), text::size),
                if backup.complete { "yes" } else { "no" }.to_owned(),
            ]);
        }
        table.write(out)
    }
}

/// The result of `expire`, or of its dry run.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExpiryReport {
    dry_run: bool,
    backups: Vec<String>,
    objects: Vec<String>,
    bytes: u64,
    needs_force: bool,
    foreign_objects: usize,
    running_backup: Option<String>,
}

impl ExpiryReport {
    fn new(expired: ExpiredBackups, dry_run: bool) -> Self {
        Self {
            dry_run,
            backups: expired.backups,
            bytes: expired.objects.iter().map(|object| object.bytes).fold(0, u64::saturating_add),
            objects: expired.objects.into_iter().map(|object| object.name).collect(),
            needs_force: expired.needs_force,
            foreign_objects: expired.foreign_objects,
            running_backup: expired.running,
        }
    }
}

impl Render for ExpiryReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.dry_run {
            self.backups.iter().try_for_each(|id| writeln!(out, "backup {id}"))?;
            self.objects.iter().try_for_each(|name| writeln!(out, "object {name}"))?;
        }
        let verb = if self.dry_run { "would delete" } else { "deleted" };
        let backups = count(self.backups.len(), "backup");
        let objects = count(self.objects.len(), "object");
        writeln!(out, "{verb} {backups} and {objects} ({})", text::size(self.bytes))?;
        if self.dry_run && self.needs_force {
            writeln!(out, "this is more than a quarter of the backups, so it needs --force")?;
        }
        if self.foreign_objects > 0 {
            writeln!(
                out,
                "ignored {} that no backup at this address has written",
                count(self.foreign_objects, "file")
            )?;
        }
        if let Some(id) = &self.running_backup {
            writeln!(out, "backup {id} is being created; run the command again later to free the space")?;
            writeln!(out, "if it was interrupted, delete the object `running/{id}` first")?;
        }
        Ok(())
    }
}

/// A restore plan.
#[derive(Serialize)]
#[serde(transparent)]
struct PlanReport(Vec<PlannedTopicReport>);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PlannedTopicReport {
    topic: String,
    new_name: String,
    partitions: usize,
    bytes: u64,
    exists: bool,
}

impl PlanReport {
    fn new(plan: &RestorePlan) -> Self {
        let topics = plan.topics.iter().map(|topic| PlannedTopicReport {
            topic: topic.original_name.clone(),
            new_name: topic.name.clone(),
            partitions: topic.partitions.len(),
            bytes: topic.bytes,
            exists: topic.exists,
        });
        Self(topics.collect())
    }
}

impl Render for PlanReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "NEW NAME", "PARTITIONS", "SIZE", "EXISTS"]);
        for topic in &self.0 {
            table.row([
                topic.topic.clone(),
                topic.new_name.clone(),
                topic.partitions.to_string(),
                text::size(topic.bytes),
                if topic.exists { "yes" } else { "no" }.to_owned(),
            ]);
        }
        table.write(out)
    }
}
