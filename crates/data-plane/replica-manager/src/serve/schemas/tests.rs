//! The path of a batch through validation, with a validator whose verdicts are the values.

use std::sync::Mutex;

use commit_log::{ProducerError, disk::sim::SimDisk};
use common::Offset;
use futures_util::FutureExt as _;
use record_batch::{BatchBuilder, Compression, ProducerId, ProducerStamp};
use replica::Acks;

use super::*;
use crate::{serve::prepare::ClientBatch, testing::leader};

#[derive(Debug, Clone, Default)]
struct FakeValidator(Arc<Mutex<FakeState>>);

#[derive(Debug, Default)]
struct FakeState {
    rejects_all: bool,
    has_schemas: bool,
    has_owner: bool,
    is_mirrored: bool,
    efforts: Vec<ValidationEffort>,
}

impl RecordValidator for FakeValidator {
    fn begin(&self, _: &TopicName, _: SchemaValidation) -> Box<dyn BatchValidation> {
        Box::new(self.clone())
    }
}

impl BatchValidation for FakeValidator {
    fn check(
        &mut self,
        mut records: RecordStream<'_>,
        effort: ValidationEffort,
    ) -> Result<ValidationVerdict, BatchError> {
        let mut state = self.0.lock().unwrap();
        state.efforts.push(effort);
        let mut invalid = Vec::new();
        for index in 0.. {
            let Some(record) = records.next() else { break };
            match record?.value.unwrap() {
                b"new" if !state.has_schemas => return Ok(ValidationVerdict::NeedsSchemas),
                b"slow" if effort == ValidationEffort::Quick => return Ok(ValidationVerdict::NeedsThread),
                b"tree" if !matches!(effort, ValidationEffort::Full { tree_bytes: 50_000_000, .. }) => {
                    return Ok(ValidationVerdict::NeedsMemory(50_000_000));
                }
                value if value == b"bad" || state.rejects_all => {
                    invalid.push(InvalidRecord { index, reason: "value: bad".to_owned() });
                }
                _ => {}
            }
        }
        Ok(ValidationVerdict::Checked(invalid))
    }

    fn take_used_steps(&mut self) -> u64 {
        0
    }

    fn load(&mut self, _: Instant) -> BoxFuture<'_, Result<(), String>> {
        let mut state = self.0.lock().unwrap();
        state.has_schemas = state.has_owner;
        std::future::ready(if state.has_owner { Ok(()) } else { Err("no owner".to_owned()) }).boxed()
    }

    fn is_suspended(&self) -> BoxFuture<'_, bool> {
        std::future::ready(self.0.lock().unwrap().is_mirrored).boxed()
    }
}

struct Fixture {
    partition: Arc<Partition>,
    validator: FakeValidator,
}

impl Fixture {
    fn new(mode: &str) -> Self {
        let settings = [("confluent.value.schema.validation", "true"), ("schema.validation.mode", mode)];
        Self { partition: leader(&SimDisk::new(), &settings), validator: FakeValidator::default() }
    }

    fn state(&self) -> std::sync::MutexGuard<'_, FakeState> {
        self.validator.0.lock().unwrap()
    }

    /// Returns whether the batch is a duplicate, and the number of reported records.
    async fn produce(&self, batch: Bytes) -> Result<(bool, usize), PartitionError> {
        let Self { partition, validator } = self;
        let allowance = &ValidationAllowance::default();
        let check = SchemaCheck { validator, arrived: Instant::now(), request_bytes: 0, allowance };
        let settings = SchemaCheck::required_by(partition).unwrap();
        let prepared = ClientBatch::new(partition, &batch).prepare()?;
        let reported = check.run_before_append(partition, settings, &batch, &prepared).await?;
        Ok((partition.produce_prepared(prepared, Acks::None, None)?.appended.duplicate, reported.len()))
    }
}

fn build(mut builder: BatchBuilder, values: &[&str]) -> Bytes {
    for value in values {
        builder.record(1_000, None, Some(value.as_bytes()));
    }
    builder.build(Offset(0)).unwrap().into()
}

fn batch(values: &[&str]) -> Bytes {
    build(BatchBuilder::default(), values)
}

fn numbered(base_sequence: i32, value: &str) -> Bytes {
    let stamp = ProducerStamp { id: ProducerId(7), epoch: 0, base_sequence };
    build(BatchBuilder::default().producer(stamp), &[value])
}

