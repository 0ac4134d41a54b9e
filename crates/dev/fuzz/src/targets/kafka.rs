//! Kafka connection data: frames, headers, and the bodies of all APIs and versions.

use bytes::Bytes;
use kafka_wire::{
    FrameReader, IncomingRequest,
    messages::SCHEMAS,
    schema::{BodyCodec, Schema},
};

use super::{fingerprint::Fingerprint, share_groups, streams_groups};
use crate::{Limits, Target, nothing_to_repair};

/// Messages of all APIs and versions, encoded by other implementations.
const GOLDENS: &str = concat!(
    include_str!("../../../../protocol/kafka-wire/tests/golden/messages.txt"),
    include_str!("../../../../protocol/kafka-wire/tests/golden/newer-messages.txt"),
);

const FRAME_BYTES_MAX: usize = 16 << 10;

pub(super) const BODIES: Target = Target {
    name: "kafka_bodies",
    about: "reads request and response bodies of every API and version",
    seeds: bodies,
    repair: nothing_to_repair,
    run: |input| body(input, check),
    // The limit for decoding, plus a copy of the body.
    limits: Limits { heap_per_input_byte: Limits::DECODE.heap_per_input_byte + 1, ..Limits::DECODE },
};

pub(super) const REWRITE: Target = Target {
    name: "kafka_rewrite",
    about: "reads bodies and writes what was read, which must be read as the same again",
    seeds: bodies,
    repair: nothing_to_repair,
    run: |input| body(input, rewrite),
    limits: Limits { heap_per_input_byte: 16, ..Limits::DECODE },
};

pub(super) const CONNECTION: Target = Target {
    name: "kafka_connection",
    about: "cuts frames out of what a connection receives, in reads of any size, and reads the headers",
    seeds: requests,
    repair: |input| repair(input),
    run: connection,
    limits: Limits { heap_per_input_byte: 6, ..Limits::DECODE },
};

/// Runs a function on a body. The input consists of an API index, a version, a byte that selects
/// request or response, and the body.
fn body(input: &[u8], run: impl FnOnce(&BodyCodec, i16, &Bytes, &mut Fingerprint)) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let Some(([api, version, side], bytes)) = input.split_first_chunk() else { return 0 };
    let Some(schema) = SCHEMAS.get(usize::from(*api) % SCHEMAS.len()) else { return 0 };
    let body = if side & 1 == 0 { &schema.request } else { &schema.response };
    // The range deliberately includes one nonexistent version.
    let version = i16::from(*version) % (schema.versions.end() + 2);
    fingerprint.add((body.name, version));
    run(body, version, &Bytes::copy_from_slice(bytes), &mut fingerprint);
    fingerprint.finish()
}

fn check(body: &BodyCodec, version: i16, bytes: &Bytes, fingerprint: &mut Fingerprint) {
    match (body.check)(bytes, version) {
        Ok(()) => fingerprint.add("read"),
        Err(error) => fingerprint.add_message(&error.to_string()),
    }
}

fn rewrite(body: &BodyCodec, version: i16, bytes: &Bytes, fingerprint: &mut Fingerprint) {
    let rewritten = |bytes| {
        (body.rewrite)(bytes, version).map(|frame| {
            let frame = frame.expect("a decoded message can be encoded in its version");
            frame.into_bytes().expect("a decoded message contains no deferred data")
        })
    };
    match rewritten(bytes) {
        Ok(once) => {
            fingerprint.add_count(once.len());
            assert_eq!(
                rewritten(&once),
                Ok(once),
                "{} v{version}: the result of a second decoding differs",
                body.name
            );
        }
        Err(error) => fingerprint.add_message(&error.to_string()),
    }
}

/// Processes the data of a connection. The first byte is the size of each read.
fn connection(input: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let Some((step, mut rest)) = input.split_first() else { return 0 };
    let mut reader = FrameReader::new(FRAME_BYTES_MAX);
    while !rest.is_empty() {
        let (read, after) = rest.split_at(rest.len().min(usize::from(*step) + 1));
        rest = after;
        match reader.push(read) {
            Ok(frames) => frames.iter().for_each(|frame| request(frame, &mut fingerprint)),
            Err(error) => {
                fingerprint.add_message(&error.to_string());
                break;
            }
        }
    }
    fingerprint.add_count(reader.pending_bytes());
    fingerprint.finish()
}

fn request(frame: &Bytes, fingerprint: &mut Fingerprint) {
    match IncomingRequest::read(frame) {
        Ok(IncomingRequest::Request { header, body }) => {
            fingerprint.add((header.key, header.version, header.client_id.is_some()));
            check(&header.key.schema().request, header.version, &body, fingerprint);
        }
        Ok(IncomingRequest::UnsupportedApiVersions { .. }) => fingerprint.add("newer"),
        Err(error) => fingerprint.add_message(&error.to_string()),
    }
}

fn goldens() -> impl Iterator<Item = (u8, &'static Schema, u8, bool, Vec<u8>)> {
    GOLDENS.lines().filter_map(|line| {
        let mut words = line.split(' ');
        let name = words.next()?;
        let (index, schema) = (0_u8..).zip(SCHEMAS).find(|(_, schema)| schema.name == name)?;
        let version = words.next()?.parse().ok()?;
        let is_request = words.next()? == "request";
        Some((index, schema, version, is_request, hex(words.next().unwrap_or_default())))
    })
}

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> =
        text.chars().filter_map(|digit| digit.to_digit(16)).map(|digit| digit as u8).collect();
    digits
        .as_chunks::<2>()
        .0
        .iter()
        .map(|pair| pair.iter().fold(0, |byte, digit| byte << 4 | digit))
        .collect()
}

fn bodies() -> Vec<Vec<u8>> {
    let goldens = goldens().map(|(index, _, version, is_request, body)| {
        [&[index, version, u8::from(!is_request)][..], &body].concat()
    });
    goldens.chain(share_groups::bodies()).chain(streams_groups::bodies()).collect()
}

/// One request for each version of each API, and an input with several requests.
fn requests() -> Vec<Vec<u8>> {
    let mut inputs: Vec<Vec<u8>> = goldens()
        .filter(|(_, _, _, is_request, _)| *is_request)
        .map(|(_, schema, version, _, body)| {
            let mut header = (schema.key as i16).to_be_bytes().to_vec();
            header.extend([0, version, 0, 0, 0, 7, 0, 1, b'c']);
            header.extend(schema.key.is_flexible(version.into()).then_some(0));
            let frame = [header, body].concat();
            let length = u32::try_from(frame.len()).unwrap_or(u32::MAX);
            [&[200][..], &length.to_be_bytes(), &frame].concat()
        })
        .collect();
    let several = inputs.iter().take(8).flat_map(|input| input.iter().skip(1)).copied().collect::<Vec<u8>>();
    inputs.push([&[3][..], &several].concat());
    inputs
}

/// Fixes up the first frame's length, so that the frame extends to the end of the input.
fn repair(input: &mut [u8]) {
    let length = u32::try_from(input.len().saturating_sub(5)).unwrap_or(u32::MAX);
    super::batch::put(input, 1, &length.to_be_bytes());
}
