//! The ACLs, quotas and users that exist at the source but not in this cluster.
//!
//! ACLs and quotas are copied when an operator starts the mirror, using the operator's permissions.
//! Later changes are not mirrored, because operators add ACLs at the source to stop producers
//! before a promotion. The Kafka protocol does not reveal passwords, so users cannot be copied.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use access::{
    AclBinding, AclFilter, AclPrincipal, Operation, PatternType, Permission, ResourceType,
    binding::WILDCARD,
    quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue},
};
use http_api::{acls::AlterAclsRequest, quotas::AlterQuotasRequest};
use kafka_client::{Cluster, ClusterError, ErrorCode};
use kafka_wire::{
    Request,
    messages::{
        DescribeAclsRequest, DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest,
        describe_acls::{AclDescription, DescribeAclsResource},
        describe_client_quotas::{EntityData, EntryData},
    },
};
use metadata_client::api;

use crate::{Mirror, MirrorError, definition::MirrorDefinition, principals::UserNames};

/// Kafka's wildcard code for resource types, patterns, operations and permissions.
const ANY: i8 = 1;

/// The maximum number of ACLs created per request.
const ACLS_PER_REQUEST: usize = 500;

/// The permissions that the source has and this cluster lacks.
#[derive(Debug, Default)]
pub struct MissingPermissions {
    /// The ACLs, with local resource names.
    pub acls: Vec<AclBinding>,
    /// The quotas of clients that have none in this cluster.
    pub quotas: Vec<AlterQuotasRequest>,
    /// The users with a password.
    pub users: BTreeSet<String>,
    /// ACLs and quotas that cannot be copied, and the reasons.
    pub problems: Vec<String>,
    /// The problems that can change the access of clients unnoticed. They prevent a promotion.
    pub obstacles: BTreeSet<String>,
    /// The users in ACLs that have no password in either cluster.
    pub(crate) other_users: BTreeSet<String>,
    /// The ALLOW ACLs of this cluster that the source lacks. It may have revoked them.
    pub(crate) only_here: BTreeSet<AclBinding>,
    names: UserNames,
}

impl MissingPermissions {
    /// Compares the two clusters. If the source refuses to describe its permissions, the refusal is
    /// recorded in `problems`.
    ///
    /// # Errors
    /// Returns an error if the controllers of this cluster do not respond or refuse.
    pub async fn find(mirror: &Mirror) -> Result<Self, MirrorError> {
        let Mirror { definition, source, controllers, .. } = mirror;
        let metadata = &controllers.metadata;
        let mut missing = Self::default();
        let users = missing.unless_refused("users", read_users(&source.cluster).await);
        let existing = metadata.call(&api::users()).await?;
        let mut known: BTreeSet<String> = existing.iter().map(|user| user.name.user().to_owned()).collect();
        missing.users = users.into_iter().filter(|user| known.insert(user.clone())).collect();
        if definition.without_acls {
            return Ok(missing);
        }
        let resources = read_acls(&source.cluster).await.unwrap_or_else(|error| {
            missing.add_obstacle(format!(
                "cannot read the source's ACLs: {error}; allow Describe on its cluster"
            ));
            Vec::new()
        });
        let entries = missing.unless_refused("quotas", read_quotas(&source.cluster).await);
        if !resources.is_empty() || !entries.is_empty() {
            missing.names = Box::pin(UserNames::read(mirror, known.clone())).await?;
        }
        let existing = metadata.call(&api::acls(&AclFilter::default())).await?.acls;
        let may_be_copy = |acl: &&AclBinding| {
            acl.permission == Permission::Allow && acl.resource_name.starts_with(&definition.prefix)
        };
        missing.only_here = existing.iter().filter(may_be_copy).cloned().collect();
        missing.add_acls(definition, &resources, &existing.into_iter().collect());
        missing.other_users.retain(|user| !known.contains(user));
        let existing = metadata.call(&api::quotas()).await?.quotas;
        missing.add_quotas(&entries, &existing.into_iter().map(|quota| quota.entity).collect());
        Ok(missing)
    }

