//! An error in a value. Its path is built while the calls return, so valid values cost nothing.

use std::fmt::Display;

use super::value::{quoted, shortened};
use crate::{InvalidPayload, NESTING_MAX, steps::OutOfSteps};

/// The box keeps results small enough for registers.
#[derive(Debug)]
pub(super) struct Fault(Box<Details>);

#[derive(Debug)]
struct Details {
    reason: String,
    /// The innermost part comes first.
    path: Vec<String>,
}

impl Fault {
    #[cold]
    pub(super) fn new(reason: impl Display) -> Self {
        Self(Box::new(Details { reason: reason.to_string(), path: Vec::new() }))
    }

    #[cold]
    pub(super) fn in_field(mut self, name: &str) -> Self {
        self.0.path.push(format!(".{}", shortened(name)));
        self
    }

    #[cold]
    pub(super) fn at_index(mut self, index: usize) -> Self {
        self.0.path.push(format!("[{index}]"));
        self
    }

    #[cold]
    pub(super) fn at_key(mut self, key: &str) -> Self {
        self.0.path.push(format!("[{}]", quoted(key)));
        self
    }

    /// Completes the path with the name of the outermost value.
    pub(super) fn below(self, root: &str) -> InvalidPayload {
        let Details { reason, path } = *self.0;
        let path: String = [root].into_iter().chain(path.iter().rev().map(String::as_str)).collect();
        InvalidPayload { path: path.trim_start_matches('.').to_owned(), reason }
    }
}

impl From<OutOfSteps> for Fault {
    fn from(_: OutOfSteps) -> Self {
        Self::new("the value needs more work than its size allows")
    }
}

/// Returns the depth of the values in a record, an array or a map.
#[inline]
pub(super) fn deeper(depth: usize) -> Result<usize, Fault> {
    if depth < NESTING_MAX {
        Ok(depth + 1)
    } else {
        Err(Fault::new(format_args!("the value has more than {NESTING_MAX} levels of nesting")))
    }
}
