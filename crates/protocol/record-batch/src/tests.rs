//! Tests of round trips, damaged input and every validation rule.

mod other_clients;

use common::Offset;
use proptest::prelude::*;

use super::{
    header::{HEADER_BYTES_OUTSIDE_CRC, LENGTH_PREFIX_BYTES},
    *,
};

const CODECS: [Compression; 5] =
    [Compression::None, Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

const LIMIT: usize = 1 << 20;

type OwnedRecord = (i64, Option<Vec<u8>>, Option<Vec<u8>>, Vec<(Vec<u8>, Option<Vec<u8>>)>);

fn blob() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any::<u8>(), 0..80)
}

fn record() -> impl Strategy<Value = OwnedRecord> {
    let header = (blob(), prop::option::of(blob()));
    (0..1_i64 << 41, prop::option::of(blob()), prop::option::of(blob()), prop::collection::vec(header, 0..4))
}

fn build(codec: Compression, records: &[OwnedRecord], base: Offset) -> Vec<u8> {
    let mut builder = BatchBuilder::new(codec);
    for (timestamp_ms, key, value, headers) in records {
        let headers: Vec<_> =
            headers.iter().map(|(key, value)| RecordHeader { key, value: value.as_deref() }).collect();
        builder.push(&NewRecord {
            timestamp_ms: *timestamp_ms,
            key: key.as_deref(),
            value: value.as_deref(),
            headers: &headers,
        });
    }
    builder.build(base).unwrap()
}

fn read(bytes: &[u8]) -> Result<Vec<OwnedRecord>, BatchError> {
    let (batch, rest) = Batch::split_first(bytes)?;
    assert!(rest.is_empty());
    batch.check_crc()?;
    let payload = batch.payload(LIMIT)?;
    payload
        .records()
        .map(|record| {
            let record = record?;
            let headers =
                record.headers.iter().map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)));
            Ok((
                record.timestamp_ms,
                record.key.map(<[u8]>::to_vec),
                record.value.map(<[u8]>::to_vec),
                headers.collect(),
            ))
        })
        .collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn batches_round_trip(records in prop::collection::vec(record(), 1..20), base in 0..1_i64 << 60) {
        for codec in CODECS {
            let bytes = build(codec, &records, Offset(base));
            prop_assert_eq!(&read(&bytes).unwrap(), &records);
            let (batch, _) = Batch::split_first(&bytes).unwrap();
            prop_assert!(batch.header().encode().as_slice() == &bytes[..HEADER_BYTES]);
            prop_assert_eq!(batch.header().base_offset, Offset(base));
            prop_assert_eq!(batch.header().max_timestamp_ms, records.iter().map(|r| r.0).max().unwrap());
        }
    }

    /// The CRC is corrected, so that the parser and the codecs process the damage.
    #[test]
    fn damaged_records_do_not_panic(
        records in prop::collection::vec(record(), 1..8),
        flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..8),
    ) {
        for codec in CODECS {
            let mut bytes = build(codec, &records, Offset(7));
            for (index, value) in &flips {
                let at = LENGTH_PREFIX_BYTES + 5 + index.index(bytes.len() - LENGTH_PREFIX_BYTES - 5);
                bytes[at] = *value;
            }
            let crc = crc32c::crc32c(&bytes[HEADER_BYTES_OUTSIDE_CRC..]);
            bytes[17..21].copy_from_slice(&crc.to_be_bytes());
            let _ = read(&bytes);
            let (batch, _) = Batch::split_first(&bytes).unwrap();
            if let Ok(payload) = batch.payload(LIMIT) {
                let whole: Vec<_> = payload.records().map(|record| record.map(|it| it.offset)).collect();
                let mut stream = batch.stream(LIMIT).unwrap();
                let mut streamed = Vec::new();
                while let Some(record) = stream.next() {
                    streamed.push(record.map(|it| it.offset));
                }
                prop_assert_eq!(whole, streamed, "{}", codec);
            }
        }
    }

    #[test]
    fn random_bytes_do_not_panic(noise in prop::collection::vec(any::<u8>(), 0..200)) {
        for batch in Batch::all(&noise).flatten() {
            let _ = batch.payload(LIMIT).map(|payload| payload.records().count());
        }
        for codec in CODECS {
            let _ = codec.decompress(&noise, LIMIT);
        }
    }
}

fn rules() -> BatchRules {
    BatchRules { records: RecordCheck::Records, ..BatchRules::default() }
}