    fn add_obstacle(&mut self, problem: String) {
        if self.obstacles.insert(problem.clone()) {
            self.problems.push(problem);
        }
    }

    /// Adds an ACL unless it exists. Returns `false` if it cannot take effect in this cluster.
    fn add_acl(&mut self, acl: AclBinding, existing: &BTreeSet<AclBinding>) -> bool {
        self.only_here.remove(&acl);
        if let AclPrincipal::User(user) = &acl.principal {
            if let Some(renamed) = self.names.renamed(user.user()) {
                // Only an operator can rename it, because several subjects can have the same name.
                let replacement =
                    renamed.name.map(|name| AclBinding { principal: AclPrincipal::User(name), ..acl });
                let is_replaced = replacement.is_some_and(|acl| existing.contains(&acl));
                if !is_replaced {
                    self.add_obstacle(format!("ACLs are not copied: {}", renamed.detail));
                }
                return is_replaced;
            }
            self.other_users.insert(user.user().to_owned());
        }
        if !existing.contains(&acl) {
            self.acls.push(acl);
        }
        true
    }

    /// Creates the ACLs and quotas in this cluster.
    ///
    /// # Errors
    /// Returns an error if the controllers do not respond or refuse. Some ACLs and quotas may have
    /// been created.
    pub async fn copy(&self, mirror: &Mirror) -> Result<(), MirrorError> {
        let metadata = &mirror.controllers.metadata;
        for acls in self.acls.chunks(ACLS_PER_REQUEST) {
            let request = AlterAclsRequest { add: acls.to_vec(), remove: Vec::new(), match_all: false };
            metadata.call(&api::alter_acls(&request)).await?;
        }
        for request in &self.quotas {
            metadata.call(&api::alter_quotas(request)).await?;
        }
        Ok(())
    }

    /// Returns the result or, if the read failed, records the reason and returns an empty list.
    fn unless_refused<T>(&mut self, what: &str, read: Result<Vec<T>, ClusterError>) -> Vec<T> {
        read.unwrap_or_else(|error| {
            self.problems.push(format!("cannot read the source's {what}: {error}"));
            Vec::new()
        })
    }

    fn add_acls(
        &mut self,
        definition: &MirrorDefinition,
        resources: &[DescribeAclsResource],
        existing: &BTreeSet<AclBinding>,
    ) {
        let mut unsafe_types = BTreeSet::new();
        for resource in resources {
            for description in &resource.acls {
                let Some(acl) = parse_acl(resource, description) else {
                    let principal = &description.principal;
                    let name = &resource.resource_name;
                    self.add_obstacle(format!("an ACL of `{principal}` for `{name}` is not supported"));
                    // An operation that does not exist here needs no DENY.
                    if description.permission_type == Permission::Deny.code()
                        && Operation::from_code(description.operation).is_some()
                    {
                        unsafe_types.extend(ResourceType::from_code(resource.resource_type));
                    }
                    continue;
                };
                if is_for_other_topic(definition, &acl) {
                    continue;
                }
                if let Some(source) = acl.source_topic().filter(|source| !definition.includes(source)) {
                    let copy = &acl.resource_name;
                    self.add_obstacle(format!(
                        "topic `{copy}` inherits the Deny ACLs of `{source}`; add `{source}` to the mirror"
                    ));
                    unsafe_types.insert(ResourceType::Topic);
                    continue;
                }
                for acl in narrow_denial(definition, acl) {
                    match translate_acl(definition, &acl) {
                        Some(acl) => {
                            let denied = (acl.permission == Permission::Deny).then_some(acl.resource_type);
                            if !self.add_acl(acl, existing) {
                                unsafe_types.extend(denied);
                            }
                        }
                        None => {
                            let reason = "it applies to more than the mirrored topics";
                            self.problems.push(format!("{} is not copied: {reason}", describe(&acl)));
                        }
                    }
                }
            }
        }
        for kind in unsafe_types {
            self.acls.retain(|acl| acl.permission == Permission::Deny || acl.resource_type != kind);
            let reason = "a Deny ACL that limits them cannot be copied";
            self.problems.push(format!("Allow ACLs for resource type {kind} are not copied: {reason}"));
        }
        // An interrupted copy must not grant more access than the source.
        self.acls.sort_by_key(|acl| acl.permission == Permission::Allow);
    }

