//! [`Permissions`]: the permissions of a client.

use std::sync::{
    Arc, Mutex, OnceLock, PoisonError,
    atomic::{AtomicU32, Ordering},
};

use access::{
    Acls, AllowedTopics, Gate, Operation, ResourceType, Subject, authorize, authorize_any,
    binding::CLUSTER_NAME,
    gate::{self, Denial, Mode},
    operations::{Create, Delete, Write},
};
use common::PrincipalName;
use runtime::{budget::Class, security::CREDENTIAL_CHECK_INTERVAL};
use settings::services_json::AuthorizationMode;

use super::{Authorizer, Login, reported::Missing};
use crate::ClientSession;

/// The permissions of a client. Clones share a cache.
#[derive(Debug, Clone)]
pub struct Permissions {
    authorizer: Arc<Authorizer>,
    subject: Arc<Subject>,
    login: Option<Arc<Login>>,
    cache: Arc<Mutex<PermissionCache>>,
    /// Set for a single request.
    recorded: Option<Arc<RequestDenials>>,
}

#[derive(Debug, Default)]
struct RequestDenials {
    /// One bit for each operation whose denial has been recorded.
    operations: AtomicU32,
    /// The first one that was enforced.
    first: OnceLock<Denial>,
}

/// Data shared by all requests on a connection.
#[derive(Debug, Default)]
struct PermissionCache {
    rules: Option<ClientRules>,
    topics: AllowedTopics,
}

/// The rules that apply to a client, as of one rules version.
#[derive(Debug)]
struct ClientRules {
    version: Option<u64>,
    acls: Acls,
    /// The client, with the roles that are stored for its user.
    subject: Subject,
    /// Computed on first use.
    class: Option<Class>,
}

impl Permissions {
    /// Whether the client is exempt from ACLs.
    pub fn is_unlimited(&self) -> bool {
        self.subject.name().is_none()
    }

    /// The user. `None` for a client with all permissions.
    pub fn user(&self) -> Option<&PrincipalName> {
        self.subject.name()
    }

    /// Whether the client's password or token is still valid. If not, long-running responses are
    /// ended.
    pub fn are_current(&self) -> bool {
        self.login.as_ref().is_none_or(|login| self.authorizer.is_valid(login))
    }

    /// Waits until the client's password or token is changed, deleted or expired.
    pub async fn login_end(&self) {
        if self.login.is_none() {
            std::future::pending::<()>().await;
        }
        while self.are_current() {
            tokio::time::sleep(CREDENTIAL_CHECK_INTERVAL).await;
        }
    }

    /// Calls `check` with a gate for the current request, and logs any denials. `check` must not
    /// call other methods of this type.
    pub fn with_gate<T>(&self, check: impl FnOnce(&mut Gate<'_>) -> T) -> T {
        self.with_gate_in(self.mode(), check)
    }

    fn with_gate_in<T>(&self, mode: Mode, check: impl FnOnce(&mut Gate<'_>) -> T) -> T {
        let authorizer = self.authorizer.as_ref();
        if self.is_unlimited() {
            // With authorization off, nothing is denied or cached, so no lock is needed.
            let acls = &authorizer.no_rules.acls;
            let mut cache = AllowedTopics::default();
            return check(&mut Gate::new(mode, &authorizer.policy, acls, &self.subject, &mut cache));
        }
        let version = (authorizer.rules_version)();
        // A panic cannot leave a partial entry in the cache.
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let PermissionCache { rules, topics } = &mut *cache;
        let ClientRules { acls, subject, .. } = self.refresh(rules, version);
        let mut gate = Gate::new(mode, &authorizer.policy, acls, subject, topics);
        let result = check(&mut gate);
        let (denials, _) = gate.into_denials();
        drop(cache);
        for denial in denials {
            let bit = 1 << denial.operation.code();
            let request = self.recorded.as_ref();
            if request.is_none_or(|it| it.operations.fetch_or(bit, Ordering::Relaxed) & bit == 0) {
                authorizer.record_denial(mode, &self.subject, &denial);
            }
            if mode == Mode::Report {
                self.report(denial);
            } else if let Some(request) = request {
                request.first.get_or_init(|| denial);
            }
        }
        result
    }

    /// Returns the same permissions for one request. They record only the first denial of each
    /// operation, however many resources the request names.
    #[must_use]
    pub fn for_request(&self) -> Self {
        Self { recorded: Some(Arc::default()), ..self.clone() }
    }

    /// Returns the first permission that the request has lacked; see [`Self::for_request`].
    pub fn first_denial(&self) -> Option<&Denial> {
        self.recorded.as_ref()?.first.get()
    }

    /// Returns the class that the client's current ACLs give it in budgets. Records no denial.
    pub fn budget_class(&self) -> Class {
        if self.is_unlimited() {
            return Class::Ordinary;
        }
        let version = (self.authorizer.rules_version)();
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let ClientRules { acls, subject, class, .. } = self.refresh(&mut cache.rules, version);
        let policy = &self.authorizer.policy;
        let may_use = |resource_type: &ResourceType| {
            Operation::VALUES.iter().any(|it| authorize_any(policy, acls, subject, *it, *resource_type))
        };
        *class.get_or_insert_with(|| {
            if authorize(policy, acls, subject, Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)
                .is_allowed
            {
                Class::Administrator
            } else if self.mode() == Mode::Report || ResourceType::VALUES.iter().any(may_use) {
                Class::Ordinary
            } else {
                Class::Guest
            }
        })
    }

    /// Replaces the cached rules unless they have this version.
    fn refresh<'a>(&self, rules: &'a mut Option<ClientRules>, version: Option<u64>) -> &'a mut ClientRules {
        rules.take_if(|known| version.is_none() || known.version != version);
        rules.get_or_insert_with(|| self.read_rules(version))
    }

