//! `dmq mirror`: copies the topics and groups of another cluster, and migrates its clients to this
//! cluster.

use std::{
    io::{self, Write},
    ops::Range,
    path::PathBuf,
    time::Duration,
};

use clap::{Args, Subcommand};
use feature_state::{
    MIRROR_FEATURES,
    schemas::mirroring::{SchemaCopy, SchemaMirror, set_source_urls, source_urls},
};
use kafka_client::{Address, TopicPartition};
use mirror::{
    Controllers, Mirror, MirrorError,
    check::Check,
    definition::{MirrorDefinition, Phase},
    permissions::MissingPermissions,
    plan::{MirrorPlan, PlannedTopic, create, set_features, set_source_config},
    promote::{PromotedTopics, Promotion},
    runner,
    status::{MirrorStatus, TopicStatus},
    store::MirrorStore,
    switch_back::{ReturnedRecords, SwitchBack},
};
use serde::Serialize;
use settings::{Quantity, SettingFamily};

use super::{
    mirror_failure::failure,
    mirror_schemas::{self, SchemaPlan},
    shared::{
        configs::{complete_setting, parse_setting},
        execution::DryRunArgs,
        source::check_source,
        time::parse_timeout,
    },
};
use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, count, or_dash, say},
};

/// Commands for mirrors.
#[derive(Debug, Subcommand)]
pub(crate) enum MirrorCommand {
    /// Copy topics and groups of another cluster to this one and keep them up to date
    ///
    /// The source can be Apache Kafka, Redpanda or DistributedMQ. Offsets and timestamps stay the
    /// same. The copies are read-only until they are promoted.
    Start(StartArgs),
    /// Run the mirror in this process instead of on a broker, for example if brokers cannot
    /// reach the source
    Run {
        /// Name of the mirror
        name: String,
        #[command(flatten)]
        source: SourceArgs,
    },
    /// Show the progress of one mirror or of all mirrors
    Status {
        /// Name of the mirror
        name: Option<String>,
        #[command(flatten)]
        source: SourceArgs,
    },
    /// Check the source and its clients, then make the mirrored topics writable in this cluster
    Promote(PromoteArgs),
    /// Write the new records of promoted topics to the source, to move the clients back
    Back {
        /// Name of the mirror
        name: String,
        /// Copy only this topic; can be repeated, and `*` matches any text
        #[arg(long = "topic", value_name = "NAME")]
        topics: Vec<String>,
        /// Keep copying until Ctrl-C instead of exiting when the source has caught up
        #[arg(long)]
        follow: bool,
        /// Ignore failed checks with this subject, such as 'queue mail'; can be repeated
        #[arg(long, value_name = "SUBJECT")]
        accept: Vec<String>,
        #[command(flatten)]
        source: SourceArgs,
    },
    /// Stop copying; resume with `dmq mirror start`
    Stop {
        /// Name of the mirror
        name: String,
        /// Also delete the mirror, but not its topics
        #[arg(long)]
        delete: bool,
    },
}

/// The access to the source of an existing mirror.
#[derive(Debug, Args)]
pub(crate) struct SourceArgs {
    /// Kafka client properties with the TLS settings and the login for the source [default: the
    /// path given to `dmq mirror start`]
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
}

impl SourceArgs {
    async fn open(&self, name: &str, controllers: Controllers) -> Result<Mirror, Failure> {
        let mirror =
            Mirror::open_with(name, controllers, self.source_config.clone()).await.map_err(failure)?;
        // The stored path may not exist on this machine. This must not prevent a forced promotion.
        if self.source_config.is_some() {
            mirror.source_access.check().await.map_err(Failure::usage)?;
        }
        Ok(mirror)
    }
}