fn with_one_record(builder: &mut BatchBuilder) -> Vec<u8> {
    builder.record(1_000, Some(b"k"), Some(b"v")).build(Offset(0)).unwrap()
}

fn check(bytes: &[u8], rules: &BatchRules) -> Result<(), InvalidBatch> {
    validate(&Batch::split_first(bytes)?.0, rules, 1_000)
}

/// Changes the header and corrects the CRC.
fn with_header(bytes: &[u8], change: impl FnOnce(&mut BatchHeader)) -> Vec<u8> {
    let mut header = BatchHeader::parse(bytes).unwrap();
    change(&mut header);
    header.crc = header.compute_crc(&bytes[HEADER_BYTES..]);
    [&header.encode()[..], &bytes[HEADER_BYTES..]].concat()
}

#[test]
fn a_plain_batch_is_valid() {
    assert_eq!(check(&with_one_record(&mut BatchBuilder::default()), &rules()), Ok(()));
}

#[test]
fn each_header_rule_is_enforced() {
    let plain = with_one_record(&mut BatchBuilder::default());
    let changes: [fn(&mut BatchHeader); 10] = [
        |header| header.base_offset = Offset(1),
        |header| header.record_count = 0,
        |header| header.last_offset_delta = 1,
        |header| header.attributes = header.attributes.with_control(),
        |header| header.attributes = Attributes(0x40),
        |header| header.attributes = header.attributes.with_log_append_time(),
        |header| header.attributes = header.attributes.with_transactional(),
        |header| header.producer_id = -2,
        |header| header.producer_id = 1,
        |header| (header.producer_id, header.producer_epoch) = (1, 0),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let result = check(&with_header(&plain, change), &rules());
        assert!(matches!(result, Err(InvalidBatch::Malformed(_))), "change {index}: {result:?}");
    }
    let late = with_header(&plain, |header| header.max_timestamp_ms = 1_001);
    assert_eq!(check(&late, &rules()), Err(InvalidBatch::WrongMaxTimestamp { actual_ms: 1_000 }));
}

#[test]
fn damage_is_reported_as_corruption() {
    let plain = with_one_record(&mut BatchBuilder::default());
    for at in HEADER_BYTES_OUTSIDE_CRC - 4..plain.len() {
        let mut bytes = plain.clone();
        bytes[at] ^= 1;
        assert!(
            matches!(check(&bytes, &rules()), Err(InvalidBatch::Corrupt(BatchError::CrcMismatch { .. }))),
            "{at}"
        );
    }
    let truncated = check(&plain[..plain.len() - 1], &rules());
    assert_eq!(
        truncated,
        Err(InvalidBatch::Corrupt(BatchError::Truncated { needed: plain.len(), have: plain.len() - 1 }))
    );
    let unknown = with_header(&plain, |header| header.attributes = Attributes(5));
    assert_eq!(check(&unknown, &rules()), Err(InvalidBatch::Corrupt(BatchError::UnknownCodec(5))));
}

#[test]
fn wrong_record_counts_are_detected() {
    let plain = with_one_record(&mut BatchBuilder::default());
    let more = with_header(&plain, |header| (header.record_count, header.last_offset_delta) = (2, 1));
    assert!(matches!(
        check(&more, &rules()),
        Err(InvalidBatch::Corrupt(BatchError::InvalidRecord { index: 1, .. }))
    ));
    let two = BatchBuilder::default().record(0, None, None).record(0, None, None).build(Offset(0)).unwrap();
    let fewer = with_header(&two, |header| (header.record_count, header.last_offset_delta) = (1, 0));
    assert!(matches!(
        check(&fewer, &rules()),
        Err(InvalidBatch::Corrupt(BatchError::InvalidRecord { index: 1, .. }))
    ));
}

#[test]
fn a_short_batch_cannot_claim_the_offsets_of_a_segment() {
    let unread = BatchRules { records: RecordCheck::Header, ..rules() };
    let mut builder = BatchBuilder::new(Compression::Zstd);
    for _ in 0..100_000 {
        builder.record(1, None, None);
    }
    let dense = builder.build(Offset(0)).unwrap();
    assert_eq!(check(&dense, &unread), Ok(()));
    let forged = with_header(&dense, |header| {
        (header.record_count, header.last_offset_delta) = (i32::MAX, i32::MAX - 1)
    });
    assert!(matches!(check(&forged, &unread), Err(InvalidBatch::Malformed(_))));
}

