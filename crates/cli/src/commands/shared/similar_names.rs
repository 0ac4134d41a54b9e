//! Suggests an existing topic, group or queue for a name that is probably misspelled.
//!
//! Nodes, brokers and libraries all report a missing name as "topic `user` does not exist". This
//! module looks for that sentence in the error of a command, so no command needs code of its own.

use std::time::Duration;

use http_api::groups::GroupsQuery;
use metadata_client::api;
use operations::{
    brokers::Brokers,
    similar_names::{QUESTION, most_similar, suggest_among},
};

use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::say,
};

/// The longest time that a suggestion may delay a command.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// The kind of thing that a name refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameKind {
    Topic,
    Group,
    Queue,
}

/// Adds similar names to an error about a missing name. Returns other errors unchanged.
pub(crate) async fn add_suggestion(failure: Failure, connection: &ConnectionArgs) -> Failure {
    let missing = find_missing_name(&failure.message).filter(|_| failure.exit != Exit::Unavailable);
    let Some((kind, name)) = missing.map(|(kind, name)| (kind, name.to_owned())) else { return failure };
    let names = list_names(kind, connection).await;
    suggest_among(failure, &name, names.iter().map(String::as_str))
}

/// Warns about a probable typing error, for commands that also accept a name that does not exist.
pub(crate) async fn warn_if_misspelled(kind: NameKind, name: &str, connection: &ConnectionArgs) {
    let names = list_names(kind, connection).await;
    warn_if_similar(name, &names);
}

/// Warns if `name` is not among `names`, but resembles one of them.
pub(crate) fn warn_if_similar(name: &str, names: &[String]) {
    let similar = most_similar(name, names.iter().map(String::as_str));
    if !similar.is_empty() && !names.iter().any(|known| known == name) {
        say!("warning: `{name}` does not exist; {QUESTION} `{}`?", similar.join("` or `"));
    }
}

fn find_missing_name(message: &str) -> Option<(NameKind, &str)> {
    let (start, _) = message.split_once("` does not exist").filter(|_| !message.contains(QUESTION))?;
    let kinds = [("topic `", NameKind::Topic), ("group `", NameKind::Group), ("queue `", NameKind::Queue)];
    let found = kinds.into_iter().filter_map(|(noun, kind)| Some((kind, start.rsplit_once(noun)?.1)));
    found.min_by_key(|(_, name)| name.len())
}

/// Lists the names that the user may see. Returns none after an error, because they are only a tip.
pub(crate) async fn list_names(kind: NameKind, connection: &ConnectionArgs) -> Vec<String> {
    let timeout = connection.retry_time().min(LIST_TIMEOUT);
    let listed = tokio::time::timeout(timeout, Box::pin(request_names(kind, connection))).await;
    listed.ok().and_then(Result::ok).unwrap_or_default()
}

async fn request_names(kind: NameKind, connection: &ConnectionArgs) -> Result<Vec<String>, Failure> {
    Ok(match kind {
        NameKind::Topic => {
            let topics = connection.client()?.call(&api::topics()).await?;
            topics.into_iter().map(|topic| topic.topic_name.into()).collect()
        }
        NameKind::Group => {
            let query = GroupsQuery { lag: false, ..GroupsQuery::FIRST_WITH_LAG };
            let groups = Brokers::find(connection).await?.call(&api::groups(&query)).await?;
            groups.into_iter().map(|group| group.summary.group_id).collect()
        }
        NameKind::Queue => {
            let queues = Brokers::find(connection).await?.call(&api::queues::list()).await?;
            queues.into_iter().map(|queue| queue.name).collect()
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_missing_name_is_the_last_one_before_the_verb() {
        let message = "cannot reset group `shop`: topic `user` does not exist";
        assert_eq!(find_missing_name(message), Some((NameKind::Topic, "user")));
        assert_eq!(find_missing_name("queue `a` does not exist; x"), Some((NameKind::Queue, "a")));
        assert_eq!(find_missing_name("context `a` does not exist"), None);
    }

    #[test]
    fn the_suggestion_precedes_other_advice_and_is_added_once() {
        let failure = Failure::failed("topic `user` does not exist\n     create it");
        let message = suggest_among(failure, "user", ["users"]).message;
        assert_eq!(message, "topic `user` does not exist\n     did you mean `users`?\n     create it");
        assert_eq!(find_missing_name(&message), None);
    }
}