/// The source and the topics of a mirror.
#[derive(Debug, Args)]
#[command(mut_arg("dry_run", |flag| flag.requires("from")))]
pub(crate) struct StartArgs {
    /// Name of the mirror
    name: String,
    /// Bootstrap brokers of the source [default: resume a stopped mirror]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    from: Vec<Address>,
    /// Kafka client properties with the TLS settings and the login for the source; brokers read the
    /// same path on their machines [default: no TLS and no login]
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Also copy the schema registry at this URL; the registry of this cluster then refuses new
    /// versions until `dmq mirror promote --schemas`
    #[arg(long, value_name = "URL")]
    schemas: Option<String>,
    /// Number of replicas of each partition [default: as at the source]
    #[arg(long, value_name = "N", requires = "from")]
    replication_factor: Option<usize>,
    /// Topic to copy; can be repeated, and `*` matches any text
    #[arg(long = "topic", value_name = "NAME", default_value = "*", requires = "from")]
    topics: Vec<String>,
    /// Prefix for the topic names in this cluster
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true, requires = "from")]
    prefix: String,
    /// Topic setting that overrides the source's value, such as retention.ms=-1; can be repeated
    #[arg(long = "config", short, value_name = "NAME=VALUE", value_parser = parse_setting, requires = "from")]
    configs: Vec<(String, String)>,
    /// Maximum bytes to copy per second, such as 50MB
    #[arg(long, value_name = "RATE", value_parser = parse_rate, requires = "from")]
    rate: Option<u64>,
    /// Do not copy the source's ACLs and quotas
    #[arg(long, requires = "from")]
    no_acls: bool,
    /// Do not run the mirror on a broker; run it with `dmq mirror run` instead
    #[arg(long)]
    external: bool,
    #[command(flatten)]
    execution: DryRunArgs,
}

/// The topics to promote.
#[derive(Debug, Args)]
pub(crate) struct PromoteArgs {
    /// Name of the mirror
    name: String,
    /// Promote only this topic; can be repeated, and `*` matches any text
    #[arg(long = "topic", value_name = "NAME")]
    topics: Vec<String>,
    /// Promote the schema registry instead of topics; the source's registry must be READONLY
    #[arg(long, conflicts_with_all = ["topics", "quiet"])]
    schemas: bool,
    /// How long the source must have received no records
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_timeout)]
    quiet: Duration,
    #[command(flatten)]
    source: SourceArgs,
    /// Promote even if the checks with this subject fail, such as 'group connect'; can be repeated
    #[arg(long, value_name = "SUBJECT", value_parser = parse_subject)]
    accept: Vec<String>,
    /// Promote even if a check fails, for example because the source is lost
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    execution: DryRunArgs,
}

impl MirrorCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let controllers = Controllers { metadata: connection.client()?, http: connection.http() };
        match self {
            Self::Start(args) => Box::pin(args.run(controllers, connection)).await,
            Self::Run { name, source } => Box::pin(copy_here(&name, &source, &controllers)).await,
            Self::Status { name, source } => {
                let names = match name {
                    Some(name) => vec![name],
                    None => {
                        let store = MirrorStore::new(controllers.metadata.clone());
                        store.definitions().await.map_err(failure)?.into_keys().collect()
                    }
                };
                let mut found = Vec::new();
                for name in names {
                    let mirror = source.open(&name, controllers.clone()).await?;
                    found.push(MirrorStatus::read(&mirror).await.map_err(failure)?);
                }
                found.iter().for_each(print_problems);
                connection.output.emit(&StatusList(found))
            }
            Self::Promote(args) => Box::pin(args.run(controllers, connection)).await,
            Self::Back { name, topics, follow, accept, source } => {
                let mirror = source.open(&name, controllers).await?;
                if source_urls(&mirror.definition).is_some() {
                    say!(
                        "warning: schemas that were registered here are not copied back; use `dmq schema export`"
                    );
                }
                let copy = Box::pin(switch_back(&mirror, &topics, &accept, follow));
                Box::pin(runner::while_copying_back(&mirror, copy)).await.map_err(failure)?
            }
            Self::Stop { name, delete } => {
                if delete && Box::pin(mirror_schemas::release(&name, &controllers)).await? {
                    return Ok(());
                }
                let mirror = Mirror::open(&name, controllers).await.map_err(failure)?;
                if delete {
                    mirror.store.delete(&name).await.map_err(failure)?;
                    say!("deleted mirror `{name}`; topics that are not promoted stay read-only");
                    return Ok(());
                }
                mirror
                    .store
                    .set_stopped(&mirror.name, true, mirror.definition.external)
                    .await
                    .map_err(failure)?;
                let next = if mirror.definition.external { "run" } else { "start" };
                say!("stopped mirror `{name}`; continue with `dmq mirror {next} {name}`");
                Ok(())
            }
        }
    }
}

