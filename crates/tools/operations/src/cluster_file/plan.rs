//! [`Plan`]: the changes that make a cluster match a document.

use std::{collections::BTreeMap, fmt};

use access::AclBinding;
use common::{PrincipalName, TopicName};
use explain::text::{count, describe_acl};
use http_api::{ClusterImage, TopicInfo};
use serde::Serialize;
use settings::{Configs, TopicConfig, broker_config::LOG_CLEANUP_PAUSED, topic_config::READ_ONLY};

use super::{
    change::{Action, Change, Difference, ListDifference, Subject},
    document::{ClusterDocument, TopicSection, UserSection},
    order, validation,
};

/// Default replication factor. Smaller clusters use the number of brokers.
const REPLICATION_FACTOR: usize = 3;

/// All differences between a cluster and a document.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The changes in the order in which they are applied. Deletions come last.
    pub(super) changes: Vec<Change>,
    /// Differences that cannot be reconciled.
    pub conflicts: Vec<String>,
}

impl Plan {
    /// Compares a cluster with a document. With `prune`, topics and settings that the document does
    /// not list are removed from the cluster.
    pub fn new(document: &ClusterDocument, image: &ClusterImage, prune: bool) -> Self {
        let mut plan = Self::default();
        let none = Configs::new();
        if let Some(section) = &document.cluster {
            // A recovery sets the pause, and only an explicit value may end it.
            let current = &image.broker_configs.cluster;
            let mut desired = section.settings.clone();
            if let Some((name, value)) = current.get_key_value(LOG_CLEANUP_PAUSED.name()) {
                desired.entry(name.clone()).or_insert_with(|| value.clone());
            }
            plan.alter(Subject::Cluster, current, &desired, prune);
        }
        if let Some(groups) = &document.groups {
            for (id, section) in groups {
                let current = image.group_configs.get(id).unwrap_or(&none);
                plan.alter(Subject::Group(id.clone()), current, &section.settings, prune);
            }
            for (id, current) in image.group_configs.iter().filter(|(id, _)| !groups.contains_key(*id)) {
                plan.alter(Subject::Group(id.clone()), current, &none, prune);
            }
        }
        if let Some(topics) = &document.topics {
            plan.compare_topics(topics, image, prune);
        }
        if let Some(users) = &document.users {
            plan.compare_users(users, image, prune);
        }
        if let Some(acls) = &document.acls {
            // Brokers add inherited denials, so the file cannot know all of them.
            let is_managed = |acl: &&AclBinding| acl.source_topic().is_none() || acls.contains(acl);
            let current = image.access.acls.iter().filter(is_managed).cloned().collect();
            let acls = ListDifference::new(&current, acls, prune);
            if !acls.is_empty() {
                plan.changes.push(Change { acls, ..Change::new(Action::Alter, Subject::Acls) });
            }
        }
        let mut conflicts = validation::conflicts(&plan.changes, image);
        if conflicts.is_empty() {
            conflicts = order::arrange(&mut plan.changes, image);
        }
        plan.conflicts.extend(conflicts);
        plan.changes.sort_by_key(|change| change.action == Action::Delete);
        plan
    }

    pub fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Adds the setting changes for `subject` to the plan.
    fn alter(&mut self, subject: Subject, current: &Configs, desired: &Configs, prune: bool) {
        let settings = differences(current, desired, prune);
        if !settings.is_empty() {
            self.changes.push(Change { settings, ..Change::new(Action::Alter, subject) });
        }
    }

    fn compare_topics(
        &mut self,
        desired: &BTreeMap<TopicName, TopicSection>,
        image: &ClusterImage,
        prune: bool,
    ) {
        let existing: BTreeMap<&TopicName, &TopicInfo> =
            image.topics.iter().map(|topic| (&topic.topic_name, topic)).collect();
        for (name, section) in desired {
            match existing.get(name) {
                _ if name.is_internal() => {
                    self.conflicts.push(format!("topic `{name}` is internal; remove it from the file"));
                }
                None => self.create_topic(name, section, image.brokers.len()),
                Some(topic) => self.compare_topic(topic, section, prune),
            }
        }
        if prune {
            // Brokers create the topics for dead letters, so the file cannot know all of them.
            let managed =
                existing.into_iter().filter(|(_, it)| !TopicConfig::new(&it.configs).accepts_dead_letters);
            let unlisted = managed
                .map(|(name, _)| name)
                .filter(|name| !name.is_internal() && !desired.contains_key(*name));
            let delete = |name: &TopicName| Change::new(Action::Delete, Subject::Topic(name.clone()));
            self.changes.extend(unlisted.map(delete));
        }
    }

    fn compare_users(
        &mut self,
        desired: &BTreeMap<PrincipalName, UserSection>,
        image: &ClusterImage,
        prune: bool,
    ) {
        let existing = &image.access.users;
        for (name, section) in desired {
            let current = existing.get(name).map(|user| user.roles.clone()).unwrap_or_default();
            let roles = ListDifference::new(&current, &section.roles, prune);
            if !roles.is_empty() {
                let action = if existing.contains_key(name) { Action::Alter } else { Action::Create };
                self.changes.push(Change { roles, ..Change::new(action, Subject::User(name.clone())) });
            }
        }
        let unlisted = existing.keys().filter(|name| prune && !desired.contains_key(*name));
        let delete = |name: &PrincipalName| Change::new(Action::Delete, Subject::User(name.clone()));
        self.changes.extend(unlisted.map(delete));
    }

