//! [`BulkWrite`]: writes any number of records with `acks=all`, in bounded memory.

use std::collections::{BTreeMap, VecDeque};

use common::{PartitionId, Topic};
use http_api::{
    Problem,
    records::{
        Acks, BulkPartition, BulkProblem, BulkProduceResponse, NewRecord, RecordOutcome, WrittenRecord,
    },
};

use crate::{Admissions, RecordService, produce::PendingRecord};

/// Maximum number of records awaiting acknowledgement.
const PENDING_RECORDS_MAX: usize = 4_096;

/// After this many records, records without a key switch to another partition, and failed leaders
/// are tried again.
const ROTATION_RECORDS: u64 = 500;

/// Maximum number of problems in the response. Further ones are only counted.
const PROBLEMS_MAX: usize = 100;

/// A bulk request in progress. Each call of `send` or `reject` stands for its next line.
pub struct BulkWrite<'a> {
    service: &'a RecordService,
    topic: &'a Topic,
    admissions: Admissions<'a>,
    default_partition: PartitionId,
    response: BulkProduceResponse,
    partitions: BTreeMap<PartitionId, BulkPartition>,
    pending: VecDeque<(u64, PendingRecord)>,
}

impl<'a> BulkWrite<'a> {
    pub fn new(service: &'a RecordService, topic: &'a Topic) -> Self {
        Self {
            service,
            topic,
            admissions: service.admissions(),
            default_partition: service.next_partition(topic),
            response: BulkProduceResponse::default(),
            partitions: BTreeMap::new(),
            pending: VecDeque::new(),
        }
    }

    /// Sends a record. Waits if too many records are not acknowledged yet.
    pub async fn send(&mut self, record: NewRecord) {
        let line = self.next_line();
        let Self { service, topic, default_partition, .. } = *self;
        let sent =
            PendingRecord::send(service, &mut self.admissions, topic, &record, default_partition, Acks::All);
        match sent.await {
            Ok(record) => self.pending.push_back((line, record)),
            Err(problem) => self.add_problem(line, problem),
        }
        drop(record);
        if self.pending.len() >= PENDING_RECORDS_MAX {
            self.finish_one().await;
        }
    }

    /// Reports a line that is not written.
    pub fn reject(&mut self, problem: Problem) {
        let line = self.next_line();
        self.add_problem(line, problem);
    }

    /// Waits for all acknowledgements, and returns the summary.
    pub async fn finish(mut self) -> BulkProduceResponse {
        while !self.pending.is_empty() {
            self.finish_one().await;
        }
        BulkProduceResponse { partitions: self.partitions.into_values().collect(), ..self.response }
    }

    fn next_line(&mut self) -> u64 {
        self.response.records += 1;
        if self.response.records.is_multiple_of(ROTATION_RECORDS) {
            self.default_partition = self.service.next_partition(self.topic);
            self.admissions.renew();
        }
        self.response.records
    }

    async fn finish_one(&mut self) {
        let Some((line, record)) = self.pending.pop_front() else { return };
        match record.outcome(self.service).await {
            RecordOutcome::Written(written) => self.add_written(&written),
            RecordOutcome::Problem { problem } => self.add_problem(line, *problem),
        }
    }

    fn add_written(&mut self, written: &WrittenRecord) {
        self.response.written += 1;
        let partition = self.partitions.entry(written.partition).or_insert(BulkPartition {
            partition: written.partition,
            written: 0,
            first_offset: written.offset,
            last_offset: written.offset,
        });
        partition.written += 1;
        partition.first_offset = partition.first_offset.min(written.offset).or(written.offset);
        partition.last_offset = partition.last_offset.max(written.offset);
    }

    fn add_problem(&mut self, line: u64, problem: Problem) {
        if self.response.problems.len() < PROBLEMS_MAX {
            self.response.problems.push(BulkProblem { line, problem });
        } else {
            self.response.problems_left_out += 1;
        }
    }
}
