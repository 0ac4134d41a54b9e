//! The gate between a request and the data. Only the gate can create the values that are required
//! to access a resource, so code that skips the check does not compile.

use std::{collections::BTreeMap, fmt, marker::PhantomData};

use common::{TopicName, topic_name::TOPIC_NAME_LENGTH_MAX};

use crate::{
    acls::Acls,
    authorize::{Policy, authorize, authorize_all, authorize_any, authorize_version},
    binding::{CLUSTER_NAME, ResourceType},
    operation::Operation,
    role::RoleName,
    subject::Subject,
};

/// The operations as types, for [`Allowed`].
pub mod operations {
    use crate::Operation;

    /// An operation as a type.
    pub trait TypedOperation {
        const OPERATION: Operation;
    }

    macro_rules! typed_operations {
        ($($name:ident)+) => {$(
            #[doc = concat!("See [`Operation::", stringify!($name), "`].")]
            #[derive(Debug)]
            pub enum $name {}

            impl TypedOperation for $name {
                const OPERATION: Operation = Operation::$name;
            }
        )+};
    }

    typed_operations! {
        Read Write Create Delete Alter Describe ClusterAction DescribeConfigs AlterConfigs IdempotentWrite
    }
}

use operations::TypedOperation;

/// A resource that a request can refer to.
pub trait Resource {
    const TYPE: ResourceType;

    fn name(&self) -> &str;
}

/// A topic name from a request, which may not be valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Topic<N>(pub N);

/// A group id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group<N>(pub N);

/// A transactional id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionalId<N>(pub N);

/// The cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cluster;

impl Resource for TopicName {
    const TYPE: ResourceType = ResourceType::Topic;

    fn name(&self) -> &str {
        self.as_str()
    }
}

impl<N: AsRef<str>> Resource for Topic<N> {
    const TYPE: ResourceType = ResourceType::Topic;

    fn name(&self) -> &str {
        self.0.as_ref()
    }
}

impl<N: AsRef<str>> Resource for Group<N> {
    const TYPE: ResourceType = ResourceType::Group;

    fn name(&self) -> &str {
        self.0.as_ref()
    }
}

impl<N: AsRef<str>> Resource for TransactionalId<N> {
    const TYPE: ResourceType = ResourceType::TransactionalId;

    fn name(&self) -> &str {
        self.0.as_ref()
    }
}

impl Resource for Cluster {
    const TYPE: ResourceType = ResourceType::Cluster;

    fn name(&self) -> &str {
        CLUSTER_NAME
    }
}

/// Proves that the sender of a request may perform the operation `O` on a resource. Only [`Gate`]
/// creates this value, and it owns the name that was checked. Functions that access data take it
/// instead of a name:
///
/// ```
/// use access::{Allowed, operations::Write};
/// use common::TopicName;
///
/// fn append(topic: &Allowed<Write, TopicName>) -> usize {
///     topic.resource().as_str().len()
/// }
/// ```
///
/// The permission for another operation is not enough:
///
/// ```compile_fail,E0308
/// use access::{Allowed, operations::{Read, Write}};
/// use common::TopicName;
///
/// fn append(topic: &Allowed<Write, TopicName>) -> usize {
///     topic.resource().as_str().len()
/// }
///
/// fn handle(topic: &Allowed<Read, TopicName>) -> usize {
///     append(topic)
/// }
/// ```
///
/// Other crates cannot create the value:
///
/// ```compile_fail,E0451
/// use access::{Allowed, operations::Write};
/// use common::TopicName;
///
/// fn forge(resource: TopicName) -> Allowed<Write, TopicName> {
///     Allowed { resource, operation: std::marker::PhantomData }
/// }
/// ```
pub struct Allowed<O, R> {
    resource: R,
    operation: PhantomData<fn() -> O>,
}

impl<O: TypedOperation, R> Allowed<O, R> {
    fn new(resource: R) -> Self {
        Self { resource, operation: PhantomData }
    }

    pub fn resource(&self) -> &R {
        &self.resource
    }