impl StartArgs {
    async fn run(self, controllers: Controllers, connection: &ConnectionArgs) -> Result<(), Failure> {
        let name = self.name;
        let source_config =
            self.source_config.map(std::path::absolute).transpose().map_err(Failure::usage)?;
        if self.from.is_empty() {
            let mut mirror =
                Mirror::open_with(&name, controllers, source_config.clone()).await.map_err(failure)?;
            if let Some(file) = source_config {
                check_source(&mirror.source_access, &mirror.source.cluster).await?;
                set_source_config(&mirror, file).await.map_err(failure)?;
            }
            if let Some(urls) = self.schemas {
                set_source_urls(&mut mirror.definition, urls);
                SchemaPlan::new(&mirror).await?.start(set_features(&mirror)).await?;
            }
            mirror.store.set_stopped(&mirror.name, false, self.external).await.map_err(failure)?;
            copy_permissions(&mirror, false).await?;
            let process = if self.external { "`dmq mirror run`" } else { "a broker" };
            say!("{process} will resume mirror `{name}` within a few seconds");
            return Ok(());
        }
        let mut definition = MirrorDefinition {
            source: self.from.iter().map(Address::to_string).collect(),
            source_config,
            replication_factor: self.replication_factor,
            topics: self.topics,
            prefix: self.prefix,
            configs: self.configs.into_iter().map(|it| complete_setting(SettingFamily::Topic, it)).collect(),
            bytes_per_second: self.rate,
            without_acls: self.no_acls,
            external: self.external,
            ..MirrorDefinition::default()
        };
        if let Some(urls) = self.schemas {
            set_source_urls(&mut definition, urls);
        }
        let mirror = Mirror::connect(name, definition, controllers).await.map_err(failure)?;
        check_source(&mirror.source_access, &mirror.source.cluster).await?;
        let mut plan = MirrorPlan::new(MIRROR_FEATURES, &mirror).await.map_err(failure)?;
        let schemas = SchemaPlan::new(&mirror).await?;
        plan.conflicts.extend_from_slice(&schemas.conflicts);
        plan.warnings.iter().for_each(|warning| say!("warning: {warning}"));
        plan.conflicts.iter().for_each(|conflict| say!("conflict: {conflict}"));
        if !self.execution.is_dry_run() && !plan.conflicts.is_empty() {
            return Err(Failure::failed("the mirror was not started"));
        }
        copy_permissions(&mirror, self.execution.is_dry_run()).await?;
        if !self.execution.is_dry_run() {
            schemas.start(create(&mirror)).await?;
            let next = if self.external { "run `dmq mirror run`" } else { "see `dmq mirror status`" };
            say!("created mirror `{}`; {next}", mirror.name);
            if let Some(file) = mirror.definition.source_config.as_ref().filter(|_| !self.external) {
                say!("only brokers that can read {} copy it", file.display());
            }
        }
        connection.output.emit(&PlanReport(plan.topics))?;
        if plan.conflicts.is_empty() { Ok(()) } else { Err(Failure::failed("the mirror cannot start")) }
    }
}

impl PromoteArgs {
    /// Prints the checks. Returns whether all of them are met or accepted.
    fn report(&self, mut checks: Vec<Check>, connection: &ConnectionArgs) -> Result<bool, Failure> {
        for subject in self.accept.iter().filter(|it| checks.iter().all(|check| check.subject != **it)) {
            say!("warning: --accept '{subject}' names none of the checks; copy a name from their list");
        }
        checks.iter_mut().for_each(|check| check.accept(&self.accept));
        let is_ready = checks.iter().all(|check| check.is_met);
        connection.output.emit(&CheckList(checks.into_iter().map(CheckReport::from).collect()))?;
        Ok(is_ready)
    }

