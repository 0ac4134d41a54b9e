//! `dmq consume --group`: reads as a member of a consumer group and commits the offsets.

use std::{collections::BTreeMap, io, time::Duration};

use common::Offset;
use kafka_client::{
    AssignmentChange, ChangeKind, Cluster, ConsumeError, Consumer, ConsumerOptions, ErrorCode,
    FetchedRecords, GroupError, GroupMember, GroupOptions, GroupProtocol, GroupView, IsolationLevel,
    OffsetSpec, StartAt, TopicPartition, group::Partitions,
};
use runtime::Tasks;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{
    pipe::OutputPipe,
    printer::{Printer, Stop},
    reader::{TopicOffsets, read_for},
};
use crate::{
    exit::Failure,
    output::{comma_separated, say},
};

/// Time between two commits.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

/// How long the last commit waits for a reader such as `head` to exit.
const READER_EXIT_WAIT: Duration = Duration::from_millis(100);

/// The number of commit intervals without partitions after which the user is notified.
const IDLE_INTERVALS: u32 = 4;

/// A group that reads topics.
pub(super) struct ReadingGroup<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) topics: Vec<String>,
    pub(super) id: &'a str,
    /// Where to start reading a partition that has no committed offset.
    pub(super) from: OffsetSpec,
    /// Where to stop in each partition that has records. `None` to continue with new records.
    pub(super) ends: Option<TopicOffsets>,
    pub(super) isolation_level: IsolationLevel,
    /// The time after which to stop.
    pub(super) wait: Option<Duration>,
}

impl ReadingGroup<'_> {
    /// Joins the group and prints the records of the assigned partitions. Ends when the group has
    /// processed all partitions up to their ends, when the printer is full, or on Ctrl-C.
    pub(super) async fn read(self, printer: &mut Printer<'_>) -> Result<(), Stop> {
        let view = GroupView::new(self.cluster.clone(), self.id);
        let all = self.ends.iter().flat_map(BTreeMap::keys).cloned().collect();
        if self.ends.is_some() && self.is_committed(&view, all).await? {
            say!("group `{}` has already processed all records of `{}`", self.id, self.topics.join(","));
            return Ok(());
        }
        let tasks = Tasks::new();
        let wait = self.wait;
        runtime::shutdown::watch_signals(&tasks).map_err(Failure::from)?;
        let options = GroupOptions::new(self.id, self.topics.clone(), GroupProtocol::Consumer);
        let reading = ConsumerOptions { isolation_level: self.isolation_level, ..ConsumerOptions::default() };
        let mut member = ReadingMember {
            view,
            member: GroupMember::join(self.cluster.clone(), options),
            consumer: Consumer::new(self.cluster.clone(), reading),
            group: self,
            output: OutputPipe::watch(io::stdout()),
            positions: BTreeMap::new(),
            idle_intervals: 0,
        };
        let result = tokio::select! {
            result = read_for(wait, member.read(printer)) => result,
            _ = tasks.shutdown().requested() => Ok(()),
        };
        let finished = member.finish().await.map_err(Stop::Failed);
        result.and(finished)
    }

    /// The offset at which to stop reading a partition.
    fn end(&self, partition: &TopicPartition) -> Offset {
        match &self.ends {
            Some(ends) => ends.get(partition).copied().unwrap_or_default(),
            None => Offset(i64::MAX),
        }
    }

    /// Whether the group's committed offsets have reached the end of each of these partitions.
    async fn is_committed(&self, view: &GroupView, partitions: Partitions) -> Result<bool, Failure> {
        let committed = view.await_committed(&partitions).await?;
        let is_processed = |partition: &TopicPartition| {
            committed.get(partition).is_some_and(|offset| *offset >= self.end(partition))
        };
        Ok(partitions.iter().all(is_processed))
    }
}

/// This command as a member of the group.
struct ReadingMember<'a> {
    group: ReadingGroup<'a>,
    view: GroupView,
    member: GroupMember,
    consumer: Consumer,
    output: OutputPipe,
    /// The assigned partitions.
    positions: BTreeMap<TopicPartition, GroupPosition>,
    /// The number of successive commit intervals without partitions.
    idle_intervals: u32,
}

#[derive(Debug, Clone, Copy)]
struct GroupPosition {
    /// The offset of the next record to print.
    next: Offset,
    /// `None` if the group has never committed an offset.
    committed: Option<Offset>,
}

