//! The operations of the registry's owner.

mod compatibility;
mod handle;
mod import;
mod parsing;
mod reads;
mod register;
#[cfg(test)]
mod tests;

pub use self::{handle::SchemaService, parsing::parse_details, register::Registered};