    async fn promote_schemas(
        &self,
        schemas: Option<SchemaMirror<'_>>,
        connection: &ConnectionArgs,
    ) -> Result<(), Failure> {
        let name = &self.name;
        let advice = format!("add it with `dmq mirror start {name} --schemas URL`");
        let schemas = schemas
            .ok_or_else(|| Failure::failed(format!("mirror `{name}` copies no registry; {advice}")))?;
        let (checks, content) = schemas.check().await.map_err(failure)?;
        if !self.report(checks, connection)? && !self.force {
            return Err(Failure::failed("the schemas are not ready; nothing was changed"));
        }
        if self.execution.is_dry_run() {
            return Ok(());
        }
        let own = schemas.promote(content, self.force).await.map_err(failure)?;
        if own > 0 {
            say!("this cluster keeps {} that the source does not have", count(own, "version"));
        }
        say!("promoted the schemas; point `schema.registry.url` of the clients at this cluster");
        Ok(())
    }

    async fn run(self, controllers: Controllers, connection: &ConnectionArgs) -> Result<(), Failure> {
        let mirror = self.source.open(&self.name, controllers).await?;
        if self.schemas {
            let schemas = SchemaMirror::open(&mirror).await.map_err(failure)?;
            return Box::pin(self.promote_schemas(schemas, connection)).await;
        }
        let promotion = Promotion::new(MIRROR_FEATURES, &mirror, &self.topics).await.map_err(failure)?;
        let checks = promotion.check(self.quiet, self.execution.is_dry_run()).await;
        if !self.report(checks, connection)? && !self.force {
            // After an interrupted promotion, no process copies the topics, so they would never
            // become ready unless the promotion is canceled.
            if !self.execution.is_dry_run() && promotion.cancel().await.map_err(failure)? {
                return Err(Failure::failed("the topics are not ready; the mirror copies them again"));
            }
            return Err(Failure::failed("the topics are not ready; nothing was changed"));
        }
        if self.execution.is_dry_run() {
            return Ok(());
        }
        let promoted = promotion.run(self.force).await.map_err(failure)?;
        let PromotedTopics { topics, unconfirmed_ends, skipped_groups, groups_error } = promoted;
        for (partition, end) in unconfirmed_ends {
            let end = end.map_or_else(|| "an unknown offset".to_owned(), |end| format!("offset {end}"));
            say!("{}-{} continues after {end}", partition.topic, partition.partition);
        }
        for group in skipped_groups {
            say!("group `{group}` has already used this cluster and keeps its offsets");
        }
        if let Some(error) = groups_error {
            say!("warning: the last copy of the committed offsets failed: {error}");
            say!("groups can have older offsets or none; check them before you start the consumers");
        }
        say!("promoted {}; point the clients at this cluster and start them", topics.join(", "));
        say!("to switch back, run `dmq mirror back {}`, which writes new records to the source", self.name);
        Ok(())
    }
}

/// Refuses the subjects whose failure means that records are missing.
fn parse_subject(text: &str) -> Result<String, String> {
    match text {
        "source" | "lag" => Err("records can be lost if this check fails; use --force".to_owned()),
        _ => Ok(text.to_owned()),
    }
}

/// Writes the new records of promoted topics to the source, and lists the differences that remain.
async fn switch_back(
    mirror: &Mirror,
    topics: &[String],
    accepted: &[String],
    follow: bool,
) -> Result<(), Failure> {
    let mut records = 0;
    loop {
        let back = SwitchBack::new(MIRROR_FEATURES, mirror, topics, accepted).await.map_err(failure)?;
        let which =
            if back.deleted().is_empty() { "all records" } else { "all records except the deleted ones" };
        let returned = Box::pin(copy_back(back, follow)).await?;
        records += returned.records;
        if !returned.has_new_topics {
            let limit = if accepted.is_empty() { "" } else { ", apart from the accepted differences" };
            say!("the source has {which}{limit}; this command wrote {}", count(records, "record"));
            return Ok(());
        }
        say!("more topics were promoted; copying them too");
    }
}

