//! The steps of a copy, and the offsets that it covers.

use std::time::Duration;

use cli_support::{connector::Connector, exit::Failure};
use common::TopicName;
use itertools::Itertools as _;
use kafka_client::{Cluster, Compression, IsolationLevel, Producer, ProducerOptions, cluster::TopicMetadata};
use record_io::{
    RECORD_BYTES_MAX,
    copier::{Copier, CopyPlan},
    filter::Filter,
    ledger::{CopySummary, Ledger, OffsetRange},
};
use runtime::{Tasks, clock};

use super::{source::SourceReader, target::Target};
use crate::{
    Notify,
    schemas::resolver::SchemaResolver,
    topics::{
        lookup::{find_topic, select_partitions},
        position::Position,
    },
};

/// The records to copy, and how to write them.
pub struct CopyOptions {
    pub source: String,
    /// It is created if it does not exist.
    pub target: TopicName,
    pub from: Position,
    /// `None` for the current end.
    pub to: Option<Position>,
    /// Empty for all partitions.
    pub source_partitions: Vec<i32>,
    /// The rest of an incomplete copy. It replaces the positions and the partitions.
    pub resume: Vec<OffsetRange>,
    pub filter: Filter,
    /// `None` gives a new target as many partitions as the source has.
    pub target_partitions: Option<u32>,
    /// Whether the target may already have records.
    pub append: bool,
    /// Records per second.
    pub rate: Option<u32>,
    pub compression: Compression,
    pub delivery_timeout: Duration,
}

/// The result of a copy that may have written records.
pub struct CopyReport {
    pub ledger: Ledger,
    pub summary: CopySummary,
    /// The reason why the copy is incomplete.
    pub failure: Option<Failure>,
    /// How the target changes or deletes the copies, as the rest of a sentence about it.
    pub risk: Option<String>,
}

/// Copies committed records until the end of the range, an error or a signal. `schemas` decodes
/// them for the filter.
///
/// # Errors
/// Fails before the first record is written, or if the target was deleted during the copy. Other
/// errors are part of the report.
pub async fn copy_topic(
    connection: &dyn Connector,
    cluster: &Cluster,
    options: &CopyOptions,
    schemas: SchemaResolver<'_>,
    notify: Notify,
) -> Result<CopyReport, Failure> {
    options.check()?;
    let name = options.target.as_str();
    let source = find_topic(cluster, &options.source).await?;
    let ranges = options.ranges(cluster, &source, notify).await?;
    let may_append = options.append || !options.resume.is_empty();
    let target =
        Target { connection, cluster, name, partitions: options.target_partitions, may_append, notify };
    let prepared = target.prepare(&source).await?;
    let partitions = prepared.partitions.len();
    let other_partitions = (partitions != source.partitions.len()).then_some(partitions);
    let plan = CopyPlan { target: name, other_partitions, rate: options.rate, notify };
    let settings = target.settings().await;
    let writing = ProducerOptions {
        batch_bytes: settings.batch_bytes(),
        compression: options.compression,
        delivery_timeout: options.delivery_timeout,
        request_bytes_max: RECORD_BYTES_MAX,
        ..ProducerOptions::default()
    };
    let tasks = Tasks::new();
    runtime::shutdown::watch_signals(&tasks)?;
    let copier = Copier::new(plan, Producer::new(cluster.clone(), writing), &ranges);
    let mut reader = SourceReader { filter: &options.filter, schemas, copier };
    let copied = tokio::select! {
        biased;
        _ = tasks.shutdown().requested() => Err(Failure::failed("the copy was interrupted")),
        copied = reader.run(cluster, &options.source, &ranges) => copied,
    };
    let (ledger, oldest_timestamp_ms) = reader.copier.finish().await;
    target.check_identity(&prepared).await?;
    let summary = ledger.summary(&options.source, name);
    let failure = (!summary.complete).then(|| {
        let cause = ledger.error.clone().map(Failure::from).or_else(|| copied.err());
        cause.unwrap_or_else(|| Failure::failed("the copy is incomplete"))
    });
    let age_ms = oldest_timestamp_ms.map(|oldest| clock::timestamp_ms().saturating_sub(oldest));
    let risk = age_ms.and_then(|age_ms| settings.describe_risk(age_ms));
    Ok(CopyReport { ledger, summary, failure, risk })
}

impl CopyOptions {
    /// Refuses options that are invalid for any cluster.
    pub fn check(&self) -> Result<(), Failure> {
        let name = self.target.as_str();
        if self.source == name {
            return Err(Failure::usage(format!(
                "`{name}` cannot be copied onto itself; name another target"
            )));
        }
        if self.target.is_internal() {
            return Err(Failure::usage(format!("`{name}` is an internal topic; name another target")));
        }
        if self.to.is_some_and(|to| self.from.is_after(to)) {
            return Err(Failure::usage("--from is after --to, so the range is empty; swap them"));
        }
        Ok(())
    }

    /// Returns the offsets to copy. Records that arrive later are not among them.
    async fn ranges(
        &self,
        cluster: &Cluster,
        source: &TopicMetadata,
        notify: Notify,
    ) -> Result<Vec<OffsetRange>, Failure> {
        let resumed: Vec<i32> = self.resume.iter().map(|range| range.partition.0).collect();
        if let Some(partition) = resumed.iter().duplicates().next() {
            return Err(Failure::usage(format!("--resume has partition {partition} more than once")));
        }
        let partitions =
            select_partitions(source, if resumed.is_empty() { &self.source_partitions } else { &resumed })?;
        let committed =
            |at: Position| at.resolve(cluster, &self.source, &partitions, IsolationLevel::ReadCommitted);
        // In this order, a difference cannot come from records that were written in between.
        let written = Position::END
            .resolve(cluster, &self.source, &partitions, IsolationLevel::ReadUncommitted)
            .await?;
        let ends = committed(Position::END).await?;
        let end_of = |partition| ends.get(&partition).copied().unwrap_or_default();
        if self.to.is_none() && resumed.is_empty() && written.iter().any(|(id, end)| *end > end_of(*id)) {
            notify("warning: the copy ends at an open transaction; `dmq transaction list` shows it");
        }
        let mut ranges = self.resume.clone();
        if ranges.is_empty() {
            let stops = committed(self.to.unwrap_or(Position::END)).await?;
            let starts = committed(self.from).await?;
            let range =
                |(partition, start)| Some(OffsetRange { partition, start, end: *stops.get(&partition)? });
            ranges = starts.into_iter().filter_map(range).collect();
        }
        let limit = |range: OffsetRange| OffsetRange { end: range.end.min(end_of(range.partition)), ..range };
        Ok(ranges.into_iter().map(limit).filter(|range| range.start < range.end).collect())
    }
}