    /// Returns the current rules, which are at least as new as `version`.
    fn read_rules(&self, version: Option<u64>) -> ClientRules {
        let rules = self.authorizer.rules();
        let user = self.subject.name().and_then(|name| rules.users.get(name));
        let subject = match user.filter(|user| !user.roles.is_empty()) {
            Some(user) => self.subject.with_roles(&user.roles),
            None => Subject::clone(&self.subject),
        };
        ClientRules { version, acls: rules.acls, subject, class: None }
    }

    fn mode(&self) -> Mode {
        match self.authorizer.mode {
            AuthorizationMode::Enforce => Mode::Enforce,
            AuthorizationMode::Off | AuthorizationMode::Report => Mode::Report,
        }
    }

    /// Logs that the client lacks a right that ACLs cannot grant. Returns whether the request is
    /// allowed anyway, which is the case in `report` mode.
    pub fn allow_without(&self, requirement: &'static str) -> bool {
        let mode = self.mode();
        self.authorizer.record_denial(mode, &self.subject, format_args!("{requirement} is missing"));
        if mode == Mode::Report {
            self.report(Missing::Other(requirement));
        }
        mode == Mode::Report
    }

    /// Remembers a request that is allowed only because permissions are not enforced.
    fn report(&self, missing: impl Into<Missing>) {
        let authorizer = &self.authorizer;
        authorizer.reported.record(&self.subject, missing.into(), authorizer.now_ms());
    }

    /// Whether the client may perform `operation` on the topic `name`.
    pub fn topic(&self, operation: Operation, name: &str) -> bool {
        self.allow(operation, ResourceType::Topic, name)
    }

    /// Whether the client may perform `operation` on the group `id`.
    pub fn group(&self, operation: Operation, id: &str) -> bool {
        self.allow(operation, ResourceType::Group, id)
    }

