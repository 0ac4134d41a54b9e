//! Request and response headers. They are not generated, because they must be readable even if the
//! rest of a request is not.

use bytes::Bytes;

use crate::{
    codec::{DecodeError, Decoder, EncodeError, Encoder, Insert},
    frame::Frame,
    message::{Message, Request, Response},
    messages::ApiKey,
    registry,
};

const FRAME_LENGTH_BYTES: usize = 4;

/// Limits the number of tagged fields in a request header. Kafka defines none.
const HEADER_COST_MAX: usize = 32 << 10;

/// The first eight bytes of a request. They are the same in every version of every API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestPrefix {
    /// The number of the API. It may be unknown.
    pub api_key: i16,
    /// The version of the API. It may be unknown.
    pub api_version: i16,
    /// Chosen by the client, returned in the response.
    pub correlation_id: i32,
}

impl RequestPrefix {
    /// Reads the start of a frame whose length prefix has been removed. Returns `None` if the frame
    /// is too short.
    pub fn of(frame: &[u8]) -> Option<Self> {
        let (key, rest) = frame.split_first_chunk()?;
        let (version, rest) = rest.split_first_chunk()?;
        let (correlation_id, _) = rest.split_first_chunk()?;
        Some(Self {
            api_key: i16::from_be_bytes(*key),
            api_version: i16::from_be_bytes(*version),
            correlation_id: i32::from_be_bytes(*correlation_id),
        })
    }
}

/// A request header in version 1 or 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API.
    pub key: ApiKey,
    /// The version of the API and of the body.
    pub version: i16,
    /// Chosen by the client, returned in the response.
    pub correlation_id: i32,
    /// A name chosen by the client, for logs and quotas.
    pub client_id: Option<String>,
}

impl RequestHeader {
    /// Reads the header of a frame whose API and version are known. Returns the header and the
    /// body.
    ///
    /// # Errors
    /// Returns an error if the header is invalid.
    pub(crate) fn read(frame: &Bytes, key: ApiKey, flexible: bool) -> Result<(Self, Bytes), DecodeError> {
        // In all versions, the client id is a plain string, so it can always be read.
        let mut decoder = Decoder::new(frame, "RequestHeader", 1, false);
        let _api_key: i16 = decoder.read("RequestApiKey")?;
        let version = decoder.read("RequestApiVersion")?;
        let correlation_id = decoder.read("CorrelationId")?;
        let client_id = decoder.read("ClientId")?;
        let mut body = decoder.into_rest();
        if flexible {
            let mut decoder = Decoder::new(&body, "RequestHeader", 2, true);
            decoder.cost_limit.bytes_max = HEADER_COST_MAX;
            decoder.skip_tags()?;
            body = decoder.into_rest();
        }
        Ok((Self { key, version, correlation_id, client_id }, body))
    }

    /// Appends the header to `bytes`.
    ///
    /// # Errors
    /// Returns an error if the client id is too long.
    pub(crate) fn write(&self, bytes: Vec<u8>, flexible: bool) -> Result<Vec<u8>, EncodeError> {
        let mut encoder = Encoder::new(bytes, "RequestHeader", 1, false);
        encoder.write("RequestApiKey", &(self.key as i16))?;
        encoder.write("RequestApiVersion", &self.version)?;
        encoder.write("CorrelationId", &self.correlation_id)?;
        encoder.write("ClientId", &self.client_id)?;
        let (mut bytes, _) = encoder.finish();
        if flexible {
            bytes.push(0);
        }
        Ok(bytes)
    }
}

/// Whether the response header of an API version has tagged fields (version 1) or not (version 0).
///
/// The ApiVersions response header never has tagged fields, so that a client can read it even if
/// the broker does not support the requested version (KIP-511).
pub(crate) fn response_header_is_flexible(key: ApiKey, flexible: bool) -> bool {
    flexible && key != ApiKey::ApiVersions
}

/// A request whose header has been read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum IncomingRequest {
    /// A request with an API and version that the broker supports.
    Request {
        /// Its header.
        header: RequestHeader,
        /// Its body. Read it with [`crate::Message::from_body`].
        body: Bytes,
    },
    /// An ApiVersions request with an unsupported version. The response must have version 0, the
    /// error UNSUPPORTED_VERSION and the supported versions (KIP-511).
    UnsupportedApiVersions {
        /// The id to return in the response.
        correlation_id: i32,
    },
}

/// The frame is not a supported request. Kafka closes the connection in this case.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IncomingRequestError {
    /// The frame is too short for any request.
    #[error("the request is {length} bytes long; the minimum is 8")]
    TooShort {
        /// The length of the frame.
        length: usize,
    },
    /// The API is not supported.
    #[error("{} is not supported", registry::describe_unsupported(*.api_key))]
    Key {
        /// The number of the API.
        api_key: i16,
    },
    /// The version is not supported.
    #[error("{} v{version} is not supported; the supported versions are {min} to {max}", .key.name())]
    Version {
        /// The API.
        key: ApiKey,
        /// The requested version.
        version: i16,
        /// The lowest supported version.
        min: i16,
        /// The highest supported version.
        max: i16,
    },
    /// The header is invalid.
    #[error(transparent)]
    Header(#[from] DecodeError),
}