#[test]
fn sizes_and_timestamps_are_limited() {
    let plain = with_one_record(&mut BatchBuilder::default());
    let small = BatchRules { max_bytes: plain.len() - 1, ..rules() };
    assert_eq!(
        check(&plain, &small),
        Err(InvalidBatch::TooLarge { size: plain.len(), max: plain.len() - 1 })
    );
    let strict = BatchRules { timestamp_after_max_ms: 10, timestamp_before_max_ms: 10, ..rules() };
    for (timestamp_ms, valid) in [(1_010, true), (1_011, false), (990, true), (989, false), (-1, true)] {
        let bytes = BatchBuilder::default().record(timestamp_ms, None, None).build(Offset(0)).unwrap();
        assert_eq!(check(&bytes, &strict).is_ok(), valid, "{timestamp_ms}");
    }
}

#[test]
fn records_with_an_invalid_timestamp_are_listed() {
    let strict = BatchRules { timestamp_after_max_ms: 10, timestamp_before_max_ms: 10, ..rules() };
    let listed = |timestamps: &[i64]| {
        let records: Vec<_> = timestamps.iter().map(|ms| (*ms, None, None, Vec::new())).collect();
        let error = check(&build(Compression::Gzip, &records, Offset(0)), &strict).unwrap_err();
        assert!(error.to_string().starts_with("timestamp 989 "), "{error}");
        error.invalid_records().into_iter().map(|(index, _)| index).collect::<Vec<_>>()
    };
    assert_eq!(listed(&[1_000, 989, 1_000, 1_011]), [1, 3]);
    assert_eq!(listed(&[989; 101]).len(), 100);
}

#[test]
fn records_without_a_key_are_listed() {
    let mut builder = BatchBuilder::new(Compression::Lz4);
    builder.record(1, None, None).record(1, Some(b""), None).record(1, None, Some(b"v"));
    let bytes = builder.build(Offset(0)).unwrap();
    let keyed = BatchRules { records: RecordCheck::Keys, ..rules() };
    assert_eq!(check(&bytes, &keyed), Err(InvalidBatch::NullKeys(vec![0, 2])));
    assert_eq!(check(&bytes, &rules()), Ok(()));
}

#[test]
fn header_names_that_are_not_utf8_are_refused_but_readable() {
    // Long records are validated in pieces, which end within these characters.
    for (codec, characters) in CODECS.into_iter().flat_map(|codec| [(codec, 0), (codec, 2), (codec, 70_000)])
    {
        let start = "€😀".repeat(characters);
        for (end, is_valid) in [(&b""[..], true), (b"\xff", false), (b"\xe2\x82", false), (b"\xe2ab", false)]
        {
            let name = [start.as_bytes(), end].concat();
            let headers = vec![(name, Some(vec![0xac])), (b"last".to_vec(), None)];
            let records = [(1, None, None, Vec::new()), (1, None, None, headers)];
            let bytes = build(codec, &records, Offset(0));
            let expected = if is_valid { Ok(()) } else { Err(InvalidBatch::HeaderName { index: 1 }) };
            assert_eq!(check(&bytes, &rules()), expected, "{codec}, {characters}, {end:?}");

            let (batch, _) = Batch::split_first(&bytes).unwrap();
            let target = TargetCodec { codec: Compression::Lz4, level: None };
            assert_eq!(recompress(&batch, target, &rules(), 1).map(drop), expected);
            assert!(recompress(&batch, target, &BatchRules::default(), 1).is_ok());
            assert_eq!(batch.stream(LIMIT).unwrap().skip_to(Offset(2)), Ok(()));
            assert_eq!(read(&bytes).unwrap(), records);
        }
    }
}

#[test]
fn decompression_stops_at_the_limit() {
    let zeros = vec![0; 50 << 20];
    for codec in &CODECS[1..] {
        let compressed = codec.compress(&zeros).unwrap();
        assert_eq!(
            codec.decompress(&compressed, LIMIT),
            Err(BatchError::DecompressedTooLarge { codec: *codec, limit: LIMIT }),
            "{codec}"
        );
    }
}

/// Builds a batch with a value of `zeros` zero bytes and a second, small record.
fn batch_of_zeros(codec: Compression, zeros: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(codec);
    builder.record(1_000, Some(b"k"), Some(&vec![0; zeros])).record(1_000, Some(b"l"), Some(b"v"));
    builder.build(Offset(0)).unwrap()
}

