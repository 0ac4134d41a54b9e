//! Headers, and the special rules for ApiVersions, the first request of every client.

use bytes::Bytes;
use kafka_wire::{
    ApiKey, ErrorCode, IncomingRequest, IncomingRequestError, Message as _, RequestHeader, decode_response,
    encode_request, encode_response,
    messages::{
        ApiVersionsRequest, ApiVersionsResponse, FetchRequest, FetchResponse, HeartbeatRequest,
        MetadataRequest, MetadataResponse, ProduceResponse, api_versions,
        produce::{PartitionProduceResponse, TopicProduceResponse},
    },
    registry,
};

fn frame_body(frame: kafka_wire::Frame) -> Bytes {
    frame.into_bytes().unwrap().slice(4..)
}

#[test]
fn api_versions_responses_have_header_version_0_in_all_versions() {
    let response = ApiVersionsResponse::default();
    for version in 0..=4 {
        let bytes = encode_response(0x0102_0304, version, &response).unwrap().into_bytes().unwrap();
        assert_eq!(bytes[4..8], [1, 2, 3, 4]);
        // The error code follows immediately. A flexible header would have a byte for its tags in
        // between.
        let body = response.write_body(Vec::new(), version).unwrap().0;
        assert_eq!(bytes[8..], body, "v{version}");
    }
    // All other flexible responses have that byte.
    let bytes = encode_response(1, 12, &MetadataResponse::default()).unwrap().into_bytes().unwrap();
    assert_eq!(
        bytes[8..],
        [&[0][..], &MetadataResponse::default().write_body(Vec::new(), 12).unwrap().0].concat()
    );
}

#[test]
fn unsupported_api_versions_requests_are_answered_in_version_0() {
    // A future version 9, with an unknown header and body.
    let frame = Bytes::from_static(&[0, 18, 0, 9, 0, 0, 0, 77, 0xff, 0xff, 0xff, 0xff, 1, 2, 3]);
    assert_eq!(
        IncomingRequest::read(&frame),
        Ok(IncomingRequest::UnsupportedApiVersions { correlation_id: 77 })
    );
    let response = ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: registry::advertised(),
        ..ApiVersionsResponse::default()
    };
    let response = frame_body(encode_response(77, 0, &response).unwrap());
    assert_eq!(response[..6], [0, 0, 0, 77, 0, 35]);
    let count = registry::all().len();
    assert_eq!(response.len(), 4 + 2 + 4 + 6 * count, "only keys and versions");
}

#[test]
fn tagged_fields_with_their_default_value_are_omitted() {
    // kcat 1.7.1 in Debian cannot skip tagged fields, so the epoch -1 must be omitted.
    let response = ApiVersionsResponse { finalized_features_epoch: -1, ..ApiVersionsResponse::default() };
    let (body, _) = response.write_body(Vec::new(), 3).unwrap();
    // Error code, empty list of keys, throttle time, no tags.
    assert_eq!(body, [0, 0, 1, 0, 0, 0, 0, 0]);
    let with_epoch = ApiVersionsResponse { finalized_features_epoch: 0, ..ApiVersionsResponse::default() };
    assert_eq!(with_epoch.write_body(Vec::new(), 3).unwrap().0[7..], [1, 1, 8, 0, 0, 0, 0, 0, 0, 0, 0]);
}

/// `nothing_appended` is the only field that Kafka does not have. Kafka's clients skip it.
#[test]
fn nothing_appended_is_written_as_a_tagged_field() {
    let response = |nothing_appended| {
        let partition = PartitionProduceResponse {
            error_code: ErrorCode::KAFKA_STORAGE_ERROR,
            nothing_appended,
            ..PartitionProduceResponse::default()
        };
        let topic =
            TopicProduceResponse { partition_responses: vec![partition], ..TopicProduceResponse::default() };
        ProduceResponse { responses: vec![topic], ..ProduceResponse::default() }
    };
    let body =
        |nothing_appended, version| response(nothing_appended).write_body(Vec::new(), version).unwrap().0;
    for version in [9, 12, 13] {
        let decoded = ProduceResponse::from_body(&body(true, version).into(), version).unwrap();
        assert!(decoded.responses[0].partition_responses[0].nothing_appended, "v{version}");
        // One additional tag: the number 1000 in two bytes, the size 1, and true.
        let [with, without] = [true, false].map(|nothing_appended| body(nothing_appended, version));
        assert_eq!(with.len(), without.len() + 4, "v{version}");
        assert!(with.windows(4).any(|bytes| bytes == [0xe8, 0x07, 1, 1]), "v{version}: {with:?}");
    }
    assert_eq!(body(true, 8), body(false, 8), "older versions do not have tags");
}

