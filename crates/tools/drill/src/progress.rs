//! Progress messages on standard error. Reports are returned, never printed.

/// Writes a progress message.
#[macro_export]
macro_rules! progress {
    ($($arg:tt)*) => {{
        use std::io::Write as _;
        // A closed standard error stream must not stop a drill.
        let _ = writeln!(std::io::stderr(), $($arg)*);
    }};
}
