//! `dmq cluster export` and `dmq cluster apply`: the desired state of a cluster as a YAML file.
//!
//! The file does not contain brokers, so the same file works for several clusters.
//!
//! | module | contents |
//! |---|---|
//! | [`apply`] | the execution of a plan |
//! | [`document`] | the contents of the file |
//! | [`initial`] | the file of `dmq dev` |
//! | `order` | the order of changes in which no step deletes records |
//! | [`plan`] | the changes that make a cluster match a file |

pub mod apply;
mod change;
pub mod document;
pub mod initial;
mod order;
pub mod plan;
mod validation;
