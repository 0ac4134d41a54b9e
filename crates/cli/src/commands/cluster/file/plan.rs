//! [`Plan`]: the changes that make a cluster match a document.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    io::{self, Write},
};

use access::{AclBinding, RoleName};
use common::{PrincipalName, TopicName};
use http_api::{ClusterImage, TopicInfo};
use serde::{Serialize, Serializer};
use settings::{Configs, TopicConfig, broker_config::LOG_CLEANUP_PAUSED, topic_config::READ_ONLY};

use super::{
    document::{ClusterDocument, TopicSection, UserSection, replication_factor},
    order, validation,
};
use crate::{
    commands::acl,
    output::{Render, count},
};

/// Default replication factor. Smaller clusters use the number of brokers.
const REPLICATION_FACTOR: usize = 3;

/// All differences between a cluster and a document.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Plan {
    /// The changes in the order in which they are applied. Deletions come last.
    pub(super) changes: Vec<Change>,
    /// Differences that cannot be reconciled.
    pub(super) conflicts: Vec<String>,
}

/// A change to one object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Change {
    pub(super) action: Action,
    pub(super) subject: Subject,
    /// New number of partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) partitions: Option<Difference<usize>>,
    /// Replicas per partition of a new topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) replication_factor: Option<usize>,
    /// New values of settings.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) settings: BTreeMap<String, Difference<String>>,
    /// Roles of a user.
    #[serde(skip_serializing_if = "ListDifference::is_empty")]
    pub(super) roles: ListDifference<RoleName>,
    /// ACLs of the cluster.
    #[serde(skip_serializing_if = "ListDifference::is_empty")]
    pub(super) acls: ListDifference<AclBinding>,
}

/// The kind of change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Action {
    Create,
    Alter,
    Delete,
}

/// A changed object. It is displayed as in `dmq metadata history`, except for ACLs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Subject {
    Cluster,
    Topic(TopicName),
    Group(String),
    User(PrincipalName),
    Acls,
}

/// An old and a new value. `None` stands for the default value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Difference<T> {
    pub(super) from: Option<T>,
    pub(super) to: Option<T>,
}

/// The elements added to and removed from a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct ListDifference<T> {
    pub(super) added: Vec<T>,
    pub(super) removed: Vec<T>,
}

impl Plan {
    /// Compares a cluster with a document. With `prune`, topics and settings that the document does
    /// not list are removed from the cluster.
    pub(super) fn new(document: &ClusterDocument, image: &ClusterImage, prune: bool) -> Self {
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
        let replicas = replication_factor(topic);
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

impl Change {
    fn new(action: Action, subject: Subject) -> Self {
        Self {
            action,
            subject,
            partitions: None,
            replication_factor: None,
            settings: BTreeMap::new(),
            roles: ListDifference::default(),
            acls: ListDifference::default(),
        }
    }
}

impl<T> Default for ListDifference<T> {
    fn default() -> Self {
        Self { added: Vec::new(), removed: Vec::new() }
    }
}

impl<T> ListDifference<T> {
    fn is_empty(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty()
    }
}

impl<T: Ord + Clone> ListDifference<T> {
    /// Compares two lists. If `prune` is set, elements that exist only in the cluster are removed.
    fn new(current: &BTreeSet<T>, desired: &BTreeSet<T>, prune: bool) -> Self {
        let removed = current.difference(desired).filter(|_| prune).cloned().collect();
        Self { added: desired.difference(current).cloned().collect(), removed }
    }
}

/// Returns the users that are in the document but not in the cluster. The file contains no
/// passwords, so these users cannot log in with one.
pub(super) fn new_users<'a>(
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

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Topic(name) => write!(f, "topic:{name}"),
            Self::Group(id) => write!(f, "group:{id}"),
            Self::User(name) => write!(f, "user:{}", name.user()),
            Self::Acls => f.write_str("acls"),
        }
    }
}

impl Serialize for Subject {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<T: fmt::Display> fmt::Display for Difference<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.from, &self.to) {
            (Some(from), Some(to)) => write!(f, "{from} -> {to}"),
            (Some(from), None) => write!(f, "{from} -> default"),
            (None, Some(to)) => write!(f, "{to}"),
            (None, None) => f.write_str("default"),
        }
    }
}

impl Render for Plan {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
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
            render_list(&change.roles, ToString::to_string, out)?;
            render_list(&change.acls, acl::describe, out)?;
        }
        for conflict in &self.conflicts {
            writeln!(out, "! {conflict}")?;
        }
        Ok(())
    }
}

fn render_list<T>(
    list: &ListDifference<T>,
    describe: impl Fn(&T) -> String,
    out: &mut dyn Write,
) -> io::Result<()> {
    for (sign, elements) in [('+', &list.added), ('-', &list.removed)] {
        for element in elements {
            writeln!(out, "    {sign} {}", describe(element))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
