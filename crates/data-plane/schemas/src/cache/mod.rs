//! The schemas that a broker has recently used, by id and GUID.
//!
//! The cache never stores a miss, so only the owner can report that an id does not exist. It has no
//! timer: a read of an old entry starts its refresh. Without an owner, it serves all entries.

mod entries;
mod handle;
mod requests;
mod source;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub use entries::CachedSchema;
pub use handle::SchemaCache;
pub use source::{ClusterSource, SchemaSource};
