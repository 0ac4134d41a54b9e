//! Client-supplied regular expressions, with size limits.

use regex::{Regex, RegexBuilder};
use thiserror::Error;

/// The maximum length of a regular expression, in bytes.
const EXPRESSION_BYTES_MAX: usize = 2_048;
/// The maximum size of a compiled regular expression, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// The maximum nesting depth of a regular expression.
const NESTING_MAX: u32 = 50;

/// The regular expression is invalid or too large (INVALID_REGULAR_EXPRESSION, 128).
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("invalid regular expression `{expression}`: {reason}")]
pub struct InvalidRegularExpression {
    /// The expression in the request.
    pub expression: String,
    /// The reason.
    pub reason: String,
}

/// Compiles a regular expression that has to match a whole name. Rejects expressions that are
/// invalid or too large.
pub(crate) fn compile(expression: &str) -> Result<Regex, InvalidRegularExpression> {
    let reject = |reason: String| InvalidRegularExpression { expression: expression.to_owned(), reason };
    if expression.len() > EXPRESSION_BYTES_MAX {
        let bytes = expression.len();
        return Err(InvalidRegularExpression {
            expression: expression.chars().take(64).collect(),
            reason: format!("it is {bytes} bytes long; the maximum is {EXPRESSION_BYTES_MAX}"),
        });
    }
    // Compile the expression on its own first, so that it cannot close the surrounding group.
    let build = |pattern: &str| {
        let built = RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).nest_limit(NESTING_MAX).build();
        built.map_err(|error| reject(error.to_string()))
    };
    build(expression)?;
    build(&format!(r"\A(?:{expression})\z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_match_whole_names() {
        let matches = |expression: &str, name: &str| compile(expression).unwrap().is_match(name);
        assert!(matches("orders.*", "orders-1") && !matches("orders.*", "my-orders"));
        assert!(matches("a|ab", "ab") && !matches("a|b", "ab"));
        assert!(matches("^a$", "a"));
    }

    #[test]
    fn invalid_and_large_expressions_are_rejected() {
        for expression in ["(", "a)(b", "(?x) a # b", "((a{500}){500}){500}", &"a".repeat(2_049)] {
            assert!(compile(expression).is_err(), "{expression}");
        }
    }
}
