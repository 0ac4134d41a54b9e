//! [`Change`]: the difference between one object in the cluster and in a document.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use access::{AclBinding, RoleName};
use common::{PrincipalName, TopicName};
use serde::{Serialize, Serializer};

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

impl Change {
    pub(super) fn new(action: Action, subject: Subject) -> Self {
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
    pub(super) fn is_empty(&self) -> bool {
        self.added.is_empty() && self.removed.is_empty()
    }
}

impl<T: Ord + Clone> ListDifference<T> {
    /// Compares two lists. If `prune` is set, elements that exist only in the cluster are removed.
    pub(super) fn new(current: &BTreeSet<T>, desired: &BTreeSet<T>, prune: bool) -> Self {
        let removed = current.difference(desired).filter(|_| prune).cloned().collect();
        Self { added: desired.difference(current).cloned().collect(), removed }
    }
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
