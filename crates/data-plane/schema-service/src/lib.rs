//! The schema registry of a broker.

mod cache;
mod records;
mod service;

pub use cache::{CachedSchema, ClusterSource, SchemaCache, SchemaSource};
pub use records::{SchemaDecoder, SchemaValidator};
pub use coordinator::schemas::{Deleted, RegistryUsage};
pub use service::{Registered, SchemaService, parse_details};
