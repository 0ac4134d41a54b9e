//! The schema formats, compared with the reference implementations of other projects.

mod avro;
mod json_schema;
mod protobuf;
