//! Matches a regular expression against all topics. This can take seconds, so the coordinator
//! returns the heartbeat to its sender, which repeats it with the result.

use std::sync::Arc;

use super::{ConsumerGroupHeartbeat, TopicFilter};
use crate::{InvalidRegularExpression, Topics, regular_expression::compile};

/// A heartbeat that needs the matches of a regular expression. It has had no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicSearch {
    pub(crate) heartbeat: ConsumerGroupHeartbeat,
    pub(crate) expression: String,
    pub(crate) filter: Option<TopicFilter>,
}

/// The result of a [`TopicSearch`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMatches {
    pub(crate) expression: String,
    pub(crate) filter: Option<TopicFilter>,
    /// The topics at the time of the search.
    pub(crate) searched: Arc<Topics>,
    /// The matching names, sorted.
    pub(crate) names: Vec<String>,
}

impl TopicSearch {
    /// Returns the heartbeat to send again. `topics` is the instance that the coordinator has.
    ///
    /// # Errors
    /// Rejects expressions that are invalid or too large.
    pub fn run(self, topics: Arc<Topics>) -> Result<ConsumerGroupHeartbeat, InvalidRegularExpression> {
        let Self { heartbeat, expression, filter } = self;
        let compiled = compile(&expression)?;
        let is_visible = |name: &str| filter.as_ref().is_none_or(|filter| filter.accepts(name));
        // Internal topics are included, as in Kafka. Clients filter them out if necessary.
        let names = topics.iter().map(|(name, _)| name.as_str());
        let names =
            names.filter(|name| is_visible(name) && compiled.is_match(name)).map(str::to_owned).collect();
        let matches = Some(Box::new(TopicMatches { expression, filter, searched: topics, names }));
        Ok(ConsumerGroupHeartbeat { matches, ..heartbeat })
    }
}
