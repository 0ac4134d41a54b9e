//! `dmq cert`: create, renew and revoke the certificates of nodes and users.

mod command;
mod kubernetes;
mod names;

pub(crate) use command::CertCommand;
