//! The routes of the schema registry, with the paths and bodies of Confluent's.
//!
//! Each broker responds to reads by id or GUID from its cache. The owner of the registry authorizes
//! and processes all other requests, because a permission can follow from references.
//! `http_server` removes the prefix `/contexts/.name` and converts the errors of other layers.

mod body;
mod by_id;
mod changes;
mod endpoints;
mod owner;
mod permissions;
mod reads;
mod reply;
mod request;

pub(crate) use endpoints::hot_routes;