    pub fn into_resource(self) -> R {
        self.resource
    }
}

impl<O: TypedOperation, R: fmt::Debug> fmt::Debug for Allowed<O, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Allowed({} {:?})", O::OPERATION, self.resource)
    }
}

/// The sender of a request lacks a permission.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    pub operation: Operation,
    pub resource_type: ResourceType,
    /// The name in the request. The resource may not exist. `None` if permission on any resource of
    /// that type would suffice.
    pub name: Option<String>,
}

impl fmt::Display for Denial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { operation, resource_type, name } = self;
        match name {
            Some(name) => write!(f, "missing {operation} permission on {resource_type} `{name}`"),
            None => write!(f, "missing {operation} permission on any {resource_type}"),
        }
    }
}

impl std::error::Error for Denial {}

impl Denial {
    /// Parses the text of a denial, as the audit log contains it.
    pub fn parse(text: &str) -> Option<Self> {
        let (operation, resource) = text.strip_prefix("missing ")?.split_once(" permission on ")?;
        let (resource_type, name) = match resource.split_once(" `") {
            Some((resource_type, name)) => (resource_type, Some(name.strip_suffix('`')?.to_owned())),
            None => (resource.strip_prefix("any ")?, None),
        };
        Some(Self {
            operation: *Operation::VALUES.iter().find(|it| it.to_string() == operation)?,
            resource_type: *ResourceType::VALUES.iter().find(|it| it.to_string() == resource_type)?,
            name,
        })
    }
}

/// The effect of a denial.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// The request is refused.
    #[default]
    Enforce,
    /// The request is allowed, and the denial is only reported.
    Report,
}

/// The maximum number of denials that a gate keeps for the audit log. Further denials are only
/// counted.
const DENIALS_MAX: usize = 1_000;

/// Checks the permissions of one request.
#[derive(Debug)]
pub struct Gate<'a> {
    mode: Mode,
    policy: &'a Policy,
    acls: &'a Acls,
    subject: &'a Subject,
    cache: &'a mut AllowedTopics,
    denials: Vec<Denial>,
    denial_count: usize,
}

impl<'a> Gate<'a> {
    /// Creates the gate for a request. `cache` belongs to the connection, but an empty cache is
    /// always valid too.
    pub fn new(
        mode: Mode,
        policy: &'a Policy,
        acls: &'a Acls,
        subject: &'a Subject,
        cache: &'a mut AllowedTopics,
    ) -> Self {
        cache.update(acls.digest(), subject.roles());
        Self { mode, policy, acls, subject, cache, denials: Vec::new(), denial_count: 0 }
    }

    /// Checks one resource. Returns it in the error if the operation is denied.
    ///
    /// # Errors
    /// Returns the resource if the sender lacks the permission.
    pub fn check<O: TypedOperation, R: Resource>(&mut self, resource: R) -> Result<Allowed<O, R>, R> {
        let is_allowed = self.is_allowed(O::OPERATION, R::TYPE, resource.name());
        self.decide(is_allowed, resource)
    }

    /// Checks one resource. The same permission on the cluster also grants access. CreateTopics and
    /// DeleteTopics use this.
    ///
    /// # Errors
    /// Returns the resource if the sender lacks both permissions.
    pub fn check_or_cluster<O: TypedOperation, R: Resource>(
        &mut self,
        resource: R,
    ) -> Result<Allowed<O, R>, R> {
        let is_allowed = self.is_allowed(O::OPERATION, ResourceType::Cluster, CLUSTER_NAME)
            || self.is_allowed(O::OPERATION, R::TYPE, resource.name());
        self.decide(is_allowed, resource)
    }

    /// Splits resources into those that the sender may use and the others.
    pub fn each<O: TypedOperation, R: Resource>(
        &mut self,
        resources: impl IntoIterator<Item = R>,
    ) -> (Vec<Allowed<O, R>>, Vec<R>) {
        let mut allowed = Vec::new();
        let mut denied = Vec::new();
        for resource in resources {
            match self.check(resource) {
                Ok(resource) => allowed.push(resource),
                Err(resource) => denied.push(resource),
            }
        }
        (allowed, denied)
    }

