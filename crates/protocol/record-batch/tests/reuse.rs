//! Decoders reuse a bounded amount of memory, and earlier batches do not change their results.

#![cfg(test)]

use std::io::Write as _;

use common::Offset;
use lz4_flex::frame::{BlockSize, FrameEncoder, FrameInfo};
use peak_alloc::PeakAlloc;
use record_batch::{
    Batch, BatchBuilder, BatchHeader, BatchRules,
    Compression::{self, Gzip, Lz4, Snappy, Zstd},
    HEADER_BYTES, RecordCheck, validate,
};

#[global_allocator]
static METER: PeakAlloc = PeakAlloc;

/// Returns a batch with ten equal records of 80 kB.
fn batch(codec: Compression, compress: impl Fn(&[u8]) -> Vec<u8>) -> Vec<u8> {
    let value: Vec<u8> = (0..10_000_u64).flat_map(|n| (n * n).to_be_bytes()).collect();
    let mut builder = BatchBuilder::default();
    for _ in 0..10 {
        builder.record(0, None, Some(&value));
    }
    let plain = builder.build(Offset(0)).unwrap();
    let payload = compress(&plain[HEADER_BYTES..]);
    let mut header = BatchHeader::parse(&plain).unwrap();
    header.attributes = header.attributes.with_compression(codec);
    header.length += (HEADER_BYTES + payload.len()) as i32 - plain.len() as i32;
    header.crc = header.compute_crc(&payload);
    [&header.encode()[..], &payload].concat()
}

/// Frames LZ4 like franz-go.
fn large_lz4_blocks(plain: &[u8]) -> Vec<u8> {
    let info = FrameInfo::new().block_size(BlockSize::Max4MB).content_checksum(true);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(plain).unwrap();
    // Otherwise the encoder adds the content size to the header.
    encoder.flush().unwrap();
    encoder.finish().unwrap()
}

fn is_valid(bytes: &[u8]) -> bool {
    let rules = BatchRules { records: RecordCheck::Records, ..BatchRules::default() };
    validate(&Batch::split_first(bytes).unwrap().0, &rules, 0).is_ok()
}

fn bytes_to_validate(bytes: &[u8]) -> usize {
    let before = METER.current_usage();
    METER.reset_peak_usage();
    assert!(is_valid(bytes));
    METER.peak_usage() - before
}

// A single test, because the allocator and the pool belong to the whole process.
#[test]
fn memory_is_reused_safely() {
    only_the_first_batch_allocates();
    a_failed_batch_does_not_affect_the_next();
    an_lz4_match_cannot_read_an_earlier_batch();
    a_zstd_frame_cannot_use_the_window_of_an_earlier_batch();
    idle_memory_is_bounded();
}

fn only_the_first_batch_allocates() {
    let bytes = batch(Lz4, large_lz4_blocks);
    assert!(bytes_to_validate(&bytes) < 1 << 20, "the announced block size is not allocated");
    assert_eq!(bytes_to_validate(&bytes), 0);
}

fn a_failed_batch_does_not_affect_the_next() {
    for (codec, bytes_max) in [(Lz4, 0), (Snappy, 0), (Zstd, 0), (Gzip, 64 << 10)] {
        let valid = batch(codec, |plain| codec.compress(plain).unwrap());
        let payload = &valid[HEADER_BYTES..];
        assert!(is_valid(&valid));
        for len in [0, 3, 20, payload.len() / 2, payload.len() - 1] {
            for junk in [&[][..], &[0xff; 100]] {
                assert!(!is_valid(&batch(codec, |_| [&payload[..len], junk].concat())), "{codec}, {len}");
                assert!(bytes_to_validate(&valid) <= bytes_max, "{codec}, {len}");
            }
        }
        assert!(codec.decompress(payload, 100_000).is_err());
        assert!(is_valid(&valid));
    }
}

fn an_lz4_match_cannot_read_an_earlier_batch() {
    let header = &large_lz4_blocks(b"a")[..7];
    for distance in 0..3 {
        let frame = [header, &[36, 0, 0, 0, 0x14, b'a', distance, 0, 0xf0, 15], &[b'b'; 30]].concat();
        assert_eq!(Lz4.decompress(&frame, 100).is_ok(), distance == 1);
    }
}

fn a_zstd_frame_cannot_use_the_window_of_an_earlier_batch() {
    // Announces a window of 1 KiB, but has matches at a distance of 80 kB.
    let forge = |plain: &[u8]| {
        let mut encoder = zstd::Encoder::new(Vec::new(), 3).unwrap();
        for block in plain.chunks(500) {
            encoder.write_all(block).unwrap();
            encoder.flush().unwrap();
        }
        let mut frame = encoder.finish().unwrap();
        frame[5] = 0;
        frame
    };
    let one_frame = batch(Zstd, |plain| Zstd.compress(plain).unwrap());
    let two_frames = batch(Zstd, |plain| [forge(&plain[..9]), Zstd.compress(&plain[9..]).unwrap()].concat());
    for earlier in [one_frame, two_frames] {
        assert!(is_valid(&earlier));
        assert!(!is_valid(&batch(Zstd, forge)));
    }
}

fn idle_memory_is_bounded() {
    let bytes = batch(Lz4, large_lz4_blocks);
    let (batch, _) = Batch::split_first(&bytes).unwrap();
    let mut streams: Vec<_> = (0..30).map(|_| batch.stream(usize::MAX).unwrap()).collect();
    assert!(streams.iter_mut().all(|stream| stream.next().unwrap().is_ok()));
    drop(streams);
    assert!(METER.current_usage() < 33 << 20);
}