/// Copies one set of promoted topics, and prints the warnings and the progress.
async fn copy_back(back: SwitchBack<'_>, follow: bool) -> Result<ReturnedRecords, Failure> {
    for (TopicPartition { topic, partition }, Range { start, end }) in back.source_only() {
        say!("{topic}-{partition}: offsets {start} to {end} exist only at the source; groups skip them");
    }
    for (TopicPartition { topic, partition }, Range { start, end }) in back.deleted() {
        let name = format!("{topic}-{partition}");
        say!("warning: {name}: offsets {start} to {end} were deleted here before they were copied back");
    }
    back.left_behind().await.map_err(failure)?.iter().for_each(|warning| say!("warning: {warning}"));
    let mut last = ReturnedRecords::default();
    let report = |returned: ReturnedRecords| {
        print_progress(&last, &returned);
        last = returned;
    };
    back.run(follow, report).await.map_err(failure)
}

/// Copies the ACLs and quotas that this cluster lacks, unless the mirror leaves them out.
async fn copy_permissions(mirror: &Mirror, is_dry_run: bool) -> Result<(), Failure> {
    if mirror.definition.without_acls {
        return Ok(());
    }
    let missing = MissingPermissions::find(mirror).await.map_err(failure)?;
    missing.problems.iter().for_each(|problem| say!("warning: {problem}"));
    if missing.acls.is_empty() && missing.quotas.is_empty() {
        return Ok(());
    }
    let acls = count(missing.acls.len(), "ACL");
    let quotas = count(missing.quotas.len(), "quota");
    if is_dry_run {
        say!("{acls} and {quotas} would be copied");
        return Ok(());
    }
    missing.copy(mirror).await.map_err(failure)?;
    say!("copied {acls} and {quotas}");
    Ok(())
}

/// Runs a mirror in this process until the mirror is stopped or deleted.
async fn copy_here(name: &str, source: &SourceArgs, controllers: &Controllers) -> Result<(), Failure> {
    let mirror = source.open(name, controllers.clone()).await?;
    mirror.source_access.check().await.map_err(Failure::usage)?;
    mirror.store.set_stopped(&mirror.name, false, true).await.map_err(failure)?;
    let owner = format!("process {}", std::process::id());
    say!("copying mirror `{name}` until Ctrl-C");
    let report = |error: MirrorError| say!("{error}; trying again");
    runner::run_until_stopped(MIRROR_FEATURES, &mirror, &owner, source.source_config.as_deref(), &report)
        .await;
    Ok(())
}

/// Prints the progress of `dmq mirror back` since the previous report.
fn print_progress(last: &ReturnedRecords, returned: &ReturnedRecords) {
    if (last.records, last.groups) != (returned.records, returned.groups) {
        let records = count(returned.records, "record");
        let groups = count(returned.groups, "group");
        say!("{records} and the offsets of {groups}");
    }
    for group in returned.skipped_groups.difference(&last.skipped_groups) {
        say!("group `{group}` has made its own progress at the source and keeps its offsets there");
    }
    for (group, kind) in
        returned.unsupported_groups.iter().filter(|it| !last.unsupported_groups.contains_key(it.0))
    {
        say!("the source does not support {kind} groups, so the offsets of `{group}` are not copied back");
    }
    for (group, reason) in returned.refused_groups.iter().filter(|it| !last.refused_groups.contains_key(it.0))
    {
        say!("warning: the source refuses the offsets of group `{group}`: {reason}");
    }
}

/// Parses a size with or without a unit.
fn parse_rate(text: &str) -> Result<u64, String> {
    Quantity::BytesPerSecond.parser(1..=u64::MAX)(text)
}

