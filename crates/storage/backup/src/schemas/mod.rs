//! Copies schemas between registries with their ids, for restorations, mirrors and `dmq schema`.
//!
//! | item | purpose |
//! |---|---|
//! | [`SchemaRegistry`] | reads any registry with Confluent's REST API |
//! | [`RegistryContent`] | the versions and settings of a registry or a backup |
//! | [`import`] | writes them to this cluster, in bulk |
//! | [`export`] | writes them to any registry, through its IMPORT mode |

mod client;
mod content;
mod export;
mod import;
mod read;
mod stored;

pub use client::{RegistryFailure, SchemaRegistry};
pub use content::{ID_MARGIN, KnownVersions, RegistryContent};
pub use export::export;
pub use import::import;
pub(crate) use stored::read_backup;