    /// Filters a listing to the resources that the sender may use. The others are not reported as
    /// denials, because the request did not name them.
    pub fn visible<O: TypedOperation, R: Resource>(
        &mut self,
        resources: impl IntoIterator<Item = R>,
    ) -> Vec<Allowed<O, R>> {
        let all = self.mode == Mode::Report;
        let visible = |it: &R| all || self.is_allowed(O::OPERATION, R::TYPE, it.name());
        resources.into_iter().filter(visible).map(Allowed::new).collect()
    }

    /// Checks an operation that is known only at run time, such as that of a route.
    pub fn permits(&mut self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.is_allowed(operation, resource_type, name) || self.deny(operation, resource_type, Some(name))
    }

    /// Whether a listing may include a resource. A missing permission is not a denial, because the
    /// request did not name the resource.
    pub fn sees(&mut self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.mode == Mode::Report || self.is_allowed(operation, resource_type, name)
    }

    /// Whether the ACLs let the sender read a version of a subject of the schema registry, which
    /// the subjects `referrers` reference. Ignores the mode, and records no denial.
    pub fn reads_version(&self, name: &str, referrers: impl Iterator<Item = String>) -> bool {
        authorize_version(self.policy, self.acls, self.subject, name, referrers)
    }

    /// Whether the sender may perform the operation on at least one resource of the type.
    pub fn check_any<O: TypedOperation>(&mut self, resource_type: ResourceType) -> bool {
        self.permits_any(O::OPERATION, resource_type)
    }

    /// Like [`check_any`](Self::check_any), for an operation that is known only at run time.
    pub fn permits_any(&mut self, operation: Operation, resource_type: ResourceType) -> bool {
        let is_allowed = authorize_any(self.policy, self.acls, self.subject, operation, resource_type);
        is_allowed || self.deny(operation, resource_type, None)
    }

    /// Whether the sender may perform the operation on all resources of the type.
    pub fn permits_all(&mut self, operation: Operation, resource_type: ResourceType) -> bool {
        let is_allowed = authorize_all(self.policy, self.acls, self.subject, operation, resource_type);
        is_allowed || self.deny(operation, resource_type, Some("*"))
    }

    /// The operations that the sender may perform on a resource, for KIP-430. Empty if the sender
    /// lacks Describe permission.
    pub fn allowed_operations<'o>(
        &self,
        resource_type: ResourceType,
        name: &str,
        operations: &'o [Operation],
    ) -> Vec<Operation> {
        let is_allowed = |operation: &&'o Operation| {
            authorize(self.policy, self.acls, self.subject, **operation, resource_type, name).is_allowed
        };
        if self.mode == Mode::Enforce && !is_allowed(&&Operation::Describe) {
            return Vec::new();
        }
        let all = self.mode == Mode::Report;
        operations.iter().filter(|operation| all || is_allowed(operation)).copied().collect()
    }

    /// The request's denials for the audit log, and their total count, which can exceed the number
    /// of listed denials. In [`Mode::Report`], these operations were allowed.
    pub fn into_denials(self) -> (Vec<Denial>, usize) {
        (self.denials, self.denial_count)
    }

    fn decide<O: TypedOperation, R: Resource>(
        &mut self,
        is_allowed: bool,
        resource: R,
    ) -> Result<Allowed<O, R>, R> {
        if is_allowed || self.deny(O::OPERATION, R::TYPE, Some(resource.name())) {
            return Ok(Allowed::new(resource));
        }
        Err(resource)
    }

    /// Whether the ACLs allow the operation. Ignores the mode, and records no denial.
    pub fn is_allowed(&mut self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        // Nodes have all permissions, so no lookup is needed.
        let is_cached = resource_type == ResourceType::Topic && self.subject.name().is_some();
        if is_cached && self.cache.contains(operation, name) {
            return true;
        }
        let decision = authorize(self.policy, self.acls, self.subject, operation, resource_type, name);
        // A wildcard also allows invalid names, which could fill the cache with megabytes.
        if is_cached && decision.is_allowed && name.len() <= TOPIC_NAME_LENGTH_MAX {
            self.cache.insert(operation, name);
        }
        decision.is_allowed
    }

    /// Records a denial. Returns whether the mode allows the operation anyway.
    fn deny(&mut self, operation: Operation, resource_type: ResourceType, name: Option<&str>) -> bool {
        self.denial_count += 1;
        if self.denials.len() < DENIALS_MAX {
            self.denials.push(Denial { operation, resource_type, name: name.map(str::to_owned) });
        }
        self.mode == Mode::Report
    }
}