#[test]
fn batches_that_exceed_the_limit_after_decompression_are_not_corrupt() {
    let rules = BatchRules { max_decompressed_bytes: LIMIT, ..rules() };
    for codec in &CODECS[1..] {
        let result = check(&batch_of_zeros(*codec, 2 * LIMIT), &rules);
        assert_eq!(result, Err(InvalidBatch::DecompressedTooLarge { max: LIMIT }), "{codec}");
    }
    assert_eq!(
        check(
            &batch_of_zeros(Compression::None, 200_000),
            &BatchRules { max_decompressed_bytes: 1, ..rules }
        ),
        Ok(())
    );
}

#[test]
fn the_limit_for_one_record_applies_only_to_compressed_batches() {
    for codec in CODECS {
        // The other fields of the record take 8 or 9 bytes.
        for (zeros, size) in [(1_000, 1_008), (100_000, 100_009)] {
            let bytes = batch_of_zeros(codec, zeros);
            let limited = |max| check(&bytes, &BatchRules { max_decompressed_record_bytes: max, ..rules() });
            assert_eq!(limited(size), Ok(()), "{codec}");
            let error = InvalidBatch::DecompressedRecordTooLarge { size, max: size - 1 };
            assert_eq!(limited(size - 1).err(), (codec != Compression::None).then_some(error), "{codec}");
        }
    }
}

#[test]
fn large_records_are_validated_in_a_small_window() {
    for codec in CODECS {
        let bytes = batch_of_zeros(codec, LIMIT / 2);
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        let mut stream = batch.stream(LIMIT).unwrap();
        while let Some(outline) = stream.next_outline() {
            assert!(outline.unwrap().has_key);
        }
        let held = stream.decompressor().window_bytes();
        assert!(codec == Compression::None || held <= 64 * 1024, "{codec}: {held} bytes");
        let mut stream = batch.stream(LIMIT).unwrap();
        stream.skip_to(Offset(1)).unwrap();
        assert_eq!(stream.next().unwrap().unwrap().key, Some(&b"l"[..]));
        assert!(stream.next().is_none());
    }
}

#[test]
fn forged_record_lengths_allocate_no_memory() {
    // A record whose length prefix is 1 GiB.
    let mut plain = Vec::new();
    crate::binary::put_varlong(&mut plain, 1 << 30);
    plain.resize(1000, 0);
    for codec in CODECS {
        let mut header = BatchHeader::parse(&with_one_record(&mut BatchBuilder::new(codec))).unwrap();
        let compressed = codec.compress(&plain).unwrap();
        header.length = i32::try_from(HEADER_BYTES - LENGTH_PREFIX_BYTES + compressed.len()).unwrap();
        let bytes = [&header.encode()[..], &compressed].concat();
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        for outline in [false, true] {
            let mut stream = batch.stream(usize::MAX).unwrap();
            let is_error = if outline {
                stream.next_outline().unwrap().is_err()
            } else {
                stream.next().unwrap().is_err()
            };
            assert!(is_error, "{codec}");
            assert!(stream.next().is_none(), "no record follows an error");
            assert!(stream.decompressor().window_bytes() <= 64 * 1024);
        }
    }
}

#[test]
fn snappy_is_read_with_and_without_framing() {
    let plain = b"to be or not to be, to be".repeat(4_000);
    let raw = snap::raw::Encoder::new().compress_vec(&plain).unwrap();
    let framed = Compression::Snappy.compress(&plain).unwrap();
    assert!(framed.starts_with(b"\x82SNAPPY\0"));
    for compressed in [raw, framed] {
        assert_eq!(*Compression::Snappy.decompress(&compressed, LIMIT).unwrap(), plain);
    }
}

#[test]
fn transaction_markers_round_trip() {
    let stamp = ProducerStamp { id: ProducerId(9), epoch: 3, base_sequence: 17 };
    for result in [TransactionResult::Abort, TransactionResult::Commit] {
        let control = ControlRecord { result, coordinator_epoch: 12 };
        let bytes = BatchBuilder::end_transaction(stamp, control, 5).build(Offset(40)).unwrap();
        let (batch, _) = Batch::split_first(&bytes).unwrap();
        let attributes = batch.header().attributes;
        assert!(attributes.is_control() && attributes.is_transactional());
        assert_eq!(batch.header().base_sequence, -1);
        let payload = batch.payload(LIMIT).unwrap();
        let record = payload.records().next().unwrap().unwrap();
        assert_eq!(ControlRecord::parse(&record), Some(control));
    }
}
