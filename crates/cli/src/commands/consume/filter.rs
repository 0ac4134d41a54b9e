//! `--grep` and `--where`: the search of the REST API, applied by this process.

use clap::Args;
use explain::text::shell_word;
use record_io::filter::Filter;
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
    /// Use the stored bytes of keys and values that have a schema, instead of their JSON
    #[arg(long)]
    pub(crate) raw: bool,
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
        let conditions = self.conditions.iter().map(|(text, _)| format!("--where {}", shell_word(text)));
        grep.chain(conditions).chain(self.raw.then(|| "--raw".to_owned())).collect()
    }
}

fn parse_condition(text: &str) -> Result<(String, Condition), String> {
    let condition = Condition::parse(text).map_err(|reason| {
        format!(
            "the condition {reason}. An example is --where 'value.total>100' (the shell needs the quotes). \
             Repeat --where to require several conditions, and use --grep to find a text"
        )
    })?;
    Ok((text.to_owned(), condition))
}
