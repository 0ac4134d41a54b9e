//! `--grep` and `--where`: the search of the REST API, applied by this process.

use clap::Args;
use explain::text::shell_word;
use kafka_client::Record;
use record_service::{condition::Condition, convert::RecordFilter};

/// The options that select records by their contents.
#[derive(Debug, Args)]
pub(crate) struct FilterArgs {
    /// Only records whose value contains this text; not a regular expression
    #[arg(long, value_name = "TEXT", aliases = ["contains", "search"], allow_hyphen_values = true)]
    grep: Option<String>,
    /// Only records that meet this condition, such as 'value.total>100'; can be repeated
    ///
    /// A condition compares `key`, `value`, a JSON field within either, or `header.NAME` with a
    /// constant. The operators are =, !=, <, <=, > and >=. A record must meet all conditions.
    #[arg(long = "where", value_name = "CONDITION", alias = "filter", value_parser = parse_condition)]
    conditions: Vec<(String, Condition)>,
}

impl FilterArgs {
    /// Returns the filter. With `key`, it selects only records with this key.
    pub(crate) fn to_filter(&self, key: Option<&str>) -> Filter {
        let text = RecordFilter { key: key.map(str::to_owned), contains: self.grep.clone(), condition: None };
        let condition = |(_, condition): &(String, Condition)| RecordFilter {
            condition: Some(condition.clone()),
            ..RecordFilter::default()
        };
        Filter(self.conditions.iter().map(condition).chain([text]).filter(RecordFilter::is_set).collect())
    }

    /// Whether one of the options was given.
    pub(crate) fn is_set(&self) -> bool {
        self.grep.is_some() || !self.conditions.is_empty()
    }

    /// Returns the options as words for a shell.
    pub(crate) fn to_words(&self) -> Vec<String> {
        let grep = self.grep.iter().map(|text| format!("--grep {}", shell_word(text)));
        grep.chain(self.conditions.iter().map(|(text, _)| format!("--where {}", shell_word(text)))).collect()
    }
}

/// Selects the records that pass all filters.
pub(crate) struct Filter(Vec<RecordFilter>);

impl Filter {
    pub(crate) fn selects(&self, record: &Record<'_>) -> bool {
        self.0.iter().all(|filter| filter.selects(record))
    }
}

fn parse_condition(text: &str) -> Result<(String, Condition), String> {
    if is_compound(text) {
        return Err("conditions cannot be joined with `and` or `or`; repeat --where to require several, or \
                    put a text in double quotes"
            .to_owned());
    }
    let condition = Condition::parse(text).map_err(|reason| {
        format!(
            "the condition {reason}, as in --where 'value.total>100' (the shell needs the quotes); to find \
             a text, use --grep"
        )
    })?;
    Ok((text.to_owned(), condition))
}

/// Whether a second condition follows. It would silently become part of the first one's constant.
fn is_compound(text: &str) -> bool {
    [" and ", " AND ", " or ", " OR ", "&&", "||"].iter().any(|joint| {
        text.match_indices(joint).any(|(at, _)| {
            let (before, after) = text.split_at(at);
            let is_quoted = before.matches('"').count() % 2 == 1;
            !is_quoted && after.contains(['=', '<', '>'])
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joined_conditions_are_refused() {
        for text in ["value.n>1 and value.n<4", r#"value.a="x" OR value.a="y""#, "key=a&&value.n=1"] {
            assert!(parse_condition(text).unwrap_err().contains("repeat --where"), "{text}");
        }
        for text in ["value.title=war and peace", r#"value.query="a=1 and b=2""#] {
            assert!(parse_condition(text).is_ok(), "{text}");
        }
    }
}
