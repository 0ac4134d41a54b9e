//! The text of errors that come from libraries.

use std::{error::Error, iter::successors};

/// Joins an error and its causes with colons. HTTP libraries keep the reason, such as a refused
/// connection, in a cause. Other libraries repeat it in their own text; it then appears once.
pub fn with_causes(error: &dyn Error) -> String {
    let causes = successors(error.source(), |&cause| cause.source()).map(ToString::to_string);
    causes.fold(
        error.to_string(),
        |text, cause| if text.contains(&cause) { text } else { format!("{text}: {cause}") },
    )
}
