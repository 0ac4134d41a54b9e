//! Finds the owners of a partition's dead letters, and checks their permissions.

use std::sync::Arc;

use access::{Operation, ResourceType, WorkOwner};
use settings::group_config::{DEAD_LETTER_OWNER, ERRORS_DEADLETTERQUEUE_TOPIC_NAME};

use super::{owners::LetterOwners, topic_name};
use crate::GroupPartition;

impl GroupPartition {
    /// Returns the users who pay for the pending dead letters.
    ///
    /// # Errors
    /// Returns the reason if the owner is deleted or lacks a permission.
    pub(super) fn letter_owners(&self) -> Result<LetterOwners<'_>, String> {
        let services = &*self.services;
        let group_id = &*self.key.group_id;
        let rules = &services.owner_rules;
        let Some(topic) = topic_name(group_id, &services.config, &services.image) else {
            return Ok(LetterOwners { rules, users: Vec::new() });
        };
        let configurer = services.image.read(|state| {
            let stored = state.group_configs().get(group_id)?.get(DEAD_LETTER_OWNER)?;
            serde_json::from_str::<WorkOwner>(stored).ok()
        });
        let reader = self.lock().leader_data.reader.clone();
        let check = |user: &WorkOwner, on_group, on_topic, topic: &str| {
            rules.authorizer.check_owner(user, on_group, ResourceType::Group, group_id)?;
            rules.authorizer.check_owner(user, on_topic, ResourceType::Topic, topic)
        };
        if let Some(configurer) = &configurer {
            let setting = ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name();
            check(configurer, Operation::AlterConfigs, Operation::Write, &topic)
                .map_err(|reason| format!("{reason}; to take them over, set `{setting}` again"))?;
        } else if let Some(user) = &reader {
            let checked = check(user, Operation::Read, Operation::Read, self.partition.name().topic.as_str());
            let mut state = self.lock();
            state.is_reader_refused = checked.is_err() && state.leader_data.reader == reader;
            checked
                .map_err(|reason| format!("{reason}; the next user who polls the group takes them over"))?;
        }
        let mut users: Vec<_> = reader.into_iter().chain(configurer.map(Arc::new)).collect();
        users.dedup_by(|one, other| one.principal == other.principal);
        Ok(LetterOwners { rules, users })
    }
}