    /// Whether the client may perform `operation` on the cluster.
    pub fn cluster(&self, operation: Operation) -> bool {
        self.allow(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Whether the client may change users, ACLs and metadata nodes. This is enforced even in
    /// `report` mode, because such changes would persist after a switch to `enforce`.
    pub fn may_change_access(&self) -> bool {
        let may_alter =
            |gate: &mut Gate<'_>| gate.permits(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME);
        self.is_unlimited() || self.with_gate_in(Mode::Enforce, may_alter)
    }

    /// Whether the client may perform `operation` on a resource.
    pub fn allow(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        self.is_unlimited() || self.with_gate(|gate| gate.permits(operation, resource_type, name))
    }

    /// Whether the client may perform `operation` on all resources of a type.
    pub fn all(&self, operation: Operation, resource_type: ResourceType) -> bool {
        self.is_unlimited() || self.with_gate(|gate| gate.permits_all(operation, resource_type))
    }

    /// Whether the client may perform `operation` on at least one resource of a type.
    pub fn any(&self, operation: Operation, resource_type: ResourceType) -> bool {
        self.is_unlimited() || self.with_gate(|gate| gate.permits_any(operation, resource_type))
    }

    /// Whether the client may describe, create, read or write at least one resource. A negative
    /// result is not recorded as a denial.
    pub fn has_any(&self) -> bool {
        let ClientRules { acls, subject, .. } = self.read_rules(None);
        let types = [
            ResourceType::Topic,
            ResourceType::Group,
            ResourceType::Cluster,
            ResourceType::Key,
            ResourceType::Subject,
        ];
        let operations = [Operation::Describe, Operation::Create, Operation::Read, Operation::Write];
        types.into_iter().any(|resource_type| {
            let is_allowed = |it| authorize_any(&self.authorizer.policy, &acls, &subject, it, resource_type);
            operations.into_iter().any(is_allowed)
        })
    }

    /// Whether the client may create the topic `name`. The corresponding cluster permission also
    /// suffices.
    pub fn may_create_topic(&self, name: &str) -> bool {
        let topic = gate::Topic(name);
        self.is_unlimited() || self.with_gate(|gate| gate.check_or_cluster::<Create, _>(topic).is_ok())
    }

    /// Whether the client may delete the topic `name`. The corresponding cluster permission also
    /// suffices.
    pub fn may_delete_topic(&self, name: &str) -> bool {
        let topic = gate::Topic(name);
        self.is_unlimited() || self.with_gate(|gate| gate.check_or_cluster::<Delete, _>(topic).is_ok())
    }

    /// Whether the client may use idempotent writes, which requires Write on at least one topic or
    /// `IdempotentWrite` on the cluster.
    pub fn may_write_anywhere(&self) -> bool {
        let is_allowed = |gate: &mut Gate<'_>| {
            gate.sees(Operation::IdempotentWrite, ResourceType::Cluster, CLUSTER_NAME)
                || gate.check_any::<Write>(ResourceType::Topic)
        };
        self.is_unlimited() || self.with_gate(is_allowed)
    }

    /// Limits a set of operations on a resource to those that the client may perform. Bit N stands
    /// for the operation with code N, as in KIP-430. The result is empty if the client lacks
    /// Describe.
    pub fn operations(&self, resource_type: ResourceType, name: &str, requested: i32) -> i32 {
        if self.is_unlimited() {
            return requested;
        }
        let bit = |operation: &Operation| 1_i32 << operation.code();
        let candidates: Vec<Operation> =
            Operation::VALUES.iter().copied().filter(|operation| requested & bit(operation) != 0).collect();
        let allowed = self.with_gate(|gate| gate.allowed_operations(resource_type, name, &candidates));
        allowed.iter().fold(0, |set, operation| set | bit(operation))
    }

    /// Whether the group `id` is visible to the client in listings. The corresponding cluster
    /// permission also suffices.
    pub fn sees_group(&self, id: &str) -> bool {
        self.sees(ResourceType::Cluster, CLUSTER_NAME) || self.sees(ResourceType::Group, id)
    }

    /// Whether a key-value store entry, including its value, is visible to the client in listings.
    pub fn sees_key(&self, key: &str) -> bool {
        let sees = |gate: &mut Gate<'_>| gate.sees(Operation::Read, ResourceType::Key, key);
        self.is_unlimited() || self.with_gate(sees)
    }

    /// Removes the entries of a list whose keys the client may not see. Faster than calling
    /// [`sees_key`](Self::sees_key) for each entry.
    pub fn retain_visible_keys<T>(&self, entries: &mut Vec<T>, key: impl Fn(&T) -> &str) {
        if !self.is_unlimited() {
            self.with_gate(|gate| {
                entries.retain(|entry| gate.sees(Operation::Read, ResourceType::Key, key(entry)));
            });
        }
    }

    /// Whether a response may contain the settings of the topic `name`. Omitted settings are not
    /// denials, because the client did not request them.
    pub fn sees_configs(&self, name: &str) -> bool {
        let sees = |gate: &mut Gate<'_>| gate.sees(Operation::DescribeConfigs, ResourceType::Topic, name);
        self.is_unlimited() || self.with_gate(sees)
    }

    /// Whether a resource is visible to the client in listings. Omitted resources do not count as
    /// denials, because the client did not request them by name.
    pub fn sees(&self, resource_type: ResourceType, name: &str) -> bool {
        self.is_unlimited() || self.with_gate(|gate| gate.sees(Operation::Describe, resource_type, name))
    }
}

impl Authorizer {
    /// Returns the users with all permissions.
    pub fn super_users(&self) -> impl Iterator<Item = &PrincipalName> {
        self.policy.super_users.iter()
    }

    /// Returns a client's permissions. Nodes have all permissions, even when forwarding a user's
    /// request, because the forwarding node has already authorized it.
    pub fn permissions(self: &Arc<Self>, session: &ClientSession) -> Permissions {
        let is_unlimited = self.mode == AuthorizationMode::Off || session.node().is_some();
        let subject = if is_unlimited {
            Subject::system()
        } else {
            Subject::new(session.principal().clone(), session.address()).with_roles(session.roles())
        };
        self.permissions_of(subject, session.login())
    }

    /// Returns the unlimited permissions of this process.
    pub fn own_permissions(self: &Arc<Self>) -> Permissions {
        self.permissions_of(Subject::system(), None)
    }

    fn permissions_of(self: &Arc<Self>, subject: Subject, login: Option<&Login>) -> Permissions {
        Permissions {
            authorizer: Arc::clone(self),
            subject: Arc::new(subject),
            login: login.cloned().map(Arc::new),
            cache: Arc::default(),
            recorded: None,
        }
    }
}