#[tokio::test]
async fn one_invalid_record_fails_the_batch_unless_it_is_only_reported() {
    let mixed = || batch(&["ok", "bad", "bad"]);
    let enforcing = Fixture::new("id");
    let error = enforcing.produce(mixed()).await.unwrap_err();
    assert_eq!(error.to_string(), "record 1 (and 1 more): value: bad");
    assert_eq!(error.code(), kafka_wire::ErrorCode::INVALID_RECORD);
    enforcing.state().is_mirrored = true;
    assert_eq!(enforcing.produce(mixed()).await, Ok((false, 2)));
    let reporting = Fixture::new("report");
    assert_eq!(reporting.produce(mixed()).await, Ok((false, 2)));
    assert_eq!(reporting.produce(batch(&["new"])).await, Ok((false, 0)), "it needs no owner");
}

#[tokio::test]
async fn a_retry_succeeds_even_if_it_is_invalid_or_cannot_be_checked() {
    let fixture = Fixture::new("id");
    fixture.state().has_owner = true;
    assert_eq!(fixture.produce(numbered(0, "new")).await, Ok((false, 0)));
    fixture.state().rejects_all = true;
    assert_eq!(fixture.produce(numbered(0, "new")).await, Ok((true, 0)));
    assert!(matches!(fixture.produce(numbered(1, "new")).await, Err(PartitionError::InvalidRecords(_))));
    *fixture.state() = FakeState::default();
    assert_eq!(fixture.produce(numbered(0, "new")).await, Ok((true, 0)));
}

#[tokio::test]
async fn a_batch_does_not_overtake_one_whose_schema_could_not_be_loaded() {
    let fixture = Fixture::new("id");
    let first = fixture.produce(numbered(0, "new")).await;
    assert_eq!(first, Err(PartitionError::NothingAppended("no owner".to_owned())));
    let refused = ProducerError::EarlierBatchRefused { id: ProducerId(7), sequence: 1, expected: 0 };
    assert_eq!(fixture.produce(numbered(1, "ok")).await, Err(PartitionError::Refused(refused.into())));
    fixture.state().has_owner = true;
    assert_eq!(fixture.produce(numbered(0, "new")).await, Ok((false, 0)));
    assert_eq!(fixture.produce(numbered(1, "ok")).await, Ok((false, 0)));
}

#[tokio::test]
async fn expensive_batches_are_checked_on_another_thread() {
    let fixture = Fixture::new("payload");
    let large = "x".repeat(SMALL_DECOMPRESSED_BYTES + 1);
    let compressed = |values| build(BatchBuilder::new(Compression::Zstd), values);
    for (batch, ends_quick) in [
        (batch(&["ok", &large]), true),
        (compressed(&["ok", "bad"]), true),
        (batch(&["slow"]), false),
        (compressed(&[&large, "bad"]), false),
        (batch(&["ok"; 10_001]), false),
    ] {
        let is_invalid = batch.len() < 1_000 && single(&batch).unwrap().header().record_count == 2;
        let result = fixture.produce(batch).await;
        assert_eq!(matches!(result, Err(PartitionError::InvalidRecords(_))), is_invalid, "{result:?}");
        assert_eq!(fixture.state().efforts.last() == Some(&ValidationEffort::Quick), ends_quick);
    }
}

#[tokio::test]
async fn a_damaged_batch_is_corrupt_and_not_invalid() {
    let mut bytes = batch(&["bed"]).to_vec();
    let vowel = bytes.len() - 3;
    bytes[vowel] = b'a';
    let error = Fixture::new("id").produce(bytes.into()).await.unwrap_err();
    assert_eq!(error.code(), kafka_wire::ErrorCode::CORRUPT_MESSAGE);
}

#[tokio::test]
async fn a_large_tree_is_checked_again_with_more_memory() {
    let fixture = Fixture::new("payload");
    assert_eq!(fixture.produce(batch(&["slow", "tree"])).await, Ok((false, 0)));
    assert_eq!(fixture.state().efforts.len(), 3);
}

#[test]
fn only_the_first_batch_of_a_request_has_all_of_its_steps() {
    let allowance = ValidationAllowance::default();
    assert_eq!(allowance.offer(), Some(u64::MAX));
    allowance.charge(REQUEST_STEPS - 1);
    assert_eq!(allowance.offer(), Some(1));
    allowance.charge(1);
    assert_eq!(allowance.offer(), None);
}
