//! The Kafka protocol: converts bytes to typed messages and back. This crate contains no sockets,
//! tasks or broker logic.
//!
//! # Broker
//! ```
//! use kafka_wire::{FrameReader, IncomingRequest, Message as _, encode_response, messages::*};
//!
//! # fn received(_: &mut FrameReader) {}
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Read from the socket into `space()`. The buffer grows only as data arrives.
//! let mut frames = FrameReader::new(100 << 20);
//! received(&mut frames); // stream.read_buf(&mut frames.space()).await
//! while let Some(frame) = frames.next_frame()? {
//!     match IncomingRequest::read(&frame)? {
//!         // Any error closes the connection, as in Kafka.
//!         IncomingRequest::Request { header, body } => match header.key {
//!             ApiKey::Heartbeat => {
//!                 let _request = HeartbeatRequest::from_body(&body, header.version)?;
//!                 let response = HeartbeatResponse::default();
//!                 let frame = encode_response(header.correlation_id, header.version, &response)?;
//!                 for _piece in frame.pieces() {} // write to the socket, in order
//!             }
//!             _ => {}
//!         },
//!         // The client is newer. Respond in a format that every client can read.
//!         IncomingRequest::UnsupportedApiVersions { correlation_id } => {
//!             let response = ApiVersionsResponse::default();
//!             let _frame = encode_response(correlation_id, 0, &response)?;
//!         }
//!     }
//! }
//! # Ok(())
//! # }
//! ```
//! Strings are copied out of the frame. Records and other byte fields are slices of it.
//!
//! Records are not copied into a response. [`Records::Bytes`] and [`Records::Pieces`] become
//! separate [`Piece`]s. [`Records::Deferred`] is a gap of known length that the sender fills, for
//! example with `sendfile`.
//!
//! # Client
//! Use [`encode_request`], then [`decode_response`] with the type and version of the request.
//!
//! # Modules
//!
//! | module | purpose |
//! |---|---|
//! | [`frame`] | splits a connection into frames; frames to send |
//! | [`header`] | request and response headers |
//! | [`messages`] | all requests and responses, generated from Kafka's schemas |
//! | [`message`], [`schema`] | the common interface of all messages, as traits and as a table |
//! | [`registry`] | the APIs and versions that the broker supports |
//! | [`error_code`] | Kafka's error codes |
//! | [`records`] | record batches inside messages |
//! | [`consumer_protocol`] | the data that members of a consumer group exchange |
//! | [`float64`] | floating-point numbers inside messages |
//! | [`group_records`] | the records of `__consumer_offsets` |
//! | [`transaction_records`] | the records of `__transaction_state` |
//! | [`share_state_records`] | the records of `__share_group_state` |
//! | [`coordinator_record`] | the common interface of these records |
//! | [`codec`] | the binary format of all values; [`codec::Decoder`] enforces the memory limits |

pub mod codec;
pub mod consumer_protocol;
pub mod coordinator_record;
pub mod error_code;
pub mod float64;
pub mod frame;
pub mod group_records;
pub mod header;
pub mod message;
pub mod messages;
pub mod records;
pub mod registry;
pub mod schema;
pub mod share_state_records;
pub mod transaction_records;

pub use codec::{DecodeError, EncodeError};
pub use error_code::ErrorCode;
pub use float64::Float64;
pub use frame::{Frame, FrameError, FrameReader, Piece};
pub use header::{
    IncomingRequest, IncomingRequestError, RequestHeader, decode_response, encode_request, encode_response,
    encode_response_with_error,
};
pub use message::{Message, Request, Response};
pub use messages::ApiKey;
pub use records::Records;
pub use schema::Schema;
