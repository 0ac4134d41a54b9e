//! Compares decisions with those of a naive implementation of Kafka's rules.

use std::{collections::BTreeSet, net::IpAddr};

use access::{
    AclBinding, AclFilter, AclPrincipal, Acls, Operation, PatternFilter, PatternType, Permission, Policy,
    Reason, ResourceType, RoleName, Subject, authorize, authorize_all, authorize_any,
};
use common::Principal;
use proptest::prelude::*;

const USERS: [&str; 3] = ["User:alice", "User:bob", "User:ANONYMOUS"];
const HOSTS: [&str; 3] = ["10.0.0.1", "10.0.7.7", "::1"];

/// The rules as in Kafka's documentation, for a plain list. Returns `None` if no ACL decides.
fn oracle(acls: &BTreeSet<AclBinding>, subject: &Subject, operation: Operation, name: &str) -> Option<bool> {
    let applies = |acl: &&AclBinding, included: &[Operation]| {
        let resource = match acl.pattern_type {
            PatternType::Literal => acl.resource_name == name || acl.resource_name == "*",
            PatternType::Prefixed => name.starts_with(&acl.resource_name),
        };
        let principal = acl.principal.as_str();
        let host = match acl.host.as_str() {
            "*" => true,
            "10.0.0.0/16" => subject.host().to_string().starts_with("10.0."),
            host => subject.host().to_string() == host,
        };
        acl.resource_type == ResourceType::Topic
            && resource
            && (principal == "User:*"
                || principal == subject.name().unwrap().as_str()
                || subject.roles().iter().any(|role| principal == role.as_str()))
            && host
            && (acl.operation == Operation::All || included.contains(&acl.operation))
    };
    let allowing: &[Operation] = match operation {
        Operation::Describe => {
            &[Operation::Describe, Operation::Read, Operation::Write, Operation::Delete, Operation::Alter]
        }
        Operation::DescribeConfigs => &[Operation::DescribeConfigs, Operation::AlterConfigs],
        other => &[other],
    };
    let of = |permission| acls.iter().filter(move |acl| acl.permission == permission);
    if of(Permission::Deny).any(|acl| applies(&acl, &[operation])) {
        return Some(false);
    }
    of(Permission::Allow).any(|acl| applies(&acl, allowing)).then_some(true)
}

/// Whether any ACL of any user applies to the resource.
fn is_mentioned(acls: &BTreeSet<AclBinding>, name: &str) -> bool {
    acls.iter().filter(|acl| acl.resource_type == ResourceType::Topic).any(|acl| match acl.pattern_type {
        PatternType::Literal => acl.resource_name == name || acl.resource_name == "*",
        PatternType::Prefixed => name.starts_with(&acl.resource_name),
    })
}

fn subject() -> impl Strategy<Value = Subject> {
    let roles = prop::collection::vec(prop::sample::select(&["Role:ops", "Role:dev"][..]), 0..3);
    (prop::sample::select(&USERS[..]), prop::sample::select(&HOSTS[..]), roles).prop_map(
        |(user, host, roles)| {
            let user = Principal::authenticated(user.parse().unwrap());
            let roles: Vec<RoleName> = roles.iter().map(|role| role.parse().unwrap()).collect();
            Subject::new(user, host.parse().unwrap()).with_roles(&roles)
        },
    )
}

fn operation() -> impl Strategy<Value = Operation> {
    prop::sample::select(Operation::VALUES)
}

fn binding() -> impl Strategy<Value = AclBinding> {
    (
        prop::sample::select(&[ResourceType::Topic, ResourceType::Topic, ResourceType::Group][..]),
        prop_oneof![4 => "[ab]{1,4}", 1 => Just("*".to_owned())],
        prop::sample::select(PatternType::VALUES),
        prop::sample::select(&["User:alice", "User:bob", "User:*", "Role:ops"][..]),
        prop::sample::select(&["*", "*", "10.0.0.1", "10.0.0.0/16", "localhost"][..]),
        operation(),
        prop::sample::select(&[Permission::Allow, Permission::Allow, Permission::Deny][..]),
    )
        .prop_map(
            |(resource_type, resource_name, pattern_type, principal, host, operation, permission)| {
                AclBinding {
                    resource_type,
                    resource_name,
                    pattern_type,
                    principal: principal.parse().unwrap(),
                    host: host.to_owned(),
                    operation,
                    permission,
                }
            },
        )
}

