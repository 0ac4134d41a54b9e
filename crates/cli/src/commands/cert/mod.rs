//! `dmq cert`: create, renew and revoke the certificates of nodes and users.

mod command;
mod kubernetes;
mod secrets_api;

pub(crate) use command::CertCommand;
