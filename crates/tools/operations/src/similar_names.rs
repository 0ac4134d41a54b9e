//! Finds the names that resemble a misspelled one.

use cli_support::exit::Failure;
use itertools::Itertools as _;

/// The maximum number of suggestions.
const SUGGESTIONS_MAX: usize = 3;

/// Longer names are not compared, because the time grows with the product of two lengths.
const NAME_BYTES_MAX: usize = 255;

/// The words that introduce a suggestion.
pub const QUESTION: &str = "did you mean";

/// Adds the `known` names that resemble `name` as the second line of the message.
pub fn suggest_among<'a>(failure: Failure, name: &str, known: impl IntoIterator<Item = &'a str>) -> Failure {
    let similar = most_similar(name, known);
    if similar.is_empty() {
        return failure;
    }
    let question = format!("     {QUESTION} `{}`?", similar.join("` or `"));
    let mut lines = failure.message.lines();
    let message = lines.next().into_iter().chain([question.as_str()]).chain(lines).join("\n");
    Failure { message, ..failure }
}

/// Returns the names with the fewest differences from `name`, if these can be typing errors.
pub fn most_similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let typed = name.to_lowercase();
    let errors_max = (typed.chars().count() / 3).clamp(1, 3);
    let rank = |known: &'a str| {
        let lower = known.to_lowercase();
        // `orders` for `shop.orders` ranks after all typing errors.
        let is_part = lower.split(['.', '-', '_']).any(|part| part == typed);
        let is_close = lower.len().abs_diff(typed.len()) <= errors_max;
        let errors = is_close.then(|| strsim::osa_distance(&typed, &lower));
        let errors = errors.filter(|errors| *errors <= errors_max && *errors < typed.len());
        errors.or_else(|| is_part.then_some(usize::MAX)).map(|errors| (errors, known))
    };
    let candidates = known.into_iter().filter(|known| *known != name && known.len() <= NAME_BYTES_MAX);
    let best = candidates.filter_map(rank).min_set_by_key(|(errors, _)| *errors);
    best.into_iter().map(|(_, known)| known).sorted_unstable().take(SUGGESTIONS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_closest_names_are_suggested() {
        let similar = |name| most_similar(name, ["users", "users-v2", "shop.orders", "b", "emails", "email"]);
        assert_eq!(similar("user"), ["users"]);
        assert_eq!(similar("USERS"), ["users"]);
        assert_eq!(similar("uesrs"), ["users"]);
        assert_eq!(similar("orders"), ["shop.orders"]);
        assert_eq!(similar("emailz"), ["email", "emails"]);
        for unrelated in ["payments", "a", ""] {
            assert!(similar(unrelated).is_empty(), "{unrelated}");
        }
    }
}
