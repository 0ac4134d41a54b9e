//! The schema registry of a broker.

mod cache;
mod records;
mod service;

pub use cache::{CachedSchema, ClusterSource, SchemaCache, SchemaSource};
pub use coordinator::schemas::{Deleted, RegistryUsage};
pub use records::{SchemaDecoder, SchemaValidator};
pub use service::{Registered, SchemaService, parse_details};