proptest! {
    /// ACLs are added and removed in any order. Afterwards every decision, with its reason, equals
    /// that for a plain list.
    #[test]
    fn decisions_equal_those_of_a_naive_implementation(
        changes in prop::collection::vec((binding(), any::<bool>()), 0..40),
        requests in prop::collection::vec((subject(), operation(), "[abc]{1,5}|\\*"), 20),
        allow_everyone_if_no_acl_found: bool,
    ) {
        let mut acls = Acls::default();
        let mut list = BTreeSet::new();
        for (binding, is_added) in changes {
            if is_added {
                prop_assert_eq!(acls.insert(&binding), list.insert(binding));
            } else if let Some(other) = list.range(binding..).next().cloned() {
                prop_assert!(acls.remove(&other) && list.remove(&other));
                prop_assert!(!acls.remove(&other) && !acls.contains(&other));
            }
        }
        prop_assert!(acls.indexes_hold());
        prop_assert!(list.iter().all(|binding| acls.contains(binding)));
        prop_assert_eq!(acls.iter().map(|acl| acl.to_binding()).collect::<BTreeSet<_>>(), list.clone());
        let policy = Policy { allow_everyone_if_no_acl_found, ..Policy::default() };
        for (subject, operation, name) in &requests {
            let found = authorize(&policy, &acls, subject, *operation, ResourceType::Topic, name);
            let expected = oracle(&list, subject, *operation, name);
            match found.reason {
                Reason::Acl(acl) => {
                    prop_assert_eq!(Some(found.is_allowed), expected);
                    prop_assert_eq!(acl.permission() == Permission::Allow, found.is_allowed);
                    let alone = [acl.to_binding()].into();
                    prop_assert_eq!(oracle(&alone, subject, *operation, name), expected, "{:?}", alone);
                }
                Reason::NoMatchingAcl => {
                    prop_assert!(expected.is_none() && !found.is_allowed && is_mentioned(&list, name));
                }
                Reason::NoAclForResource => {
                    prop_assert!(expected.is_none() && !is_mentioned(&list, name));
                    prop_assert_eq!(found.is_allowed, allow_everyone_if_no_acl_found);
                }
                Reason::SuperUser => prop_assert!(false, "there are no super users"),
            }
        }
    }

    /// The operation is allowed on "any topic" if and only if it is allowed on at least one topic.
    #[test]
    fn any_topic_is_allowed_if_one_topic_is(
        list in prop::collection::btree_set(binding(), 0..8),
        subject in subject(),
        operation in operation(),
    ) {
        let mut acls = Acls::default();
        list.iter().for_each(|binding| assert!(acls.insert(binding)));
        let policy = Policy::default();
        let names = list.iter().flat_map(|acl| [acl.resource_name.clone(), format!("{}z", acl.resource_name)]);
        let expected = names.chain(["z".to_owned()]).filter(|name| name != "*").any(|name| {
            oracle(&list, &subject, operation, &name) == Some(true)
        });
        prop_assert_eq!(authorize_any(&policy, &acls, &subject, operation, ResourceType::Topic), expected);
    }

    /// The filter MATCH selects exactly the ACLs that apply to a resource.
    #[test]
    fn filters_select_the_same_acls_as_kafka(
        list in prop::collection::btree_set(binding(), 0..20),
        name in "[ab]{1,4}",
        pattern_type in prop::sample::select(
            &[PatternFilter::Any, PatternFilter::Match, PatternFilter::Literal, PatternFilter::Prefixed][..]
        ),
        principal in prop::option::of(prop::sample::select(&["User:alice", "User:*", "User:eve"][..])),
    ) {
        let mut acls = Acls::default();
        list.iter().for_each(|binding| assert!(acls.insert(binding)));
        let filter = AclFilter {
            resource_type: Some(ResourceType::Topic),
            resource_name: Some(name.clone()),
            pattern_type,
            principal: principal.map(|text| text.parse::<AclPrincipal>().unwrap()),
            ..AclFilter::default()
        };
        let expected = list.into_iter().filter(|acl| {
            let is_selected = match pattern_type {
                PatternFilter::Any => acl.resource_name == name,
                PatternFilter::Match => is_mentioned(&[(*acl).clone()].into(), &name),
                PatternFilter::Literal => acl.resource_name == name && acl.pattern_type == PatternType::Literal,
                PatternFilter::Prefixed => acl.resource_name == name && acl.pattern_type == PatternType::Prefixed,
            };
            acl.resource_type == ResourceType::Topic
                && is_selected
                && principal.is_none_or(|principal| acl.principal.as_str() == principal)
        });
        let found = acls.matching(&filter);
        prop_assert_eq!(found.len(), found.iter().collect::<BTreeSet<_>>().len());
        prop_assert_eq!(found.into_iter().collect::<BTreeSet<_>>(), expected.collect::<BTreeSet<_>>());
    }
}

