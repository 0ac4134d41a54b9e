//! Decides whether a reader's schema accepts all that a writer's schema accepts.
//!
//! The rules compare keywords, as Confluent's do. They do not prove that one set of values contains
//! the other, so they also refuse some harmless changes.

mod branches;
mod comparer;
mod keywords;
mod properties;

use self::comparer::Comparer;
pub(super) use self::comparer::compare;
use super::graph::{NodeId, Types};

/// The most errors, and the most warnings, of one comparison.
const FINDINGS_MAX: usize = 50;

/// A node, or one of the conditions that it combines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct View {
    id: NodeId,
    part: Part,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Whole,
    /// All keywords except `allOf`, `anyOf` and `oneOf`, for values of these types.
    Keywords(Types),
    AnyOf,
    OneOf,
}

/// The same thing in both schemas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Both<T> {
    reader: T,
    writer: T,
}

impl<T> Both<T> {
    fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Both<U> {
        Both { reader: convert(self.reader), writer: convert(self.writer) }
    }
}

fn whole(id: NodeId) -> View {
    View { id, part: Part::Whole }
}

/// The text of a finding.
struct Difference {
    code: String,
    path: String,
    forms: Both<Option<String>>,
    reason: String,
    fix: String,
}
