//! Metadata under test: writers that create, change and delete topics, and the checker of their
//! history.

pub(crate) mod history;
pub(crate) mod workload;