impl IncomingRequest {
    /// Reads the header of a frame.
    ///
    /// # Errors
    /// Returns an error if the connection must be closed.
    pub fn read(frame: &Bytes) -> Result<Self, IncomingRequestError> {
        let prefix =
            RequestPrefix::of(frame).ok_or(IncomingRequestError::TooShort { length: frame.len() })?;
        let RequestPrefix { api_key, api_version: version, correlation_id } = prefix;
        let supported = registry::find(api_key).ok_or(IncomingRequestError::Key { api_key })?;
        let key = supported.key;
        if !supported.accepted.contains(&version) {
            if key == ApiKey::ApiVersions {
                return Ok(Self::UnsupportedApiVersions { correlation_id });
            }
            let (min, max) = supported.accepted.clone().into_inner();
            return Err(IncomingRequestError::Version { key, version, min, max });
        }
        let (header, body) = RequestHeader::read(frame, key, key.is_flexible(version))?;
        Ok(Self::Request { header, body })
    }
}

/// Creates the frame of a response.
///
/// # Errors
/// Returns an error if `version` cannot represent a value of the response.
pub fn encode_response<R: Response>(
    correlation_id: i32,
    version: i16,
    response: &R,
) -> Result<Frame, EncodeError> {
    encode_response_with_error(correlation_id, version, response).map(|(frame, _)| frame)
}

/// Like [`encode_response`], but also returns the first error in the response that is not
/// retriable.
///
/// # Errors
/// Returns an error if `version` cannot represent a value of the response.
pub fn encode_response_with_error<R: Response>(
    correlation_id: i32,
    version: i16,
    response: &R,
) -> Result<(Frame, Option<crate::ErrorCode>), EncodeError> {
    let mut bytes = frame_start();
    bytes.extend_from_slice(&correlation_id.to_be_bytes());
    if response_header_is_flexible(R::KEY, version >= R::FLEXIBLE_SINCE) {
        bytes.push(0);
    }
    let encoder = crate::message::encode_body(response, bytes, version)?;
    let error = encoder.final_error();
    let (bytes, inserts) = encoder.finish();
    Ok((finish_frame(bytes, inserts, R::NAME, version)?, error))
}

/// Creates the frame of a request.
///
/// # Errors
/// Returns an error if `version` cannot represent a value of the request.
pub fn encode_request<R: Request>(
    correlation_id: i32,
    client_id: Option<&str>,
    version: i16,
    request: &R,
) -> Result<Frame, EncodeError> {
    let header =
        RequestHeader { key: R::KEY, version, correlation_id, client_id: client_id.map(str::to_owned) };
    let bytes = header.write(frame_start(), version >= R::FLEXIBLE_SINCE)?;
    let (bytes, inserts) = request.write_body(bytes, version)?;
    finish_frame(bytes, inserts, R::NAME, version)
}

/// Reads a response to a request of type `R` and `version`. Returns the correlation id and the
/// body.
///
/// # Errors
/// Returns an error if the frame is not such a response.
pub fn decode_response<R: Request>(frame: &Bytes, version: i16) -> Result<(i32, R::Response), DecodeError> {
    let flexible = response_header_is_flexible(R::KEY, version >= R::FLEXIBLE_SINCE);
    let (correlation_id, body) = split_response(frame, flexible)?;
    Ok((correlation_id, <R::Response as Message>::from_body(&body, version)?))
}

/// Reads the header of a response. Returns the correlation id and the encoded body.
fn split_response(frame: &Bytes, flexible: bool) -> Result<(i32, Bytes), DecodeError> {
    let mut header = Decoder::new(frame, "ResponseHeader", i16::from(flexible), flexible);
    let correlation_id = header.read("CorrelationId")?;
    header.skip_tags()?;
    Ok((correlation_id, header.into_rest()))
}

/// Reserves the space for the frame length.
fn frame_start() -> Vec<u8> {
    vec![0; FRAME_LENGTH_BYTES]
}

fn finish_frame(
    mut bytes: Vec<u8>,
    inserts: Vec<Insert>,
    message: &'static str,
    version: i16,
) -> Result<Frame, EncodeError> {
    let records: usize = inserts.iter().map(|insert| insert.records.len()).sum();
    let length = i32::try_from(bytes.len() - FRAME_LENGTH_BYTES + records).map_err(|_| EncodeError {
        message,
        version,
        field: "frame",
        problem: "the frame is longer than 2 GiB",
    })?;
    if let Some(prefix) = bytes.first_chunk_mut() {
        *prefix = length.to_be_bytes();
    }
    Ok(Frame::of_parts(bytes, inserts))
}