fn print_problems(status: &MirrorStatus) {
    let mirror = &status.mirror;
    if let Some(error) = &status.source_error {
        say!("mirror `{mirror}`: the source does not respond: {error}");
    }
    let schemas = SchemaCopy::of(status);
    let is_copying = status.topics.is_empty()
        || status.topics.iter().any(|topic| topic.phase != Phase::Promoted)
        || schemas.as_ref().is_some_and(|schemas| !schemas.promoted);
    schemas.iter().for_each(|schemas| mirror_schemas::print_problems(mirror, schemas));
    if status.stopped {
        say!("mirror `{mirror}` is stopped; continue with `dmq mirror start {mirror}`");
    } else if status.runner.is_none() && is_copying {
        let advice = "if this lasts, look for `mirror.failed` in the logs of the brokers";
        say!("mirror `{mirror}`: no process is copying; {advice}, or run `dmq mirror run {mirror}`");
    }
    for topic in &status.topics {
        for failure in &topic.failures {
            let partition = failure.partition.map(|id| format!("-{id}")).unwrap_or_default();
            say!("{}{partition}: {}", topic.topic, failure.reason);
        }
        if let Some(reason) = topic.keeps_records.as_ref().filter(|_| topic.phase != Phase::Promoted) {
            say!("{}: the copy keeps records that the source deletes: {reason}", topic.topic);
        }
        for missing in &topic.missing {
            let id = missing.partition;
            let start = missing.start;
            let end = missing.end;
            say!(
                "{}-{id}: the source had deleted the offsets from {start} to {end} before they were copied",
                topic.topic
            );
        }
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct PlanReport(Vec<PlannedTopic>);

impl Render for PlanReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["TOPIC", "NAME HERE", "PARTITIONS", "REPLICAS", "OFFSETS", "EXISTS"]);
        for topic in &self.0 {
            table.row([
                topic.topic.clone(),
                topic.name.clone(),
                topic.partitions.to_string(),
                topic.replication_factor.to_string(),
                or_dash(topic.offsets),
                if topic.exists { "yes" } else { "no" }.to_owned(),
            ]);
        }
        table.write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct StatusList(Vec<MirrorStatus>);

impl Render for StatusList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["MIRROR", "TOPIC", "NAME HERE", "PHASE", "LAG", "COPIED BY"]);
        for mirror in &self.0 {
            for topic in &mirror.topics {
                table.row([
                    mirror.mirror.clone(),
                    topic.topic.clone(),
                    topic.name.clone(),
                    phase(topic).to_owned(),
                    or_dash(topic.lag),
                    or_dash(mirror.runner.clone()),
                ]);
            }
            if let Some(schemas) = &SchemaCopy::of(mirror) {
                table.row([
                    mirror.mirror.clone(),
                    "(schemas)".to_owned(),
                    format!("({})", count(schemas.versions, "version")),
                    mirror_schemas::phase(schemas).to_owned(),
                    "-".to_owned(),
                    or_dash(mirror.runner.clone()),
                ]);
            }
        }
        table.write(out)
    }
}

fn phase(topic: &TopicStatus) -> &'static str {
    match topic.phase {
        Phase::Copying if topic.failures.is_empty() => "copying",
        Phase::Copying => "failed",
        Phase::Releasing | Phase::Released => "promotion",
        Phase::Promoted => "promoted",
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct CheckList(Vec<CheckReport>);

/// A condition for a promotion.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CheckReport {
    subject: String,
    ok: bool,
    warning: bool,
    detail: String,
}

impl From<Check> for CheckReport {
    fn from(check: Check) -> Self {
        Self { subject: check.subject, ok: check.is_met, warning: check.is_warning, detail: check.detail }
    }
}

impl Render for CheckList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let width = self.0.iter().map(|check| check.subject.len()).max().unwrap_or(0);
        for CheckReport { subject, ok, warning, detail } in &self.0 {
            let verdict = match (ok, warning) {
                (false, _) => "FAIL",
                (true, true) => "warn",
                (true, false) => "ok",
            };
            writeln!(out, "{verdict:4}  {subject:width$}  {detail}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_can_have_a_unit() {
        assert_eq!(parse_rate("50000000"), Ok(50_000_000));
        assert_eq!(parse_rate("50MB"), Ok(50_000_000));
        assert_eq!(parse_rate("1.5MB/s"), Ok(1_500_000));
        assert_eq!(parse_rate("1GiB"), Ok(1 << 30));
        for invalid in ["", "0", "-1", "50s", "1.5B"] {
            assert!(parse_rate(invalid).is_err(), "{invalid}");
        }
    }
}
