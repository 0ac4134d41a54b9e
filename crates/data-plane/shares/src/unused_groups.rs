//! Deletes share groups that have had no members and no polls for `offsets.retention.minutes`.
//! Otherwise, test runs would fill the cluster with their states.

use std::time::Duration;

use common::pool::Requester;
use coordinator::{
    GroupState,
    api::{DeleteGroup, GroupStats, ShareGroupDescribe},
};
use runtime::connections::current_client;
use settings::broker_config;
use tokio::time::{Instant, sleep};

use crate::{OWNER_TIMEOUT, ShareManager};

/// How long to wait for the coordinators.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

impl ShareManager {
    /// Periodically deletes unused groups. Never returns.
    pub(crate) async fn delete_unused_groups(&self) {
        let services = self.replicas.services();
        loop {
            sleep(services.config().get(broker_config::OFFSETS_RETENTION_CHECK_INTERVAL_MS)).await;
            if !services.has_session() || services.config().get(broker_config::LOG_CLEANUP_PAUSED) {
                continue;
            }
            let minutes = services.config().get(broker_config::OFFSETS_RETENTION_MINUTES);
            // An incorrect clock must not cause groups to be deleted.
            let Some(now_ms) = services.wall_clock().now().confirmed_ms() else { continue };
            let unused_before_ms = now_ms.saturating_sub(i64::from(minutes) * 60_000);
            for group in self.groups.survey(false, COORDINATOR_TIMEOUT).await.groups {
                let group_id = group.group_id.as_str();
                if !is_unused(&group, unused_before_ms) || self.has_dead_letters(group_id) {
                    continue;
                }
                match self.delete_group(group_id).await {
                    Ok(()) => {
                        tracing::info!(event = "group.expired", group = group_id, "deleted an unused group")
                    }
                    Err(reason) => tracing::warn!(
                        event = "group.not_expired",
                        group = group_id,
                        "cannot delete an unused group: {reason}"
                    ),
                }
            }
        }
    }

    /// Whether the group's dead letter topic exists. If such a group were deleted, its redriven
    /// dead letters would be listed again.
    fn has_dead_letters(&self, group_id: &str) -> bool {
        let topic = self.dead_letter_topic(group_id);
        topic.is_some_and(|name| self.image.read(|state| state.topic(&name).is_some()))
    }

    /// Deletes the states first, because the group holds the list of them.
    async fn delete_group(&self, group_id: &str) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let (owner, class) = current_client();
        let node = Requester { owner, class };
        let group = self
            .groups
            .call(node.clone(), group_id, ShareGroupDescribe { group_id: group_id.into() })
            .await??;
        if group.state != GroupState::Empty {
            return Err("it has members again".into());
        }
        let deadline = Instant::now() + OWNER_TIMEOUT;
        self.check_no_pending_letters(group_id, &group.topics, deadline)
            .await
            .map_err(|(_, reason)| reason)?;
        self.delete_share_states(group_id, &group.topics, deadline).await.map_err(|code| code.to_string())?;
        Ok(self.groups.call(node, group_id, DeleteGroup { group_id: group_id.into() }).await??)
    }
}

fn is_unused(group: &GroupStats, before_ms: i64) -> bool {
    group.unused_since_ms.is_some_and(|since_ms| since_ms < before_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_with_members_or_recent_polls_stay() {
        let group = |unused_since_ms| GroupStats {
            group_id: "g".into(),
            members: 0,
            offsets: Vec::new(),
            shared: Vec::new(),
            unused_since_ms,
            streams_state: None,
            skipped_at_ms: None,
        };
        assert!(is_unused(&group(Some(99)), 100));
        assert!(!is_unused(&group(Some(100)), 100));
        assert!(!is_unused(&group(None), 100));
    }
}