impl ReadingMember<'_> {
    /// Prints records until the group is finished or the printer is full. The future can be
    /// canceled.
    async fn read(&mut self, printer: &mut Printer<'_>) -> Result<(), Stop> {
        let mut ticks = interval(COMMIT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_tick = false;
        while !printer.output.is_full() && !self.is_finished(is_tick).await? {
            is_tick = false;
            tokio::select! {
                biased;
                () = self.output.closed() => return Ok(()),
                change = self.member.next() => self.apply(change.map_err(Failure::from)?).await?,
                _ = ticks.tick() => {
                    is_tick = true;
                    // A failed commit is retried on the next tick. Only the final commit reports an
                    // error.
                    let _ = self.commit().await;
                    self.report_idleness();
                }
                fetched = self.consumer.next() => match fetched {
                    Ok(fetched) => self.print(fetched, printer).await?,
                    Err(ConsumeError::OffsetOutOfRange { topic, partition, offset }) => {
                        say!(
                            "offset {offset} is out of range for partition {partition} of `{topic}`; resuming \
                             from the position given by --from"
                        );
                        let partition = TopicPartition::new(&*topic, partition);
                        self.release(&[partition.clone()].into());
                        self.start([(partition, None)].into()).await?;
                    }
                    Err(error) => return Err(Stop::Failed(error.into())),
                },
            }
        }
        Ok(())
    }

    /// Whether the group has processed all partitions up to their ends. Includes the progress of
    /// other members only if `ask_coordinator` is set.
    async fn is_finished(&self, ask_coordinator: bool) -> Result<bool, Failure> {
        let Some(ends) = &self.group.ends else { return Ok(false) };
        if self.positions.iter().any(|(partition, position)| position.next < self.group.end(partition)) {
            return Ok(false);
        }
        let others = ends.keys().filter(|partition| !self.positions.contains_key(partition));
        let others: Partitions = others.cloned().collect();
        Ok(others.is_empty() || ask_coordinator && self.group.is_committed(&self.view, others).await?)
    }

    async fn apply(&mut self, change: AssignmentChange) -> Result<(), Failure> {
        let partitions = &change.partitions;
        match change.kind {
            ChangeKind::Assigned => {
                let committed = self.view.await_committed(partitions).await?;
                let start =
                    |partition: &TopicPartition| (partition.clone(), committed.get(partition).copied());
                self.start(partitions.iter().map(start).collect()).await?;
                let name =
                    |TopicPartition { topic, partition }: &TopicPartition| match self.group.topics.len() {
                        1 => partition.to_string(),
                        _ => format!("{topic}-{partition}"),
                    };
                let ids = comma_separated(partitions.iter().map(name));
                say!("group `{}` assigned partitions to this member: {ids}", self.group.id);
            }
            ChangeKind::Revoked => {
                // If this fails, the next owner receives the most recent records again.
                let _ = self.commit().await;
                self.release(partitions);
            }
            ChangeKind::Lost => {
                say!("this member was removed from group `{}`; it joins again", self.group.id);
                self.release(partitions);
            }
        }
        Ok(())
    }

    /// Starts to read partitions at their committed offsets.
    async fn start(&mut self, starts: BTreeMap<TopicPartition, Option<Offset>>) -> Result<(), Failure> {
        let from = StartAt::Listed(self.group.from);
        let start = |(partition, committed): (&TopicPartition, &Option<Offset>)| {
            (partition.clone(), committed.map_or(from, StartAt::Offset))
        };
        self.consumer.assign(starts.iter().map(start).collect::<Vec<_>>()).await?;
        for (partition, committed) in starts {
            let next = self.consumer.position(&partition.topic, partition.partition).unwrap_or_default();
            self.positions.insert(partition.clone(), GroupPosition { next, committed });
            self.stop_at_end(&partition);
        }
        Ok(())
    }

    fn release(&mut self, partitions: &Partitions) {
        for partition in partitions {
            self.consumer.release(&partition.topic, partition.partition);
            self.positions.remove(partition);
        }
    }

    /// Stops reading a partition once it has been processed up to its end offset.
    fn stop_at_end(&mut self, partition: &TopicPartition) {
        let end = self.group.end(partition);
        if self.positions.get(partition).is_some_and(|position| position.next >= end) {
            self.consumer.release(&partition.topic, partition.partition);
        }
    }

    async fn print(&mut self, mut fetched: FetchedRecords, printer: &mut Printer<'_>) -> Result<(), Stop> {
        let partition = &TopicPartition::new(&*fetched.topic, fetched.partition);
        let next = printer.print(&mut fetched, self.group.end(partition)).await?;
        // Only records that have been written to standard output count as processed.
        printer.output.flush()?;
        if let Some(position) = self.positions.get_mut(partition) {
            position.next = next;
        }
        self.stop_at_end(partition);
        Ok(())
    }

    fn report_idleness(&mut self) {
        self.idle_intervals = if self.positions.is_empty() { self.idle_intervals + 1 } else { 0 };
        if self.idle_intervals == IDLE_INTERVALS {
            say!(
                "group `{}` has not assigned partitions to this member; other members may have them all",
                self.group.id
            );
        }
    }

    /// Commits the positions that have changed. Does not retry.
    async fn commit(&mut self) -> Result<(), GroupError> {
        let changed = self.positions.iter().filter(|(_, position)| position.committed != Some(position.next));
        let offsets: BTreeMap<TopicPartition, Offset> =
            changed.map(|(partition, position)| (partition.clone(), position.next)).collect();
        if offsets.is_empty() {
            return Ok(());
        }
        self.member.commit(offsets.clone()).await?;
        for (partition, offset) in offsets {
            if let Some(position) = self.positions.get_mut(&partition) {
                position.committed = Some(offset);
            }
        }
        Ok(())
    }

    /// Commits the positions, unless the reader of the output has exited, and leaves the group.
    async fn finish(mut self) -> Result<(), Failure> {
        let has_changes = self.positions.values().any(|position| position.committed != Some(position.next));
        if has_changes && self.output.closes_within(READER_EXIT_WAIT).await {
            say!(
                "standard output was closed, so group `{}` receives the last records again; use --count to \
                 process a number of records",
                self.group.id
            );
            self.positions.clear();
        }
        let deadline = Instant::now() + self.group.cluster.options().max_block;
        let mut failures = 0;
        let committed = loop {
            match self.commit().await {
                Err(error) if may_succeed_later(&error) && Instant::now() < deadline => {
                    failures += 1;
                    sleep(self.group.cluster.backoff(failures)).await;
                }
                committed => break committed,
            }
        };
        if let Err(error @ GroupError::Cluster(_)) = self.member.leave().await {
            say!("{error}\n     the group removes this member after its session timeout");
        }
        Ok(committed?)
    }
}

/// Whether another attempt to commit may succeed, for example because the member epoch has changed.
fn may_succeed_later(error: &GroupError) -> bool {
    let is_stale = matches!(error, GroupError::Refused { code: ErrorCode::STALE_MEMBER_EPOCH, .. });
    is_stale || error.is_retriable()
}
