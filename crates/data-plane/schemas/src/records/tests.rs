//! Validation and decoding with real schemas and an owner in memory.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use common::{
    Offset, PartitionId, TopicName,
    schemas::SchemaFormat::{Avro, Json, Protobuf},
};
use record_batch::{Batch, BatchBuilder, Compression, NewRecord, RecordHeader};
use record_service::decoding::{PageDecoder, RecordDecoder as _, RecordView};
use registry::Subject;
use replica_manager::{
    Decompression, PartitionError, RecordValidator as _, SchemaCheck, ValidationAllowance, ValidationEffort,
    ValidationVerdict,
};
use serde_json::{Value, json};
use settings::topic_config::SchemaValidation;
use tokio::{sync::Semaphore, time::Instant};

use super::{schema_set::REFUSED_MAX, *};
use crate::{
    SchemaCache,
    cache::testing::{FakeOwner, guid_of},
};

const ORDER: &str = r#"{"type":"record","name":"shop.Order","fields":[{"name":"n","type":"int"}]}"#;
const NULLS: &str = r#"{"type":"array","items":"null"}"#;
const EVENTS: &str = r#"syntax = "proto3"; package shop; message Paid { int32 n = 1; } message Sent {}"#;
const COUNT: &str = r#"{"title":"Count","type":"integer"}"#;

const VALUES: (&str, &str) = ("confluent.value.schema.validation", "true");
const PAYLOAD: (&str, &str) = ("schema.validation.mode", "payload");

/// An Avro array that claims 2^60 items.
const HUGE_ARRAY: [u8; 10] = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x20, 0];

/// An Avro array of 40,960 nulls, which take 8,192 steps.
const MANY_NULLS: [u8; 4] = [0x80, 0x80, 5, 0];

fn framed(id: i32, payload: &[u8]) -> Vec<u8> {
    [&[0], id.to_be_bytes().as_slice(), payload].concat()
}

fn values(values: &[Vec<u8>]) -> BatchBuilder {
    let mut batch = BatchBuilder::default();
    for value in values {
        batch.record(0, None, Some(value));
    }
    batch
}

fn registry() -> (Arc<FakeOwner>, Arc<SchemaCache>) {
    let (owner, cache) = FakeOwner::with_cache();
    for (id, format, text) in [(1, Avro, ORDER), (2, Protobuf, EVENTS), (3, Json, COUNT), (4, Avro, NULLS)] {
        owner.add("orders-value", id, format, text);
    }
    (owner, cache)
}

async fn run(
    cache: &Arc<SchemaCache>,
    topic: &str,
    settings: &[(&str, &str)],
    batch: &BatchBuilder,
) -> Result<usize, PartitionError> {
    run_in(&ValidationAllowance::default(), cache, topic, settings, batch).await
}

async fn run_in(
    allowance: &ValidationAllowance,
    cache: &Arc<SchemaCache>,
    topic: &str,
    settings: &[(&str, &str)],
    batch: &BatchBuilder,
) -> Result<usize, PartitionError> {
    let configs = settings.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let validator = &SchemaValidator(Arc::clone(cache));
    let check = SchemaCheck { validator, arrived: Instant::now(), request_bytes: 0, allowance };
    let topic = TopicName::new(topic).unwrap();
    let batch = batch.build(Offset(0)).unwrap().into();
    let threads = (&Decompression::default(), &Arc::new(Semaphore::new(1)));
    check.run(&topic, SchemaValidation::new(&configs), &batch, threads).await.map(|reported| reported.len())
}

