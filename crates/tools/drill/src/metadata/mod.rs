//! Metadata under test: writers that create, change and delete topics, and the checker of their
//! history.

pub mod history;
pub mod workload;
