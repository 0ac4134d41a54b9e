//! Operations on the schema registry, and on the records that use its schemas.

pub mod check;
pub mod delete;
pub mod files;
pub mod registry;
pub mod resolver;
mod scan;
pub mod stored_records;
pub mod usage;