/// The maximum number of topics in a connection's cache.
const TOPICS_MAX: usize = 1_000;

/// The number of cache misses after which a full cache is cleared, because the connection may no
/// longer use the cached topics. It is much higher than [`TOPICS_MAX`], so that the cache rarely
/// has to be refilled.
const OMITTED_MAX: usize = 20 * TOPICS_MAX;

/// The topics that a connection may use, so that most requests need no ACL lookup. The principal,
/// the host and the policy of a connection never change.
#[derive(Debug, Default)]
pub struct AllowedTopics {
    /// The digest of the ACLs from which the entries were computed.
    acls: u64,
    /// The roles for which the entries were computed.
    roles: Vec<RoleName>,
    /// One bit per allowed operation, by topic.
    operations: BTreeMap<Box<str>, u32>,
    /// The number of allowed topics that have been omitted since the cache became full.
    omitted: usize,
}

impl AllowedTopics {
    fn update(&mut self, acls: u64, roles: &[RoleName]) {
        if self.acls != acls || self.roles != roles {
            self.acls = acls;
            self.roles = roles.to_vec();
            self.clear();
        }
    }

    fn contains(&self, operation: Operation, name: &str) -> bool {
        self.operations.get(name).is_some_and(|allowed| allowed & bit(operation) != 0)
    }

    fn insert(&mut self, operation: Operation, name: &str) {
        if let Some(allowed) = self.operations.get_mut(name) {
            *allowed |= bit(operation);
            return;
        }
        if self.operations.len() >= TOPICS_MAX {
            if self.omitted < OMITTED_MAX {
                self.omitted += 1;
                return;
            }
            self.clear();
        }
        self.operations.insert(name.into(), bit(operation));
    }

    fn clear(&mut self) {
        self.operations.clear();
        self.omitted = 0;
    }
}

fn bit(operation: Operation) -> u32 {
    1 << operation.code()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uses the topics from `0` to `count` in order, and returns how many of them were cached.
    fn use_topics(cache: &mut AllowedTopics, count: usize) -> usize {
        let mut cached = 0;
        for number in 0..count {
            let name = format!("topic-{number}");
            if cache.contains(Operation::Read, &name) {
                cached += 1;
            } else {
                cache.insert(Operation::Read, &name);
            }
        }
        cached
    }

    #[test]
    fn a_full_cache_keeps_its_topics() {
        let mut cache = AllowedTopics::default();
        use_topics(&mut cache, TOPICS_MAX + 1);
        for _ in 0..10 {
            assert_eq!(use_topics(&mut cache, TOPICS_MAX + 1), TOPICS_MAX);
        }
        assert_eq!(cache.operations.len(), TOPICS_MAX);
    }

    #[test]
    fn unused_topics_leave_a_full_cache() {
        let mut cache = AllowedTopics::default();
        use_topics(&mut cache, TOPICS_MAX);
        let is_cached = |cache: &AllowedTopics| cache.contains(Operation::Write, "new");
        for _ in 0..OMITTED_MAX {
            cache.insert(Operation::Write, "new");
            assert!(!is_cached(&cache));
        }
        cache.insert(Operation::Write, "new");
        assert!(is_cached(&cache));
        assert_eq!(cache.operations.len(), 1);
    }
}
