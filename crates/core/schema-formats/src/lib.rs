#![doc = include_str!("../OVERVIEW.md")]

mod arguments;
mod avro;
mod compatibility;
mod error;
mod framing;
mod json_schema;
mod memory_limit;
mod ordered_json;
mod protobuf;
mod schema;
mod steps;

pub use arguments::{ReferencedSchema, TextForm};
pub use compatibility::{EarlierVersion, check_compatibility, check_each_version};
pub use error::{InvalidPayload, InvalidSchema};
pub use framing::{Framed, InvalidFraming, KEY_SCHEMA_HEADER, VALUE_SCHEMA_HEADER};
pub use json_schema::json_tree_bytes;
pub use memory_limit::{json_tree_bytes_max, limit_json_trees, limit_pattern_caches};
pub use protobuf::with_map_entries;
pub use schema::{Schema, imports};
pub use steps::Steps;

/// The deepest nesting of a schema, and of a value in a payload.
pub const NESTING_MAX: usize = 64;
