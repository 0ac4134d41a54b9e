//! [`RegistryClient`]: calls the schema registry of this cluster, or another registry with the same
//! API.

mod calls;
mod client;

pub use client::{RegistryCallError, RegistryClient, RegistryLogin};