    fn add_quota(&mut self, mut request: AlterQuotasRequest, existing: &BTreeSet<QuotaEntity>) {
        if let Some(QuotaTarget::Named(user)) = &request.entity.user
            && let Some(renamed) = self.names.renamed(user)
        {
            request.entity.user = renamed.name.map(|name| QuotaTarget::Named(name.user().to_owned()));
            if request.entity.user.is_none() || !existing.contains(&request.entity) {
                self.add_obstacle(format!("quotas are not copied: {}", renamed.detail));
            }
        } else if !existing.contains(&request.entity) {
            self.quotas.push(request);
        }
    }

    fn add_quotas(&mut self, entries: &[EntryData], existing: &BTreeSet<QuotaEntity>) {
        for entry in entries.iter().filter(|entry| !entry.values.is_empty()) {
            match parse_quotas(entry) {
                Some(request) => self.add_quota(request, existing),
                None => {
                    let names = entry.entity.iter().map(|part| part.entity_name.as_deref());
                    let names: Vec<&str> = names.map(|name| name.unwrap_or("<default>")).collect();
                    self.problems.push(format!("the quotas of `{}` are not supported", names.join(", ")));
                }
            }
        }
    }
}

async fn call<R: Request>(cluster: &Cluster, request: &R) -> Result<R::Response, ClusterError> {
    Ok(cluster.any().await?.call(request).await?)
}

/// Returns an error if the source refused. Disabled security is not an error; it just means that
/// the source has no permissions.
fn check_code(what: &str, code: ErrorCode, message: Option<String>) -> Result<(), ClusterError> {
    if code.is_none() || code == ErrorCode::SECURITY_DISABLED {
        return Ok(());
    }
    Err(ClusterError::Refused { action: format!("reading the {what}"), code, message })
}

async fn read_acls(source: &Cluster) -> Result<Vec<DescribeAclsResource>, ClusterError> {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let response = call(source, &request).await?;
    check_code("ACLs", response.error_code, response.error_message)?;
    Ok(response.resources)
}

async fn read_quotas(source: &Cluster) -> Result<Vec<EntryData>, ClusterError> {
    let request = DescribeClientQuotasRequest { components: Vec::new(), strict: false };
    let response = call(source, &request).await?;
    check_code("quotas", response.error_code, response.error_message)?;
    Ok(response.entries.unwrap_or_default())
}

/// Returns the users with a SCRAM password.
async fn read_users(source: &Cluster) -> Result<Vec<String>, ClusterError> {
    let response = call(source, &DescribeUserScramCredentialsRequest { users: None }).await?;
    check_code("users", response.error_code, response.error_message)?;
    Ok(response.results.into_iter().map(|result| result.user).collect())
}

/// Returns `None` if DistributedMQ does not support the ACL.
fn parse_acl(resource: &DescribeAclsResource, acl: &AclDescription) -> Option<AclBinding> {
    let acl = AclBinding {
        resource_type: ResourceType::from_code(resource.resource_type)?,
        resource_name: resource.resource_name.clone(),
        pattern_type: PatternType::from_code(resource.pattern_type)?,
        principal: acl.principal.parse().ok()?,
        host: acl.host.clone(),
        operation: Operation::from_code(acl.operation)?,
        permission: Permission::from_code(acl.permission_type)?,
    };
    acl.validate().is_ok().then_some(acl)
}

/// Whether the ACL applies to exactly one topic, and the mirror does not copy it.
fn is_for_other_topic(definition: &MirrorDefinition, acl: &AclBinding) -> bool {
    let is_single = acl.pattern_type == PatternType::Literal && acl.resource_name != WILDCARD;
    acl.resource_type == ResourceType::Topic && is_single && !definition.includes(&acl.resource_name)
}

