//! Keeps the certificates of a cluster in Kubernetes Secrets.

pub mod reconcile;
pub mod secrets_api;
