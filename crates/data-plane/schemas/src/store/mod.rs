//! The schema registry on the only partition of `__schema_registry`.

mod machine;
mod requests;

pub use requests::SchemaStore;