/// Limits a DENY for several topics to those that the mirror can copy. Only the text before the
/// first `*` of a pattern counts, so the result can deny more, but never less. Returns other ACLs
/// unchanged.
fn narrow_denial(definition: &MirrorDefinition, acl: AclBinding) -> BTreeSet<AclBinding> {
    let denied = match (acl.permission, acl.resource_type, acl.pattern_type) {
        (Permission::Deny, ResourceType::Topic, PatternType::Prefixed) => acl.resource_name.as_str(),
        (Permission::Deny, ResourceType::Topic, PatternType::Literal) if acl.resource_name == WILDCARD => "",
        _ => return BTreeSet::from([acl]),
    };
    let narrowed = definition.topics.iter().filter_map(|pattern| {
        let (pattern_type, name) = match pattern.split_once('*') {
            Some((start, _)) if denied.starts_with(start) => return Some(acl.clone()),
            Some((start, _)) => (PatternType::Prefixed, start),
            None => (PatternType::Literal, pattern.as_str()),
        };
        name.starts_with(denied).then(|| AclBinding {
            pattern_type,
            resource_name: name.to_owned(),
            ..acl.clone()
        })
    });
    narrowed.collect()
}

/// Translates an ACL to local resource names. Returns `None` if the ACL would allow more than
/// the mirrored topics, or if it is only for brokers.
fn translate_acl(definition: &MirrorDefinition, acl: &AclBinding) -> Option<AclBinding> {
    let mut acl = acl.clone();
    let prefix = definition.prefix.as_str();
    let copies_all = definition.topics.iter().any(|pattern| pattern == WILDCARD);
    let is_wildcard = acl.pattern_type == PatternType::Literal && acl.resource_name == WILDCARD;
    let allows = acl.permission == Permission::Allow;
    if let Some(source) = acl.source_topic() {
        acl.principal = format!("{}{prefix}{source}", access::binding::DENIED_ON).parse().ok()?;
    }
    match acl.resource_type {
        ResourceType::Topic
            if (is_wildcard || acl.pattern_type == PatternType::Prefixed) && !copies_all && allows =>
        {
            return None;
        }
        ResourceType::Topic if is_wildcard && !prefix.is_empty() => {
            (acl.pattern_type, acl.resource_name) = (PatternType::Prefixed, prefix.to_owned());
        }
        ResourceType::Topic if !is_wildcard => acl.resource_name.insert_str(0, prefix),
        ResourceType::Cluster
            if !copies_all || !prefix.is_empty() || (allows && acl.operation == Operation::ClusterAction) =>
        {
            return None;
        }
        _ => {}
    }
    acl.validate().is_ok().then_some(acl)
}

fn describe(acl: &AclBinding) -> String {
    let AclBinding { permission, principal, operation, resource_type, resource_name, .. } = acl;
    format!("ACL `{permission} {principal} {operation}` for {resource_type} `{resource_name}`")
}

/// Returns `None` if DistributedMQ does not support the quotas.
fn parse_quotas(entry: &EntryData) -> Option<AlterQuotasRequest> {
    let mut entity = QuotaEntity::default();
    for EntityData { entity_type, entity_name } in &entry.entity {
        let name = entity_name.clone().map_or(QuotaTarget::Default, QuotaTarget::Named);
        match entity_type.as_str() {
            "user" => entity.user = Some(name),
            "client-id" => entity.client_id = Some(name),
            "ip" => entity.ip = Some(shortest_address(name)),
            _ => return None,
        }
    }
    entity.validate().ok()?;
    let limits = entry.values.iter().map(|limit| {
        let value = QuotaValue::new(limit.value.get()).ok()?;
        Some((QuotaKey::from_name(&limit.key)?, Some(value)))
    });
    let limits = limits.collect::<Option<BTreeMap<QuotaKey, Option<QuotaValue>>>>()?;
    entity.check_keys(limits.keys().copied()).ok()?;
    Some(AlterQuotasRequest { entity, limits })
}

