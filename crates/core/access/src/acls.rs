//! All ACLs of a cluster, indexed for fast authorization checks.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use common::{CollectTree, CowMap, TopicName};

use crate::{
    binding::{AclBinding, AclPrincipal, PatternType, Permission, ResourcePattern, ResourceType, WILDCARD},
    digest::digest,
    filter::AclFilter,
    host::HostRule,
    operation::Operation,
    subject::Identity,
};

/// One principal's rules, keyed by pattern.
type PrincipalRules = CowMap<ResourcePattern, Arc<Vec<Rule>>>;

/// The ACLs of a cluster. Clones share their data until one of them changes.
///
/// A lookup takes logarithmic time in the number of principals and in the number of patterns of one
/// principal. Only ACLs with the same principal and pattern are compared one by one.
#[derive(Debug, Clone, Default)]
pub struct Acls {
    by_principal: CowMap<AclPrincipal, PrincipalRules>,
    /// The number of ACLs per pattern, for `allow.everyone.if.no.acl.found`.
    patterns: CowMap<ResourcePattern, usize>,
    /// The ACLs for [`AclPrincipal::DeniedOn`], by the topic that they protect.
    inherited: CowMap<String, CowMap<AclBinding, ()>>,
    len: usize,
    /// The sum of the bindings' digests.
    digest: u64,
}

/// An ACL without its principal and pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rule {
    permission: Permission,
    operation: Operation,
    host: Arc<str>,
    parsed_host: HostRule,
}

/// A stored ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AclRef<'a> {
    principal: &'a AclPrincipal,
    pattern: &'a ResourcePattern,
    rule: &'a Rule,
}

impl<'a> AclRef<'a> {
    /// Whether the ACL allows or denies.
    pub fn permission(self) -> Permission {
        self.rule.permission
    }

    /// Returns a copy of the ACL.
    pub fn to_binding(self) -> AclBinding {
        AclBinding {
            resource_type: self.resource_type(),
            resource_name: self.resource_name().to_owned(),
            pattern_type: self.pattern_type(),
            principal: self.principal.clone(),
            host: self.host().to_owned(),
            operation: self.operation(),
            permission: self.permission(),
        }
    }

    pub(crate) fn principal(self) -> &'a str {
        self.principal.as_str()
    }

    pub(crate) fn resource_type(self) -> ResourceType {
        self.pattern.resource_type
    }

    pub(crate) fn resource_name(self) -> &'a str {
        &self.pattern.name
    }

    pub(crate) fn pattern_type(self) -> PatternType {
        self.pattern.pattern_type
    }

    pub(crate) fn host(self) -> &'a str {
        &self.rule.host
    }

    pub(crate) fn operation(self) -> Operation {
        self.rule.operation
    }

    /// Whether the ACL applies to the operation and the host of a request. The resource is not
    /// compared.
    pub(crate) fn applies(self, operation: Operation, host: IpAddr) -> bool {
        let operations = match self.rule.permission {
            Permission::Allow => self.rule.operation.allows(operation),
            Permission::Deny => self.rule.operation.denies(operation),
        };
        operations && self.rule.parsed_host.matches(host)
    }
}

impl Acls {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// A digest of all ACLs. It is the same on every build and machine, and changes whenever the
    /// ACLs do.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Adds an ACL. Returns `false` if it already exists.
    pub fn insert(&mut self, binding: &AclBinding) -> bool {
        if self.contains(binding) {
            return false;
        }
        let pattern = binding.resource_pattern();
        self.change_rules(&binding.principal, |rules| {
            let mut of_pattern = rules.get(&pattern).cloned().unwrap_or_default();
            let rule = Rule::new(binding);
            let position = of_pattern.partition_point(|other| other.key() < rule.key());
            Arc::make_mut(&mut of_pattern).insert(position, rule);
            rules.insert(pattern.clone(), of_pattern);
        });
        let count = self.patterns.get(&pattern).copied().unwrap_or(0);
        self.patterns.insert(pattern, count + 1);
        if binding.source_topic().is_some() {
            let mut of_topic = self.inherited.remove(&binding.resource_name).unwrap_or_default();
            of_topic.insert(binding.clone(), ());
            self.inherited.insert(binding.resource_name.clone(), of_topic);
        }
        self.len += 1;
        self.digest = self.digest.wrapping_add(digest(binding));
        true
    }

