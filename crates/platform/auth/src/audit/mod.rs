//! The events that a process adds to the audit log: logins, refused requests and changes of data.
//!
//! - [`AuditRecorder`]: collects the events without delaying requests.
//! - [`deliver`]: sends them to the broker that leads the audit log.

mod delivery;
mod recorder;

pub use delivery::deliver;
pub use recorder::AuditRecorder;
