//! The schema registry of a broker.

mod cache;
mod metrics;
mod records;
mod service;
mod store;
mod work_memory;

pub use cache::{CachedSchema, ClusterSource, SchemaCache, SchemaSource};
pub use metrics::write_metrics;
pub use records::{RecordEncoder, SchemaDecoder, SchemaValidator, page_decoder, schema_decoder};
pub use service::{Registered, SchemaService, parse_details};
pub use store::SchemaStore;
