//! `dmq top`: a live view of the cluster in the terminal.
//!
//! - `command`: the terminal and the event loop
//! - `session`: the selection, the filter and the keys
//! - `screens`, `details`: the text; `trends`: the recent values; `view`: the layout

mod command;
mod details;
mod fields;
mod screens;
mod session;
#[cfg(test)]
mod tests;
mod trends;
mod view;

pub(crate) use command::TopCommand;
