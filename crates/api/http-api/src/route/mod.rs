//! The types that describe a REST route. [`routes`](crate::routes) contains the rows.

mod cost;
mod messages;
mod row;

pub use cost::{Cost, Work};
pub use messages::{BYTES, EVENTS, JSON, JSON_LINES, Param, Response, Schemas, Shape};
pub(crate) use messages::{KV_WRITE_PROBLEMS, READ_PROBLEMS, WRITE_PROBLEMS};
pub(crate) use row::segment;
pub use row::{Audit, Route, Server};

/// Declares the routes of a [`Server`], and lists them in `ROWS`, so that none can be forgotten.
///
/// The doc comment of a row is also its summary and description in the OpenAPI document.
#[macro_export]
macro_rules! route_table {
    ($server:expr; $($(#[doc = $line:literal])* $visibility:vis static $name:ident: $type:ty = $row:expr;)+) => {
        $(
            $(#[doc = $line])*
            $visibility static $name: $type = $row.declared($server, &[$($line),*]);
        )+
        pub(crate) static ROWS: &[&$crate::route::Route] = &[$(&$name),+];
    };
}