    /// Removes an ACL. Returns `false` if it does not exist.
    pub fn remove(&mut self, binding: &AclBinding) -> bool {
        if !self.contains(binding) {
            return false;
        }
        let pattern = binding.resource_pattern();
        self.change_rules(&binding.principal, |rules| {
            let mut of_pattern = rules.get(&pattern).cloned().unwrap_or_default();
            let rule = Rule::new(binding);
            Arc::make_mut(&mut of_pattern).retain(|other| *other != rule);
            if of_pattern.is_empty() {
                rules.remove(&pattern);
            } else {
                rules.insert(pattern.clone(), of_pattern);
            }
        });
        match self.patterns.get(&pattern).copied() {
            Some(count) if count > 1 => self.patterns.insert(pattern, count - 1),
            _ => self.patterns.remove(&pattern),
        };
        if let Some(of_topic) = self.inherited.get_mut(&binding.resource_name) {
            of_topic.remove(binding);
            if of_topic.is_empty() {
                self.inherited.remove(&binding.resource_name);
            }
        }
        self.len -= 1;
        self.digest = self.digest.wrapping_sub(digest(binding));
        true
    }

    pub fn contains(&self, binding: &AclBinding) -> bool {
        let rules = self.by_principal.get(&binding.principal);
        let of_pattern = rules.and_then(|rules| rules.get(&binding.resource_pattern()));
        of_pattern.is_some_and(|rules| rules.contains(&Rule::new(binding)))
    }

    /// All ACLs, sorted by principal and pattern. ACLs for `User:*` come first.
    pub fn iter(&self) -> impl Iterator<Item = AclRef<'_>> {
        self.by_principal.iter().flat_map(|(principal, rules)| refs(principal, rules))
    }

    /// The ACLs that match a filter, sorted by principal and pattern.
    pub fn matching(&self, filter: &AclFilter) -> Vec<AclBinding> {
        let matches = |acls: &mut dyn Iterator<Item = AclRef<'_>>| {
            acls.filter(|acl| filter.matches(*acl)).map(AclRef::to_binding).collect()
        };
        match &filter.principal {
            None => matches(&mut self.iter()),
            Some(principal) => match self.entry(principal) {
                Some((principal, rules)) => matches(&mut refs(principal, rules)),
                None => Vec::new(),
            },
        }
    }

    /// The ACLs that extend the DENY ACLs of other topics to `topic`.
    pub fn inherited_denials<'a>(&'a self, topic: &str) -> impl Iterator<Item = &'a AclBinding> + use<'a> {
        self.inherited.get(topic).into_iter().flat_map(|of_topic| of_topic.keys())
    }

    /// Returns the ACLs to add before the topic `copy` gets records of `source`. They include the
    /// sources of `source`, so they stay complete when `source` is deleted.
    pub fn missing_denials(&self, source: &TopicName, copy: &str, operation: Operation) -> Vec<AclBinding> {
        let indirect = self.inherited_denials(source.as_str()).filter_map(|acl| {
            let common = if acl.operation == Operation::All { operation } else { acl.operation };
            let resource_name = copy.to_owned();
            operation.denies(common).then(|| AclBinding { resource_name, operation: common, ..acl.clone() })
        });
        let all: BTreeSet<_> =
            indirect.chain([AclBinding::inherited_denial(source, copy, operation)]).collect_tree();
        all.into_iter().filter(|acl| acl.source_topic() != Some(copy) && !self.contains(acl)).collect()
    }

    /// The ACLs that apply to a user and a resource: those for the user itself, for all users and
    /// for its roles.
    pub(crate) fn of_resource<'a>(
        &'a self,
        user: Identity<'a>,
        resource_type: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = AclRef<'a>> {
        self.rules_of_user(user).flat_map(move |(principal, rules)| {
            let patterns = patterns_of_resource(rules, resource_type, name);
            patterns.flat_map(move |(pattern, rules)| {
                rules.iter().map(move |rule| AclRef { principal, pattern, rule })
            })
        })
    }

    /// The ACLs that apply to a user and to resources of one type.
    pub(crate) fn of_type<'a>(
        &'a self,
        user: Identity<'a>,
        resource_type: ResourceType,
    ) -> impl Iterator<Item = AclRef<'a>> {
        let acls = self.rules_of_user(user).flat_map(|(principal, rules)| refs(principal, rules));
        acls.filter(move |acl| acl.pattern.resource_type == resource_type)
    }

    fn rules_of_user<'a>(
        &'a self,
        user: Identity<'a>,
    ) -> impl Iterator<Item = (&'a AclPrincipal, &'a PrincipalRules)> {
        let own = [AclPrincipal::User(user.name.clone()), AclPrincipal::Everyone];
        let roles = user.roles.iter().cloned().map(AclPrincipal::Role);
        own.into_iter().chain(roles).filter_map(move |principal| self.entry(&principal))
    }

    /// Returns the stored form of a principal and its rules.
    fn entry(&self, principal: &AclPrincipal) -> Option<(&AclPrincipal, &PrincipalRules)> {
        self.by_principal.floor(|known| known > principal).filter(|(known, _)| *known == principal)
    }

    fn change_rules(&mut self, principal: &AclPrincipal, change: impl FnOnce(&mut PrincipalRules)) {
        let mut rules = self.by_principal.get(principal).cloned().unwrap_or_default();
        change(&mut rules);
        if rules.is_empty() {
            self.by_principal.remove(principal);
        } else {
            self.by_principal.insert(principal.clone(), rules);
        }
    }

    /// Whether any ACL, of any principal, applies to a resource.
    pub(crate) fn mention(&self, resource_type: ResourceType, name: &str) -> bool {
        patterns_of_resource(&self.patterns, resource_type, name).next().is_some()
    }

    /// Whether the indexes and the digest match the bindings.
    pub fn indexes_hold(&self) -> bool {
        let mut rebuilt = Self::default();
        let mut patterns = BTreeMap::new();
        for acl in self.iter() {
            rebuilt.insert(&acl.to_binding());
            *patterns.entry(acl.pattern).or_insert(0) += 1;
        }
        rebuilt.len == self.len
            && rebuilt.digest == self.digest
            && self.patterns.iter().eq(patterns.iter().map(|(pattern, count)| (*pattern, count)))
            && rebuilt.iter().eq(self.iter())
            && rebuilt
                .inherited
                .values()
                .flat_map(CowMap::keys)
                .eq(self.inherited.values().flat_map(CowMap::keys))
    }
}

