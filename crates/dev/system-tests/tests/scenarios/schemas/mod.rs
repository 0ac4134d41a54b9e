//! The schema registry, validation, and the tools that decode records.

mod api;
mod backups;
mod commands;
mod corpus;
mod migration;
mod records;
mod validation;
