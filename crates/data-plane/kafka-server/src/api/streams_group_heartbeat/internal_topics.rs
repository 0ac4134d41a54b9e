//! Creates the repartition and changelog topics of a topology on behalf of a member.
//!
//! The member's permissions and quota apply, and the audit log names its user. The coordinator
//! chooses one member at a time, and waits between attempts. Only that member's response is
//! delayed, and no member has tasks during this time.

use std::time::Duration;

use common::CollectTree;
use coordinator::api::{InternalTopic, StatusCode, StreamsStatus, StreamsTopicsCreated};
use futures_util::future::OptionFuture;
use kafka_wire::ErrorCode;
use tokio::time::{Instant, timeout_at};

use crate::api::{
    create_topics::{self, NewTopic},
    shared::{RequestContext, request_items::run_concurrently},
};

/// The time limit for an attempt. It is far below the session timeout.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of topics in an attempt. Later attempts create the others.
const ATTEMPT_TOPICS_MAX: usize = 100;

/// The number of topics that an error names.
const NAMED_TOPICS_MAX: usize = 3;

/// Makes one attempt. Returns its error, in the words of Kafka's status.
pub(super) async fn create(context: &RequestContext, missing: &[InternalTopic]) -> Option<String> {
    let topics = missing.iter().take(ATTEMPT_TOPICS_MAX);
    let names = topics.clone().map(|topic| topic.name.clone());
    let denied: Vec<_> = names.filter(|name| !context.permissions().may_create_topic(name)).collect();
    // The application cannot run with only some of its topics.
    if !denied.is_empty() {
        return Some(format!("Unauthorized to CREATE on topics {}.", summarize(&denied, ",")));
    }
    let deadline = Instant::now() + ATTEMPT_TIMEOUT;
    let attempts = topics.map(|topic| create_topic(context, topic, deadline));
    let errors: Vec<_> = run_concurrently(attempts.collect()).await.into_iter().flatten().collect();
    (!errors.is_empty()).then(|| format!("Creation failed: {}.", summarize(&errors, ", ")))
}

/// Returns the error if the topic may still be missing.
async fn create_topic(context: &RequestContext, topic: &InternalTopic, deadline: Instant) -> Option<String> {
    let new_topic = NewTopic {
        name: topic.name.clone(),
        partitions: Some(topic.partitions),
        replication_factor: (topic.replication_factor > 0).then_some(topic.replication_factor),
        assignments: None,
        configs: topic.configs.iter().cloned().collect_tree(),
    };
    // A call that starts after the deadline would only use up the quota.
    let is_in_time = Instant::now() < deadline;
    let attempt =
        is_in_time.then(|| timeout_at(deadline, Box::pin(create_topics::create(context, &new_topic))));
    let reason = match OptionFuture::from(attempt).await {
        Some(Ok(Ok(_))) => return None,
        Some(Ok(Err(refusal))) if refusal.code == ErrorCode::TOPIC_ALREADY_EXISTS => return None,
        Some(Ok(Err(refusal))) => refusal.message,
        Some(Err(_)) | None => "the controller has not responded yet".to_owned(),
    };
    Some(format!("{} ({reason})", topic.name))
}

fn summarize(items: &[String], separator: &str) -> String {
    match items.split_at_checked(NAMED_TOPICS_MAX) {
        Some((named, others @ [_, ..])) => format!("{} and {} more", named.join(separator), others.len()),
        _ => items.join(separator),
    }
}

/// Ends the attempt, and adds its error to the statuses of this member's response.
pub(super) async fn report(
    context: &RequestContext,
    group_id: &str,
    error: Option<String>,
    statuses: &mut [StreamsStatus],
) {
    if let Some(error) = &error {
        tracing::info!(event = "group.internal_topics", group = group_id, "cannot create topics: {error}");
        let status = statuses.iter_mut().find(|status| status.code == StatusCode::MissingInternalTopics);
        // The status already has the error of the previous attempt.
        if let Some(status) = status.filter(|status| !status.detail.ends_with(error)) {
            status.detail = format!("{}; {error}", status.detail);
        }
    }
    // If the report is lost, the attempt ends by its timeout or with the coordinator.
    let _ =
        context.call_coordinator(group_id, StreamsTopicsCreated { group_id: group_id.into(), error }).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_only_the_first_topics() {
        let names = ["a", "b", "c", "d", "e"].map(str::to_owned);
        assert_eq!(summarize(&names[..1], ","), "a");
        assert_eq!(summarize(&names[..3], ","), "a,b,c");
        assert_eq!(summarize(&names, ", "), "a, b, c and 2 more");
    }
}
