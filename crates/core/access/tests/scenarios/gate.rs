//! The gate and its cache.

use std::net::IpAddr;

use access::{
    AclBinding, Acls, AllowedTopics, Gate, Operation, PatternType, Permission, Policy, ResourceType,
    RoleName, Subject,
    gate::{Group, Mode, Topic},
    operations::{Create, Describe, Read, Write},
};
use common::Principal;

fn alice() -> Subject {
    Subject::new(Principal::authenticated("User:alice".parse().unwrap()), IpAddr::from([10, 0, 0, 1]))
}

fn allow(resource_type: ResourceType, name: &str, operation: Operation) -> AclBinding {
    AclBinding {
        resource_type,
        resource_name: name.to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:alice".parse().unwrap(),
        host: "*".to_owned(),
        operation,
        permission: Permission::Allow,
    }
}

#[test]
fn resources_are_divided_and_denials_are_reported() {
    let mut acls = Acls::default();
    acls.insert(&allow(ResourceType::Topic, "a", Operation::Read));
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let mut gate = Gate::new(Mode::Enforce, &policy, &acls, &alice, &mut cache);
    let (allowed, denied) = gate.each::<Read, _>(["a", "b"].map(Topic));
    assert_eq!(allowed.into_iter().map(|it| it.into_resource()).collect::<Vec<_>>(), [Topic("a")]);
    assert_eq!(denied, [Topic("b")]);
    assert_eq!(gate.visible::<Describe, _>(["a", "b"].map(Topic)).len(), 1);
    assert_eq!(gate.check::<Read, _>(Group("a")).unwrap_err(), Group("a"));
    assert!(gate.check_any::<Read>(ResourceType::Topic));
    assert!(!gate.check_any::<Write>(ResourceType::Topic));
    let (denials, count) = gate.into_denials();
    let texts: Vec<_> = denials.iter().map(ToString::to_string).collect();
    assert_eq!(count, 3);
    assert_eq!(
        texts,
        [
            "missing Read permission on Topic `b`",
            "missing Read permission on Group `a`",
            "missing Write permission on any Topic",
        ]
    );
}

#[test]
fn report_mode_allows_what_it_reports() {
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let acls = Acls::default();
    let mut gate = Gate::new(Mode::Report, &policy, &acls, &alice, &mut cache);
    for _ in 0..2_000 {
        assert!(gate.check::<Write, _>(Topic("a")).is_ok());
    }
    assert_eq!(gate.allowed_operations(ResourceType::Topic, "a", &[Operation::Read]), [Operation::Read]);
    let (denials, count) = gate.into_denials();
    assert_eq!((denials.len(), count), (1_000, 2_000));
}

#[test]
fn the_cluster_permission_covers_all_topics() {
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let mut acls = Acls::default();
    let create = |acls: &Acls, cache: &mut AllowedTopics| {
        Gate::new(Mode::Enforce, &policy, acls, &alice, cache)
            .check_or_cluster::<Create, _>(Topic("a"))
            .is_ok()
    };
    assert!(!create(&acls, &mut cache));
    acls.insert(&allow(ResourceType::Cluster, "kafka-cluster", Operation::Create));
    assert!(create(&acls, &mut cache));
}

#[test]
fn a_removed_permission_leaves_the_cache() {
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let mut acls = Acls::default();
    let binding = allow(ResourceType::Topic, "a", Operation::Write);
    let write = |acls: &Acls, cache: &mut AllowedTopics| {
        Gate::new(Mode::Enforce, &policy, acls, &alice, cache).check::<Write, _>(Topic("a")).is_ok()
    };
    for _ in 0..3 {
        acls.insert(&binding);
        assert!(write(&acls, &mut cache) && write(&acls, &mut cache));
        acls.remove(&binding);
        assert!(!write(&acls, &mut cache));
    }
}

#[test]
fn a_removed_role_leaves_the_cache() {
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let mut acls = Acls::default();
    let role = RoleName::new("writers").unwrap();
    let principal = role.as_str().parse().unwrap();
    acls.insert(&AclBinding { principal, ..allow(ResourceType::Topic, "a", Operation::Write) });
    let writer = alice.with_roles([&role]);
    let mut write = |subject: &Subject| {
        Gate::new(Mode::Enforce, &policy, &acls, subject, &mut cache).check::<Write, _>(Topic("a")).is_ok()
    };
    for _ in 0..3 {
        assert!(write(&writer) && !write(&alice));
    }
}

#[test]
fn operations_are_hidden_without_describe() {
    let policy = Policy::default();
    let alice = alice();
    let mut cache = AllowedTopics::default();
    let mut acls = Acls::default();
    acls.insert(&allow(ResourceType::Topic, "a", Operation::Create));
    let operations = |acls: &Acls, cache: &mut AllowedTopics| {
        let gate = Gate::new(Mode::Enforce, &policy, acls, &alice, cache);
        gate.allowed_operations(
            ResourceType::Topic,
            "a",
            &[Operation::Create, Operation::Read, Operation::Describe],
        )
    };
    assert_eq!(operations(&acls, &mut cache), []);
    acls.insert(&allow(ResourceType::Topic, "a", Operation::Read));
    assert_eq!(operations(&acls, &mut cache), [Operation::Create, Operation::Read, Operation::Describe]);
}