#[test]
fn null_client_ids_and_unknown_header_tags_are_accepted() {
    let mut frame = vec![0, 3, 0, 12, 0, 0, 0, 5, 0xff, 0xff];
    frame.extend([1, 42, 3, 9, 9, 9]);
    let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
    frame.extend(request.write_body(Vec::new(), 12).unwrap().0);
    let Ok(IncomingRequest::Request { header, body }) = IncomingRequest::read(&frame.into()) else {
        panic!()
    };
    let expected = RequestHeader { key: ApiKey::Metadata, version: 12, correlation_id: 5, client_id: None };
    assert_eq!(header, expected);
    assert_eq!(MetadataRequest::from_body(&body, 12), Ok(request));
}

#[test]
fn unsupported_requests_are_errors() {
    let error = |bytes: &'static [u8]| IncomingRequest::read(&Bytes::from_static(bytes)).unwrap_err();
    assert_eq!(error(&[0, 18, 0]), IncomingRequestError::TooShort { length: 3 });
    assert_eq!(error(&[0x12, 0x34, 0, 0, 0, 0, 0, 1]), IncomingRequestError::Key { api_key: 0x1234 });
    assert_eq!(error(&[0xff, 0xff, 0, 0, 0, 0, 0, 1]), IncomingRequestError::Key { api_key: -1 });
    // Advertised for old versions of librdkafka, but not accepted.
    let old_produce = error(&[0, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff]);
    assert_eq!(old_produce.to_string(), "Produce v0 is not supported; the supported versions are 3 to 13");
    let truncated_header = error(&[0, 3, 0, 12, 0, 0, 0, 5, 0, 9, b'x']);
    assert_eq!(truncated_header.to_string(), "RequestHeader v1, field ClientId: 9 bytes needed, 1 left");
}

#[test]
fn requests_and_responses_are_decoded_to_the_same_value() {
    let request = FetchRequest { max_wait_ms: 500, min_bytes: 1, ..FetchRequest::default() };
    for version in FetchRequest::VERSIONS {
        let frame = frame_body(encode_request(9, Some("test"), version, &request).unwrap());
        let Ok(IncomingRequest::Request { header, body }) = IncomingRequest::read(&frame) else {
            panic!("v{version}")
        };
        assert_eq!((header.correlation_id, header.client_id.as_deref()), (9, Some("test")));
        assert_eq!(FetchRequest::from_body(&body, version), Ok(request.clone()));
        let response = FetchResponse { throttle_time_ms: 3, ..FetchResponse::default() };
        let frame = frame_body(encode_response(9, version, &response).unwrap());
        assert_eq!(decode_response::<FetchRequest>(&frame, version), Ok((9, response)));
    }
}

#[test]
fn values_that_a_version_cannot_represent_are_errors() {
    // Without this field, a static member would lose its identity. Kafka does not call the field
    // ignorable.
    let request = HeartbeatRequest { group_instance_id: Some("a".into()), ..HeartbeatRequest::default() };
    assert!(request.write_body(Vec::new(), 3).is_ok());
    let error = request.write_body(Vec::new(), 2).unwrap_err();
    assert_eq!(
        error.to_string(),
        "HeartbeatRequest v2, field GroupInstanceId: this field does not exist in this version"
    );
    // The software name is only informative. Kafka calls it ignorable.
    let request = ApiVersionsRequest { client_software_name: "x".into(), ..ApiVersionsRequest::default() };
    assert!(request.write_body(Vec::new(), 0).is_ok());
}

#[test]
fn advertised_versions_come_from_the_registry() {
    let keys: Vec<api_versions::ApiVersion> = registry::advertised();
    assert!(keys.contains(&api_versions::ApiVersion { api_key: 0, min_version: 0, max_version: 13 }));
    assert!(keys.contains(&api_versions::ApiVersion { api_key: 18, min_version: 0, max_version: 5 }));
}