/// Returns the index and the reason of each record for which `orders` rejects the batch.
async fn faults(
    cache: &Arc<SchemaCache>,
    settings: &[(&str, &str)],
    batch: &BatchBuilder,
) -> Vec<(usize, String)> {
    match run(cache, "orders", settings, batch).await {
        Ok(0) => Vec::new(),
        Err(PartitionError::InvalidRecords(records)) => {
            records.into_iter().map(|it| (it.index, it.reason)).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[track_caller]
fn assert_faults(found: &[(usize, String)], expected: &[(usize, &str)]) {
    let is_equal = |((index, reason), (wanted, start)): (&(usize, String), &(usize, &str))| {
        index == wanted && reason.starts_with(start)
    };
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(is_equal), "{found:#?}");
}

#[tokio::test(start_paused = true)]
async fn mode_id_checks_the_framing_and_mode_payload_also_the_data() {
    let (_, cache) = registry();
    let mut batch = values(&[
        framed(1, &[2]),
        framed(2, &[0, 8, 1, 16, 5]),
        framed(3, b"7"),
        b"{}".to_vec(),
        framed(9, &[]),
        framed(2, &[2, 10]),
        framed(1, &[2, 0]),
        framed(1, &[0x80]),
        framed(2, &[0, 8]),
        framed(3, b"true"),
    ]);
    batch.record(0, Some(b"keys are not checked"), None);
    let framing =
        [(3, "value: it begins with byte 0x7b"), (4, "value: the registry has no schema 9"), (5, "value: ")];
    assert_faults(&faults(&cache, &[VALUES], &batch).await, &framing);
    let data = [(6, "value: "), (7, "value: Order.n"), (8, "value: "), (9, "value: ")];
    assert_faults(&faults(&cache, &[VALUES, PAYLOAD], &batch).await, &[&framing[..], &data].concat());
    assert_eq!(run(&cache, "orders", &[VALUES, ("schema.validation.mode", "report")], &batch).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn keys_have_their_own_subject_and_the_last_header_wins() {
    let (owner, cache) = registry();
    owner.add("orders-key", 5, Avro, r#""string""#);
    let guid = [&[1], guid_of(1).0.as_bytes().as_slice()].concat();
    let unknown = framed(9, &[]);
    let mut batch = BatchBuilder::default();
    let header = |value| RecordHeader { key: VALUE_SCHEMA_HEADER.as_bytes(), value: Some(value) };
    for headers in [[header(&unknown), header(&guid)], [header(&guid), header(&unknown)]] {
        batch.push(&NewRecord { value: Some(&[2]), headers: &headers, ..NewRecord::default() });
    }
    batch.record(0, Some(&framed(5, &[0])), None).record(0, Some(&framed(1, &[2])), None);
    let settings = [VALUES, PAYLOAD, ("confluent.key.schema.validation", "true")];
    let expected =
        [(1, "value: the registry has no"), (3, "key: schema 1 is not a version of subject `orders-key`")];
    assert_faults(&faults(&cache, &settings, &batch).await, &expected);
}

/// ka#1260: a cache let the id of another topic pass.
#[tokio::test(start_paused = true)]
async fn a_cached_id_without_the_subject_is_a_miss() {
    let (owner, cache) = registry();
    let batch = values(&[framed(1, &[2])]);
    assert_eq!(run(&cache, "orders", &[VALUES], &batch).await, Ok(0));
    let other = async || run(&cache, "refunds", &[VALUES], &batch).await;
    assert!(matches!(other().await, Err(PartitionError::InvalidRecords(_))));
    owner.state().is_down = true;
    assert!(matches!(other().await, Err(PartitionError::NothingAppended(_))), "only the owner can reject");
    assert_eq!(run(&cache, "orders", &[VALUES], &batch).await, Ok(0));
    owner.state().is_down = false;
    owner.add("refunds-value", 1, Avro, ORDER);
    owner.state().versions.last_mut().unwrap().0.deleted = true;
    assert_eq!(other().await, Ok(0), "a soft-deleted version passes");
    owner.add(":.eu:imported-value", 1, Json, COUNT);
    assert_eq!(run(&cache, "imported", &[VALUES, PAYLOAD], &values(&[framed(1, b"17")])).await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn another_context_cannot_replace_the_subject_of_the_default_one() {
    let (owner, cache) = registry();
    owner.add(":.staging:orders-value", 9, Avro, r#""bytes""#);
    owner.state().versions.last_mut().unwrap().0.is_shadowed = true;
    let found = faults(&cache, &[VALUES], &values(&[framed(9, b"anything")])).await;
    assert_faults(&found, &[(0, "value: schema 9 is not a version of subject `orders-value`")]);
}

#[tokio::test(start_paused = true)]
async fn record_name_strategies_check_the_subject_of_each_message() {
    let batch =
        values(&[framed(1, &[2]), framed(2, &[0]), framed(2, &[2, 2]), framed(3, b"7"), framed(4, &[0])]);
    for (strategy, prefix) in [("RecordNameStrategy", ""), ("TopicRecordNameStrategy", "orders-")] {
        let (owner, cache) = registry();
        owner.add(&format!("{prefix}shop.Order"), 1, Avro, ORDER);
        owner.add(&format!("{prefix}shop.Paid"), 2, Protobuf, EVENTS);
        owner.add(&format!("{prefix}Count"), 3, Json, COUNT);
        let found =
            faults(&cache, &[VALUES, ("confluent.value.subject.name.strategy", strategy)], &batch).await;
        let sent = format!("value: schema 2 is not a version of subject `{prefix}NAME`, where NAME");
        assert_faults(&found, &[(2, &sent), (4, "value: schema 4 ")]);
    }
}

#[tokio::test(start_paused = true)]
async fn errors_and_requests_are_limited_for_each_batch() {
    let (owner, cache) = registry();
    assert_eq!(faults(&cache, &[VALUES], &values(&vec![vec![7]; 500])).await.len(), 100);
    owner.state().requests = 0;
    let invented: Vec<_> = (100..5_000).map(|id| framed(id, &[])).collect();
    assert_eq!(faults(&cache, &[VALUES], &values(&invented)).await.len(), REFUSED_MAX);
    assert_eq!(owner.state().requests, REFUSED_MAX + 1, "the last one asks for a mirror");
    let many: Vec<_> = (100..250).map(|id| framed(id, &[])).collect();
    (100..249).for_each(|id| owner.add("orders-value", id, Avro, r#""null""#));
    assert_faults(&faults(&cache, &[VALUES], &values(&many)).await, &[(149, "value: the registry has no")]);
    let found = faults(&cache, &[VALUES, PAYLOAD], &values(&vec![framed(4, &HUGE_ARRAY); 3])).await;
    assert_eq!(found[0].0, 0, "{found:?}");
}

#[tokio::test(start_paused = true)]
async fn only_a_very_large_batch_has_more_steps_and_a_compressed_batch_can_be_split() {
    let (_, cache) = registry();
    let nulls = framed(4, &MANY_NULLS);
    let mut large = values(&vec![nulls.clone(); 1_000]);
    large.record(0, Some(&vec![0; 1_000_000]), None);
    let found = faults(&cache, &[VALUES, PAYLOAD], &large).await;
    assert_faults(&found, &[(found[0].0, "value: the records up to this one need too much work")]);
    large.record(0, Some(&vec![0; 1_200_000]), None);
    assert_eq!(run(&cache, "orders", &[VALUES, PAYLOAD], &large).await, Ok(0));

    let mut compressed = BatchBuilder::new(Compression::Zstd);
    compressed.record(0, None, Some(&nulls)).record(0, None, Some(&framed(4, &HUGE_ARRAY)));
    let error = run(&cache, "orders", &[VALUES, PAYLOAD], &compressed).await.unwrap_err();
    assert!(format!("{error:?}").contains("DecompressedTooLarge"), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn a_record_takes_its_steps_once_even_if_the_batch_is_checked_again() {
    let (_, cache) = registry();
    let allowance = ValidationAllowance::default();
    let nulls = framed(4, &MANY_NULLS);
    assert_eq!(run(&cache, "orders", &[VALUES, PAYLOAD], &values(std::slice::from_ref(&nulls))).await, Ok(0));
    // Each part takes 3.3 million steps, and the schema between them is not cached yet.
    let batch = values(&[vec![nulls.clone(); 400], vec![framed(1, &[2])], vec![nulls; 400]].concat());
    assert_eq!(run_in(&allowance, &cache, "orders", &[VALUES, PAYLOAD], &batch).await, Ok(0));
    assert!(allowance.offer().is_some_and(|left| left < 2_000_000), "{allowance:?}");
}

#[tokio::test(start_paused = true)]
async fn the_batches_of_a_request_share_their_steps() {
    let (_, cache) = registry();
    let allowance = ValidationAllowance::default();
    let next = async |batch| run_in(&allowance, &cache, "orders", &[VALUES, PAYLOAD], batch).await;
    let ordinary = values(&vec![framed(1, &[2]); 10]);
    for _ in 0..2_000 {
        assert_eq!(next(&ordinary).await, Ok(0));
    }
    let mut hostile = BatchBuilder::default();
    hostile.record(0, Some(&[0; 600]), Some(&framed(4, &HUGE_ARRAY)));
    assert!(matches!(next(&hostile).await, Err(PartitionError::InvalidRecords(_))));
    assert_eq!(next(&ordinary).await, Ok(0));
    let retry = Err(PartitionError::NothingAppended(ValidationAllowance::USED_UP.to_owned()));
    assert_eq!(next(&hostile).await, retry, "it has not had all of its steps");
    assert_eq!(next(&ordinary).await, retry);
}

#[tokio::test(start_paused = true)]
async fn a_json_tree_is_built_only_in_reserved_memory() {
    let (_, cache) = registry();
    let batch = values(&[framed(3, format!("[{}0]", "{},".repeat(1_000)).as_bytes())]);
    assert_eq!(faults(&cache, &[VALUES, PAYLOAD], &batch).await.len(), 1);
    let configs = [VALUES, PAYLOAD].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let topic = TopicName::new("orders").unwrap();
    let bytes = batch.build(Offset(0)).unwrap();
    let mut validation = SchemaValidator(cache).begin(&topic, SchemaValidation::new(&configs));
    let effort = ValidationEffort::Full { bytes: bytes.len(), steps_max: u64::MAX, tree_bytes: 500_000 };
    let verdict = validation.check(Batch::split_first(&bytes).unwrap().0.stream(0).unwrap(), effort);
    assert_eq!(verdict.unwrap(), ValidationVerdict::NeedsMemory(128 << 20));
}

#[tokio::test(start_paused = true)]
async fn validation_only_reports_while_the_registry_is_mirrored() {
    let (owner, cache) = registry();
    let batch = values(&[b"text".to_vec()]);
    for is_mirrored in [false, true, false] {
        owner.state().is_mirrored = is_mirrored;
        assert_eq!(run(&cache, "orders", &[VALUES], &batch).await.ok(), is_mirrored.then_some(1));
    }
}

/// Returns the records of a page as the REST API does.
async fn page(decoder: SchemaDecoder, batch: &BatchBuilder) -> Vec<Value> {
    let bytes = batch.build(Offset(0)).unwrap();
    let mut decoder: PageDecoder = Some(Box::new(decoder));
    loop {
        decoder.as_mut().unwrap().begin_page(bytes.len());
        let mut records = Batch::split_first(&bytes).unwrap().0.stream(0).unwrap();
        let mut page = Vec::new();
        while let Some(view) =
            records.next().and_then(|record| RecordView::new(record.unwrap(), &mut decoder))
        {
            page.push(json!(view.into_json(PartitionId(0), http_api::records::RequestedFormat::Decoded)));
        }
        let Some(load) = decoder.as_mut().unwrap().load() else { return page };
        load.await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_json_tree_is_decoded_only_in_a_pass_with_its_memory() {
    let (owner, cache) = registry();
    owner.add("orders-value", 5, Json, "{}");
    let batch = values(&[framed(5, format!("[{}0]", "{},".repeat(2_000)).as_bytes())]);
    let bytes = batch.build(Offset(0)).unwrap();
    let mut decoder = SchemaDecoder::new(&cache, "orders", |_| true, |_, _| true);
    let mut passes = Vec::new();
    loop {
        let memory_bytes = decoder.begin_page(1 << 20);
        let mut records = Batch::split_first(&bytes).unwrap().0.stream(0).unwrap();
        let [_, value] = decoder.decode(&records.next().unwrap().unwrap()).unwrap();
        passes.push((memory_bytes, value.is_some_and(|it| it.json.is_some())));
        let Some(load) = decoder.load() else { break };
        load.await;
    }
    assert_eq!(passes, [(0, false), (0, false), (2 << 20, true)]);
}

#[tokio::test(start_paused = true)]
async fn records_are_decoded_or_shown_as_bytes_with_the_reason() {
    let (owner, cache) = registry();
    let mut batch = values(&[
        framed(1, &[2]),
        framed(2, &[0, 8, 1]),
        framed(3, b"7"),
        framed(1, &[0x80]),
        framed(9, &[]),
    ]);
    batch.record(0, Some(&7_i64.to_be_bytes()), Some(b"text"));
    let records = page(SchemaDecoder::new(&cache, "orders", |_| true, |_, _| true), &batch).await;
    let column = |name: &str| records.iter().map(|record| record[name].clone()).collect::<Value>();
    assert_eq!(column("valueFormat"), json!(["decoded", "decoded", "decoded", "base64", "text", "text"]));
    assert_eq!(column("value").as_array().unwrap()[..3], [json!({"n": 1}), json!({"n": 1}), json!(7)]);
    let schemas = column("valueSchema");
    let subject = "orders-value";
    assert_eq!(
        schemas[1],
        json!({"id": 2, "subject": subject, "version": 2, "schemaType": "PROTOBUF", "message": "shop.Paid"})
    );
    assert!(schemas[3]["error"].as_str().unwrap().contains("Order.n"), "{schemas}");
    assert_eq!(schemas[4], json!({"id": 9, "error": "the registry has no schema 9"}));
    assert_eq!([&schemas[5], &records[5]["keySchema"]], [&Value::Null; 2]);

    owner.state().is_down = true;
    let records = page(SchemaDecoder::new(&cache, "orders", |_| true, |_, _| true), &batch).await;
    assert_eq!(records[0]["value"], json!({"n": 1}));
    assert_eq!(records[4]["valueSchema"]["error"], "schema 9 cannot be loaded: no owner");
}

#[tokio::test(start_paused = true)]
async fn decoding_needs_a_subject_that_the_client_may_read() {
    let (owner, cache) = registry();
    let schema = async || {
        let decoder = SchemaDecoder::new(&cache, "orders", |subject| subject.name() == "public", |_, _| true);
        page(decoder, &values(&[framed(1, &[2])])).await[0]["valueSchema"].take()
    };
    assert_eq!(
        schema().await,
        json!({"id": 1, "error": "decoding needs Read on a subject that has schema 1, and on its references"})
    );
    owner.add("public", 1, Avro, ORDER);
    assert_eq!(schema().await, json!({"id": 1, "subject": "public", "version": 1, "schemaType": "AVRO"}));
    let without_references = SchemaDecoder::new(&cache, "orders", |_| true, |_, _| false);
    assert!(
        page(without_references, &values(&[framed(1, &[2])])).await[0]["valueSchema"]["error"].is_string()
    );
}

#[tokio::test(start_paused = true)]
async fn a_page_ends_before_the_record_that_uses_up_its_steps() {
    let (_, cache) = registry();
    let decode = async |records: &[Vec<u8>]| {
        page(SchemaDecoder::new(&cache, "orders", |_| true, |_, _| true), &values(records)).await
    };
    // An array of a million nulls.
    let records = [framed(1, &[2]), framed(4, &[0x80, 0x89, 0x7a, 0]), framed(1, &[2])];
    assert_eq!(decode(&records).await.len(), 1);
    assert!(decode(&records[1..]).await[0]["valueSchema"]["error"].is_string());
}

#[tokio::test(start_paused = true)]
async fn a_copied_record_is_decoded_in_the_context_of_its_original_topic() {
    let (owner, cache) = registry();
    owner.add(":.eu:imported-value", 1, Json, COUNT);
    let headers = [RecordHeader { key: b"topic", value: Some(b"imported") }];
    let mut batch = BatchBuilder::default();
    batch.push(&NewRecord { value: Some(&framed(1, b"17")), headers: &headers, ..NewRecord::default() });
    let records =
        page(SchemaDecoder::new(&cache, "copies", |_| true, |_, _| true).with_topic_header("topic"), &batch)
            .await;
    assert_eq!(
        [&records[0]["value"], &records[0]["valueSchema"]["subject"]],
        [&json!(17), &json!(":.eu:imported-value")]
    );
}

#[tokio::test(start_paused = true)]
async fn a_schema_of_many_topics_counts_once_and_only_the_expected_subject_is_authorized() {
    let (owner, cache) = registry();
    let text = format!("{COUNT}{}", " ".repeat(900_000));
    let topics: Vec<_> = (0..50).map(|number| format!("t{number}")).collect();
    let mut batch = BatchBuilder::default();
    for topic in &topics {
        owner.add(&format!("{topic}-value"), 5, Json, &text);
        let headers = [RecordHeader { key: b"topic", value: Some(topic.as_bytes()) }];
        batch.push(&NewRecord { value: Some(&framed(5, b"7")), headers: &headers, ..NewRecord::default() });
    }
    assert_eq!(run(&cache, "t7", &[VALUES, PAYLOAD], &values(&[framed(5, b"7")])).await, Ok(0));
    let checks = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&checks);
    let may_read = move |_: &Subject| {
        counter.fetch_add(1, Ordering::Relaxed);
        true
    };
    let decoder = SchemaDecoder::new(&cache, "copies", may_read, |_, _| true).with_topic_header("topic");
    let records = page(decoder, &batch).await;
    let subjects: Value = records.iter().map(|record| record["valueSchema"]["subject"].clone()).collect();
    assert_eq!(subjects, topics.iter().map(|topic| format!("{topic}-value")).collect::<Value>());
    assert_eq!(checks.load(Ordering::Relaxed), topics.len());
}