impl Rule {
    fn new(binding: &AclBinding) -> Self {
        Self {
            permission: binding.permission,
            operation: binding.operation,
            host: binding.host.as_str().into(),
            parsed_host: HostRule::parse(&binding.host),
        }
    }

    /// The sort key, which orders DENY before ALLOW.
    fn key(&self) -> (Permission, Operation, &str) {
        (self.permission, self.operation, &self.host)
    }
}

fn refs<'a>(principal: &'a AclPrincipal, rules: &'a PrincipalRules) -> impl Iterator<Item = AclRef<'a>> {
    let acls = rules.iter();
    acls.flat_map(move |(pattern, rules)| rules.iter().map(move |rule| AclRef { principal, pattern, rule }))
}

/// The patterns that apply to a resource, with their values. Literal patterns come first.
fn patterns_of_resource<'a, V: Clone + 'a>(
    patterns: &'a CowMap<ResourcePattern, V>,
    resource_type: ResourceType,
    name: &'a str,
) -> impl Iterator<Item = (&'a ResourcePattern, &'a V)> {
    let wildcard = find_literal(patterns, resource_type, WILDCARD);
    let literal = find_literal(patterns, resource_type, name).filter(|_| name != WILDCARD);
    let prefixes = Prefixes { patterns, resource_type, rest: name.as_bytes() };
    literal.into_iter().chain(wildcard).chain(prefixes)
}

/// Returns a key that sorts like [`ResourcePattern`], without copying the name.
fn key(pattern: &ResourcePattern) -> (ResourceType, PatternType, &[u8]) {
    (pattern.resource_type, pattern.pattern_type, pattern.name.as_bytes())
}

fn find_literal<'a, V: Clone>(
    patterns: &'a CowMap<ResourcePattern, V>,
    resource_type: ResourceType,
    name: &str,
) -> Option<(&'a ResourcePattern, &'a V)> {
    let searched = (resource_type, PatternType::Literal, name.as_bytes());
    patterns.floor(|pattern| key(pattern) > searched).filter(|(pattern, _)| key(pattern) == searched)
}

/// Iterates over the prefixed patterns that match a name, from the longest to the shortest.
///
/// The greatest pattern that sorts at or before a name is either a prefix of that name, or shares a
/// common prefix with it that no remaining match can exceed. Either way, each step shortens the
/// name.
struct Prefixes<'a, V> {
    patterns: &'a CowMap<ResourcePattern, V>,
    resource_type: ResourceType,
    /// The remaining part of the name. It and its prefixes still have to be searched.
    rest: &'a [u8],
}

impl<'a, V: Clone> Iterator for Prefixes<'a, V> {
    type Item = (&'a ResourcePattern, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            let searched = (self.resource_type, PatternType::Prefixed, self.rest);
            let (pattern, value) = self.patterns.floor(|pattern| key(pattern) > searched)?;
            if (pattern.resource_type, pattern.pattern_type) != (self.resource_type, PatternType::Prefixed) {
                return None;
            }
            let prefix = pattern.name.as_bytes();
            let common = self.rest.iter().zip(prefix).take_while(|(name, prefix)| name == prefix).count();
            let is_prefix = common == prefix.len();
            let rest = if is_prefix { common.saturating_sub(1) } else { common };
            self.rest = self.rest.get(..rest).unwrap_or_default();
            if is_prefix {
                return Some((pattern, value));
            }
        }
        None
    }
}