    fn create_topic(&mut self, name: &TopicName, section: &TopicSection, brokers: usize) {
        match section.replication_factor.filter(|replicas| *replicas > brokers) {
            Some(replicas) => self.conflicts.push(format!(
                "topic `{name}` has replication factor {replicas}, but the cluster has {}; add brokers, \
                 or remove `replicationFactor` from the file",
                count(brokers, "broker")
            )),
            None => self.changes.push(new_topic(name, section, brokers)),
        }
    }

    fn compare_topic(&mut self, topic: &TopicInfo, section: &TopicSection, prune: bool) {
        let name = &topic.topic_name;
        let current = topic.num_partitions;
        let partitions = section.partitions.filter(|partitions| *partitions != current);
        if let Some(fewer) = partitions.filter(|partitions| *partitions < current) {
            self.conflicts.push(format!(
                "topic `{name}` has {}, but the file specifies {fewer}; partitions cannot be removed",
                count(current, "partition")
            ));
            return;
        }
        let replicas = topic.summary().replication_factor.unwrap_or(0);
        if let Some(other) = section.replication_factor.filter(|factor| *factor != replicas) {
            self.conflicts.push(format!(
                "topic `{name}` has replication factor {replicas}, but the file specifies {other}; move \
                 its replicas with `dmq topic reassign`, or remove `replicationFactor` from the file"
            ));
            return;
        }
        let mut settings = differences(&topic.configs, &section.settings, prune);
        // Mirrors and restores set it, and only an explicit value may end it.
        settings.retain(|name, difference| name != READ_ONLY || difference.to.is_some());
        let change = Change {
            partitions: partitions.map(|to| Difference { from: Some(current), to: Some(to) }),
            settings,
            ..Change::new(Action::Alter, Subject::Topic(name.clone()))
        };
        if change.partitions.is_some() || !change.settings.is_empty() {
            self.changes.push(change);
        }
    }
}

/// Returns the users that are in the document but not in the cluster. The file contains no
/// passwords, so these users cannot log in with one.
pub fn new_users<'a>(
    document: &'a ClusterDocument,
    image: &ClusterImage,
) -> impl Iterator<Item = &'a PrincipalName> {
    let users = document.users.iter().flat_map(BTreeMap::keys);
    users.filter(move |name| !image.access.users.contains_key(*name))
}

fn new_topic(name: &TopicName, section: &TopicSection, brokers: usize) -> Change {
    let replicas = section.replication_factor.unwrap_or_else(|| brokers.clamp(1, REPLICATION_FACTOR));
    Change {
        partitions: Some(Difference { from: None, to: Some(section.partitions.unwrap_or(1)) }),
        replication_factor: Some(replicas),
        settings: differences(&Configs::new(), &section.settings, false),
        ..Change::new(Action::Create, Subject::Topic(name.clone()))
    }
}

/// The settings to change. If `prune` is set, settings that exist only in the cluster are reset.
fn differences(current: &Configs, desired: &Configs, prune: bool) -> BTreeMap<String, Difference<String>> {
    let changed = desired.iter().filter(|(name, value)| current.get(*name) != Some(*value));
    let changed = changed.map(|(name, value)| {
        (name.clone(), Difference { from: current.get(name).cloned(), to: Some(value.clone()) })
    });
    let unlisted = current.iter().filter(|(name, _)| prune && !desired.contains_key(*name));
    let reset =
        unlisted.map(|(name, value)| (name.clone(), Difference { from: Some(value.clone()), to: None }));
    changed.chain(reset).collect()
}

impl fmt::Display for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.changes.is_empty() && self.conflicts.is_empty() {
            return writeln!(out, "no differences");
        }
        for change in &self.changes {
            let sign = match change.action {
                Action::Create => '+',
                Action::Alter => '~',
                Action::Delete => '-',
            };
            writeln!(out, "{sign} {}", change.subject)?;
            if let Some(partitions) = &change.partitions {
                writeln!(out, "    partitions: {partitions}")?;
            }
            if let Some(replicas) = change.replication_factor {
                writeln!(out, "    replication factor: {replicas}")?;
            }
            for (name, difference) in &change.settings {
                writeln!(out, "    {name}: {difference}")?;
            }
            write_list(&change.roles, ToString::to_string, out)?;
            write_list(&change.acls, describe_acl, out)?;
        }
        for conflict in &self.conflicts {
            writeln!(out, "! {conflict}")?;
        }
        Ok(())
    }
}

fn write_list<T>(
    list: &ListDifference<T>,
    describe: impl Fn(&T) -> String,
    out: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    for (sign, elements) in [('+', &list.added), ('-', &list.removed)] {
        for element in elements {
            writeln!(out, "    {sign} {}", describe(element))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