fn acl(text: &str) -> AclBinding {
    let words: Vec<_> = text.split(' ').collect();
    AclBinding {
        resource_type: ResourceType::Topic,
        resource_name: words[3].trim_end_matches("..").to_owned(),
        pattern_type: if words[3].ends_with("..") { PatternType::Prefixed } else { PatternType::Literal },
        principal: format!("User:{}", words[1]).parse().unwrap(),
        host: "*".to_owned(),
        operation: *Operation::VALUES.iter().find(|it| it.to_string() == words[2]).unwrap(),
        permission: if words[0] == "allow" { Permission::Allow } else { Permission::Deny },
    }
}

fn is_allowed(acls: &[&str], operation: Operation, name: &str) -> bool {
    let mut all = Acls::default();
    acls.iter().for_each(|text| assert!(all.insert(&acl(text))));
    let alice =
        Subject::new(Principal::authenticated("User:alice".parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
    authorize(&Policy::default(), &all, &alice, operation, ResourceType::Topic, name).is_allowed
}

#[test]
fn an_allow_includes_describe_but_a_deny_does_not() {
    let read = ["allow alice Read orders"];
    assert!(is_allowed(&read, Operation::Describe, "orders"));
    assert!(!is_allowed(&read, Operation::DescribeConfigs, "orders"));
    assert!(!is_allowed(&read, Operation::Write, "orders"));
    assert!(is_allowed(&["allow alice AlterConfigs a"], Operation::DescribeConfigs, "a"));
    assert!(!is_allowed(&["allow alice AlterConfigs a"], Operation::Describe, "a"));
    assert!(!is_allowed(&["allow alice Create a"], Operation::Describe, "a"));
    let denied = ["allow * All orders", "deny alice Read orders"];
    assert!(is_allowed(&denied, Operation::Describe, "orders"));
    assert!(!is_allowed(&denied, Operation::Read, "orders"));
}

#[test]
fn a_deny_takes_precedence_over_a_more_specific_allow() {
    assert!(!is_allowed(&["deny * Write *", "allow alice Write orders"], Operation::Write, "orders"));
    assert!(!is_allowed(&["deny alice All or..", "allow alice Write orders"], Operation::Write, "orders"));
    assert!(is_allowed(&["deny alice All ord..", "allow alice Write o.."], Operation::Write, "orbit"));
}

#[test]
fn a_deny_for_one_topic_excludes_operations_on_all_topics() {
    let subject =
        Subject::new(Principal::authenticated("User:alice".parse().unwrap()), IpAddr::from([127, 0, 0, 1]));
    for (texts, expected) in [
        (&["allow alice Read *"][..], true),
        (&["allow * All *"], true),
        (&["allow alice Read *", "deny alice Write orders"], true),
        (&["allow alice Read *", "deny alice Describe orders"], false),
        (&["allow alice Read *", "deny * All or.."], false),
        (&["allow alice Read orders"], false),
        (&["allow bob Read *"], false),
        (&[], false),
    ] {
        let mut acls = Acls::default();
        for text in texts {
            acls.insert(&acl(text));
        }
        let policy = Policy::default();
        let found = authorize_all(&policy, &acls, &subject, Operation::Describe, ResourceType::Topic);
        assert_eq!(found, expected, "{texts:?}");
    }
}

#[test]
fn super_users_and_the_system_may_do_everything() {
    let mut acls = Acls::default();
    acls.insert(&acl("deny * All *"));
    let policy = Policy { super_users: ["User:admin".parse().unwrap()].into(), ..Policy::default() };
    let decide = |subject: &Subject| {
        let found = authorize(&policy, &acls, subject, Operation::Write, ResourceType::Topic, "orders");
        assert_eq!(
            authorize_any(&policy, &acls, subject, Operation::Write, ResourceType::Topic),
            found.is_allowed
        );
        found.is_allowed
    };
    let user = |name: &str| {
        Subject::new(Principal::authenticated(name.parse().unwrap()), IpAddr::from([127, 0, 0, 1]))
    };
    assert!(decide(&user("User:admin")));
    assert!(decide(&Subject::system()));
    assert!(!decide(&user("User:Admin")));
}

#[test]
fn invalid_acls_are_rejected() {
    let valid = acl("allow alice Read orders");
    assert_eq!(valid.validate(), Ok(()));
    let cluster = |name: &str| AclBinding {
        resource_type: ResourceType::Cluster,
        resource_name: name.to_owned(),
        ..valid.clone()
    };
    assert_eq!(cluster("kafka-cluster").validate(), Ok(()));
    assert!(cluster("*").validate().is_err());
    assert!(AclBinding { resource_name: String::new(), ..valid.clone() }.validate().is_err());
    assert!(AclBinding { resource_name: "a".repeat(1_025), ..valid.clone() }.validate().is_err());
    assert!(AclBinding { host: String::new(), ..valid }.validate().is_err());
}

#[test]
fn an_acl_has_a_stable_json_form() {
    let json = r#"{"resourceType":"TOPIC","resourceName":"orders","patternType":"PREFIXED","principal":"User:*","host":"*","operation":"DESCRIBE_CONFIGS","permission":"DENY"}"#;
    let binding = acl("deny * DescribeConfigs orders..");
    assert_eq!(serde_json::to_string(&binding).unwrap(), json);
    assert_eq!(serde_json::from_str::<AclBinding>(json).unwrap(), binding);
    let short = r#"{"resourceType":"TOPIC","resourceName":"orders","principal":"User:alice","operation":"READ","permission":"ALLOW"}"#;
    assert_eq!(serde_json::from_str::<AclBinding>(short).unwrap(), acl("allow alice Read orders"));
}

#[test]
fn only_the_exact_name_allows_reading_an_internal_topic() {
    for topic in common::topic_name::INTERNAL_TOPICS {
        for pattern in ["allow alice All *", "allow * Read __..", &format!("allow alice Read {topic}..")] {
            assert!(!is_allowed(&[pattern], Operation::Read, topic), "{pattern}");
            assert!(is_allowed(&[pattern], Operation::Describe, topic), "{pattern}");
        }
        let exact = format!("allow alice Read {topic}");
        assert!(is_allowed(&[&exact], Operation::Read, topic));
        assert!(!is_allowed(&[&exact, "deny alice Read *"], Operation::Read, topic));
    }
}

fn may_read(acls: &Acls, topic: &str) -> bool {
    let alice =
        Subject::new(Principal::authenticated("User:alice".parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
    authorize(&Policy::default(), acls, &alice, Operation::Read, ResourceType::Topic, topic).is_allowed
}

#[test]
fn a_deny_hides_the_internal_topic_with_its_data() {
    for (topic, resource_type) in [
        ("__jobs", ResourceType::Topic),
        ("__consumer_offsets", ResourceType::Group),
        ("__share_group_state", ResourceType::Group),
        ("__transaction_state", ResourceType::TransactionalId),
        ("__schema_registry", ResourceType::Subject),
    ] {
        let mut acls = Acls::default();
        acls.insert(&acl(&format!("allow alice Read {topic}")));
        acls.insert(&acl("deny alice Read __audit"));
        assert!(may_read(&acls, topic), "{topic}");
        acls.insert(&AclBinding { resource_type, ..acl("deny alice All pay..") });
        assert!(!may_read(&acls, topic), "{topic}");
    }
}

#[test]
fn the_users_of_a_topic_may_read_its_subjects_unless_they_are_denied() {
    let mut acls = Acls::default();
    for text in [
        "allow alice Write orders",
        "allow alice Read pay..",
        "deny alice Read payroll",
        "allow alice Describe a",
    ] {
        acls.insert(&acl(text));
    }
    acls.insert(&AclBinding { resource_type: ResourceType::Subject, ..acl("deny alice Read payments-key") });
    let alice =
        Subject::new(Principal::authenticated(USERS[0].parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
    let may = |operation, name| {
        authorize(&Policy::default(), &acls, &alice, operation, ResourceType::Subject, name).is_allowed
    };
    for name in ["orders-key", "orders-value", ":.eu:orders-value", "payments-value"] {
        assert!(may(Operation::Read, name) && !may(Operation::Write, name), "{name}");
    }
    for name in ["orders", "orders-value-value", "payments-key", "payroll-value", "a-value", "pay/x-value"] {
        assert!(!may(Operation::Read, name), "{name}");
    }
}

#[test]
fn copies_of_copies_follow_the_current_denials_of_their_source() {
    let mut acls = Acls::default();
    acls.insert(&acl("allow alice Read *"));
    for (source, copy) in [("payroll", "a"), ("a", "b"), ("b", "payroll"), ("__jobs", "c")] {
        for denial in acls.missing_denials(&common::TopicName::new(source).unwrap(), copy, Operation::Read) {
            assert_eq!(denial.principal.as_str().parse().as_ref(), Ok(&denial.principal));
            assert!(denial.validate().is_ok() && acls.insert(&denial));
            assert!(AclBinding { permission: Permission::Allow, ..denial }.validate().is_err());
        }
    }
    assert!(may_read(&acls, "a") && may_read(&acls, "b") && !may_read(&acls, "c"));
    acls.insert(&acl("deny alice Read pay.."));
    assert!(!may_read(&acls, "a") && !may_read(&acls, "b"));
    let inherited = acls.inherited_denials("a").next().unwrap().clone();
    acls.remove(&inherited);
    assert!(may_read(&acls, "a") && !may_read(&acls, "b") && acls.indexes_hold());
    acls.remove(&acl("deny alice Read pay.."));
    assert!(may_read(&acls, "b"));
}