/// Returns the canonical form of an address, which quotas in this cluster require.
fn shortest_address(target: QuotaTarget) -> QuotaTarget {
    match target {
        QuotaTarget::Named(text) => {
            let address = text.parse().map(|address: IpAddr| address.to_canonical().to_string());
            QuotaTarget::Named(address.unwrap_or(text))
        }
        QuotaTarget::Default => QuotaTarget::Default,
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::describe_client_quotas::ValueData;

    use super::*;

    fn resource(kind: ResourceType, name: &str, pattern: PatternType) -> DescribeAclsResource {
        let acl = AclDescription {
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read.code(),
            permission_type: Permission::Allow.code(),
        };
        DescribeAclsResource {
            resource_type: kind.code(),
            resource_name: name.to_owned(),
            pattern_type: pattern.code(),
            acls: vec![acl],
        }
    }

    /// Returns the copied ACLs as type and name, and the number of problems.
    fn copy(topics: &str, prefix: &str, resources: &[DescribeAclsResource]) -> (Vec<String>, usize) {
        let definition = MirrorDefinition {
            topics: vec![topics.to_owned()],
            prefix: prefix.to_owned(),
            ..MirrorDefinition::default()
        };
        let mut missing = MissingPermissions::default();
        missing.add_acls(&definition, resources, &BTreeSet::new());
        let acls = missing.acls.iter().map(|acl| format!("{} {}", acl.pattern_type, acl.resource_name));
        (acls.collect(), missing.problems.len())
    }

    #[test]
    fn acls_apply_to_the_mirrored_topics() {
        let resources = [
            resource(ResourceType::Topic, "orders", PatternType::Literal),
            resource(ResourceType::Topic, "other", PatternType::Literal),
            resource(ResourceType::Topic, "*", PatternType::Literal),
            resource(ResourceType::Topic, "ord", PatternType::Prefixed),
            resource(ResourceType::Group, "billing", PatternType::Literal),
            resource(ResourceType::Cluster, "kafka-cluster", PatternType::Literal),
        ];
        let (all, problems) = copy("*", "", &resources);
        let group = "Literal billing";
        let cluster = "Literal kafka-cluster";
        assert_eq!(all, ["Literal orders", "Literal other", "Literal *", "Prefixed ord", group, cluster]);
        assert_eq!(problems, 0);
        let (renamed, problems) = copy("*", "eu.", &resources);
        assert_eq!(
            renamed,
            ["Literal eu.orders", "Literal eu.other", "Prefixed eu.", "Prefixed eu.ord", group]
        );
        assert_eq!(problems, 1, "this cluster can have other topics");
        let (some, problems) = copy("orders", "", &resources);
        assert_eq!((some.len(), problems), (2, 3), "{some:?}");
    }

    #[test]
    fn an_inherited_denial_needs_its_source_topic() {
        let mut inherited = deny("dlq.g", PatternType::Literal);
        inherited.acls[0].principal = "DeniedOn:payroll".to_owned();
        let definition = MirrorDefinition { prefix: "eu.".to_owned(), ..MirrorDefinition::default() };
        let acl = translate_acl(&definition, &parse_acl(&inherited, &inherited.acls[0]).unwrap()).unwrap();
        assert_eq!(acl.source_topic(), Some("eu.payroll"));
        let resources = [inherited, resource(ResourceType::Topic, "dlq.g", PatternType::Literal)];
        assert_eq!(copy("*", "", &resources).0.len(), 2);
        assert_eq!(copy("dlq.g", "", &resources).0.len(), 0);
    }

    fn deny(name: &str, pattern: PatternType) -> DescribeAclsResource {
        let mut denied = resource(ResourceType::Topic, name, pattern);
        denied.acls[0].permission_type = Permission::Deny.code();
        denied
    }

    #[test]
    fn denials_for_several_topics_still_apply_to_the_mirrored_ones() {
        let all = deny("*", PatternType::Literal);
        let some = deny("ord", PatternType::Prefixed);
        for (denied, topics, prefix, expected) in [
            (&all, "orders", "", "Literal orders"),
            (&all, "orders*", "eu.", "Prefixed eu.orders"),
            (&all, "*s", "", "Literal *"),
            (&all, "*s", "eu.", "Prefixed eu."),
            (&some, "orders", "eu.", "Literal eu.orders"),
            (&some, "order*", "", "Prefixed order"),
            (&some, "o*", "", "Prefixed ord"),
        ] {
            let allowed = resource(ResourceType::Topic, "orders", PatternType::Literal);
            let (copied, problems) = copy(topics, prefix, &[allowed, denied.clone()]);
            assert_eq!(copied, [expected.to_owned(), format!("Literal {prefix}orders")], "{topics}");
            assert_eq!(problems, 0);
        }
        assert_eq!(copy("other*", "", &[some]), (Vec::new(), 0));
    }

    #[test]
    fn nothing_is_allowed_that_an_unsupported_denial_could_limit() {
        let mut denied = deny("*", PatternType::Literal);
        denied.acls[0].principal = String::new();
        let topic = resource(ResourceType::Topic, "orders", PatternType::Literal);
        let group = resource(ResourceType::Group, "billing", PatternType::Literal);
        assert_eq!(copy("*", "", &[topic, group, denied]), (vec!["Literal billing".to_owned()], 2));
    }

    #[test]
    fn a_denial_for_a_subject_blocks_until_it_exists_for_the_name_here() {
        let denial = |principal: &str| {
            let mut denied = deny("orders", PatternType::Literal);
            denied.acls[0].principal = principal.to_owned();
            denied
        };
        let resources =
            [resource(ResourceType::Topic, "orders", PatternType::Literal), denial("User:CN=a,O=b")];
        let definition = MirrorDefinition { topics: vec!["*".to_owned()], ..MirrorDefinition::default() };
        for (principal, expected) in [("User:CN=a,O=b", (0, 1)), ("User:a", (1, 0))] {
            let names = UserNames::new(auth::authorizer::COMMON_NAME, "DEFAULT", [].into()).unwrap();
            let mut missing = MissingPermissions { names, ..MissingPermissions::default() };
            let existing = denial(principal);
            missing.add_acls(
                &definition,
                &resources,
                &[parse_acl(&existing, &existing.acls[0]).unwrap()].into(),
            );
            assert_eq!((missing.acls.len(), missing.obstacles.len()), expected, "{principal}");
        }
    }

    #[test]
    fn existing_and_unknown_acls_are_not_copied() {
        let known = resource(ResourceType::Topic, "orders", PatternType::Literal);
        let existing = known.acls.first().and_then(|acl| parse_acl(&known, acl)).unwrap();
        let unknown = DescribeAclsResource { resource_type: 99, ..known.clone() };
        let definition = MirrorDefinition { topics: vec!["*".to_owned()], ..MirrorDefinition::default() };
        let mut missing = MissingPermissions::default();
        missing.add_acls(&definition, &[known, unknown], &[existing].into());
        assert!(missing.acls.is_empty());
        assert_eq!(missing.problems, ["an ACL of `User:alice` for `orders` is not supported"]);
    }

    #[test]
    fn quotas_do_not_replace_existing_ones() {
        let entry = |kind: &str, name: Option<&str>, key: &str| EntryData {
            entity: vec![EntityData { entity_type: kind.to_owned(), entity_name: name.map(str::to_owned) }],
            values: vec![ValueData { key: key.to_owned(), value: 1_000.0.into() }],
        };
        let entries = [
            entry("user", Some("alice"), "producer_byte_rate"),
            entry("client-id", None, "consumer_byte_rate"),
            entry("ip", Some("0:0:0:0:0:0:0:1"), "connection_creation_rate"),
            entry("team", Some("a"), "producer_byte_rate"),
            entry("user", Some("bob"), "made_up_rate"),
        ];
        let alice =
            QuotaEntity { user: Some(QuotaTarget::Named("alice".to_owned())), ..QuotaEntity::default() };
        let mut missing = MissingPermissions::default();
        missing.add_quotas(&entries, &[alice].into());
        let entities: Vec<_> = missing.quotas.iter().map(|quota| quota.entity.clone()).collect();
        let client = QuotaEntity { client_id: Some(QuotaTarget::Default), ..QuotaEntity::default() };
        let address =
            QuotaEntity { ip: Some(QuotaTarget::Named("::1".to_owned())), ..QuotaEntity::default() };
        assert_eq!(entities, [client, address]);
        assert_eq!(missing.problems.len(), 2);
    }
}
