//! Log objects can be read again, and damage is found.

use std::{fs, path::Path};

use common::{LeaderEpoch, Offset};
use proptest::prelude::*;
use record_batch::{Batch, BatchBuilder, ControlRecord, ProducerId, ProducerStamp, TransactionResult};

use super::*;

fn stamp(id: i64) -> ProducerStamp {
    ProducerStamp { id: ProducerId(id), epoch: 0, base_sequence: 0 }
}

fn record(offset: i64, epoch: i32, value: &[u8]) -> Vec<u8> {
    let mut builder = BatchBuilder::default().leader_epoch(LeaderEpoch(epoch));
    builder.record(offset * 10, None, Some(value)).build(Offset(offset)).unwrap()
}

fn transactional(offset: i64, producer: i64) -> Vec<u8> {
    let builder = BatchBuilder::default().producer(stamp(producer)).transactional();
    builder.leader_epoch(LeaderEpoch(2)).record(0, None, Some(b"x")).build(Offset(offset)).unwrap()
}

fn marker(offset: i64, producer: i64, result: TransactionResult) -> Vec<u8> {
    let control = ControlRecord { result, coordinator_epoch: 0 };
    let builder = BatchBuilder::end_transaction(stamp(producer), control, 0);
    builder.leader_epoch(LeaderEpoch(2)).build(Offset(offset)).unwrap()
}

/// Builds an object that starts at `first`.
fn object(first: i64, open: &[ObjectTransaction], batches: &[Vec<u8>]) -> (LogObjectFooter, Vec<u8>) {
    let mut builder = LogObjectBuilder::new(Offset(first), open);
    for bytes in batches {
        builder.push(&Batch::split_first(bytes).unwrap().0).unwrap();
    }
    let footer = builder.finish();
    let bytes = [batches.concat(), footer.encode()].concat();
    (footer, bytes)
}

#[test]
fn an_object_can_be_read_again() {
    let batches = [record(5, 1, &[7; 700_000]), record(6, 1, &[8; 700_000]), record(9, 3, b"last")];
    let (footer, bytes) = object(5, &[], &batches);
    let (read, data) = LogObjectFooter::split(&bytes).unwrap();
    assert_eq!((&read, data), (&footer, &*batches.concat()));
    read.check(data).unwrap();
    assert_eq!((read.first_offset, read.end_offset), (Offset(5), Offset(10)));
    let epochs: Vec<_> = read.epochs.iter().map(|it| (it.leader_epoch.0, it.first_offset.0)).collect();
    assert_eq!(epochs, [(1, 5), (3, 9)]);
    let index: Vec<_> = read.index.iter().map(|it| (it.first_offset.0, it.max_timestamp_ms)).collect();
    assert_eq!(index, [(5, 60), (9, 90)]);
}

#[test]
fn transactions_are_followed_across_objects() {
    let first = [transactional(0, 1), transactional(1, 2), marker(2, 2, TransactionResult::Abort)];
    let (footer, _) = object(0, &[], &first);
    let aborted = |producer_id, first, marker| ObjectTransaction {
        producer_id,
        first_offset: Offset(first),
        marker_offset: Some(Offset(marker)),
    };
    assert_eq!(footer.aborted, [aborted(2, 1, 2)]);
    assert_eq!(footer.open, [ObjectTransaction { marker_offset: None, ..aborted(1, 0, 0) }]);
    let (next, _) = object(3, &footer.open, &[marker(3, 1, TransactionResult::Abort)]);
    assert_eq!((next.aborted, next.open.len()), (vec![aborted(1, 0, 3)], 0));
}

/// Never change the file. `DMQ_REWRITE=1` creates it only if it is missing. A new format gets its
/// own file and test.
#[test]
fn a_log_object_of_format_1_can_be_read() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/log-object-format-1.bin");
    let batches = [
        record(5, 1, b"first"),
        transactional(6, 1),
        transactional(7, 2),
        marker(9, 2, TransactionResult::Abort),
    ];
    if std::env::var_os("DMQ_REWRITE").is_some() && !path.exists() {
        fs::write(&path, object(5, &[], &batches).1).unwrap();
    }
    let stored = fs::read(&path).unwrap();
    let (footer, data) = LogObjectFooter::split(&stored).unwrap();
    footer.check(data).unwrap();
    assert_eq!(data, batches.concat());
    assert_eq!((footer.format, footer.first_offset, footer.end_offset), (1, Offset(5), Offset(10)));
    let epochs: Vec<_> = footer.epochs.iter().map(|it| (it.leader_epoch.0, it.first_offset.0)).collect();
    assert_eq!(epochs, [(1, 5), (2, 6)]);
    let open = ObjectTransaction { producer_id: 1, first_offset: Offset(6), marker_offset: None };
    let aborted =
        ObjectTransaction { producer_id: 2, first_offset: Offset(7), marker_offset: Some(Offset(9)) };
    assert_eq!((footer.open, footer.aborted), (vec![open], vec![aborted]));
    let index = footer.index.iter().map(|it| (it.position, it.first_offset.0, it.max_timestamp_ms));
    assert_eq!(index.collect::<Vec<_>>(), [(0, 5, 50)]);
}

#[test]
fn batches_must_be_in_order() {
    let mut builder = LogObjectBuilder::new(Offset(0), &[]);
    let later = record(3, 1, b"b");
    let earlier = record(2, 1, b"a");
    builder.push(&Batch::split_first(&later).unwrap().0).unwrap();
    let refused = builder.push(&Batch::split_first(&earlier).unwrap().0);
    assert_eq!(refused, Err(ObjectError::NotNext { base: Offset(2), end: Offset(4) }));
}

#[test]
fn a_newer_format_is_reported() {
    let (footer, _) = object(0, &[], &[record(0, 1, b"a")]);
    let newer = LogObjectFooter { format: 2, data_bytes: 0, ..footer }.encode();
    assert_eq!(LogObjectFooter::split(&newer), Err(FooterError::NewerFormat { found: 2 }));
}

#[test]
fn every_changed_byte_is_found() {
    let (_, bytes) = object(0, &[], &[record(0, 1, b"a"), record(1, 1, b"b")]);
    for position in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[position] ^= 1;
        let checked = LogObjectFooter::split(&damaged).and_then(|(footer, data)| footer.check(data));
        assert!(checked.is_err(), "byte {position}");
    }
    for length in 0..bytes.len() {
        assert!(LogObjectFooter::split(&bytes[..length]).is_err(), "{length} bytes");
    }
}

proptest! {
    #[test]
    fn any_bytes_can_be_parsed(bytes in prop::collection::vec(any::<u8>(), 0..200), footer_bytes in 0..300_u32) {
        let _ = LogObjectFooter::split(&bytes);
        let mut object = bytes.clone();
        object.extend(footer_bytes.to_be_bytes());
        object.extend(crc32c::crc32c(&bytes).to_be_bytes());
        object.extend(b"DMQLOG1\n");
        if let Ok((footer, data)) = LogObjectFooter::split(&object) {
            let _ = footer.check(data);
        }
    }
}
