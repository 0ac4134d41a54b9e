//! Measures authorizations with 10,000 ACLs and prints medians: `cargo bench -p access`.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a tool for developers, which may panic")]

use std::{
    hint::black_box,
    net::IpAddr,
    time::{Duration, Instant},
};

use access::{
    AclBinding, Acls, AllowedTopics, Gate, Operation, PatternType, Permission, Policy, ResourceType, Subject,
    authorize,
    gate::{Mode, Topic},
    operations::Write,
    scram::{ScramCredential, ScramMechanism},
};
use common::Principal;

const ACLS: usize = 10_000;

/// Creates ACLs, half of them prefixed.
fn acls(users: usize) -> Acls {
    let mut acls = Acls::default();
    for number in 0..ACLS {
        acls.insert(&AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: format!("team-{}.orders-{number}", number % 100),
            pattern_type: if number % 2 == 0 { PatternType::Literal } else { PatternType::Prefixed },
            principal: format!("User:service-{}", number % users).parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Write,
            permission: Permission::Allow,
        });
    }
    assert_eq!(acls.len(), ACLS);
    acls
}

/// Prints the median time of one call, over batches of 1,000.
fn measure(what: &str, mut call: impl FnMut(usize)) {
    let batches = if std::env::args().any(|argument| argument == "--bench") { 101 } else { 3 };
    let mut times: Vec<Duration> = (0..batches)
        .map(|_| {
            let start = Instant::now();
            (0..1_000).for_each(&mut call);
            start.elapsed() / 1_000
        })
        .collect();
    times.sort_unstable();
    println!("{what}: {:?}", times.get(times.len() / 2).unwrap());
}

fn main() {
    let policy = Policy::default();
    let subject = |user: usize| {
        let name = format!("User:service-{user}").parse().unwrap();
        Subject::new(Principal::authenticated(name), IpAddr::from([10, 0, 0, 1]))
    };
    let names: Vec<_> = (0..ACLS).map(|number| format!("team-{}.orders-{number}", number % 100)).collect();
    for users in [1, 100, ACLS] {
        let acls = acls(users);
        let subjects: Vec<_> = (0..users).map(subject).collect();
        let decide = |number: usize, offset: usize| {
            let number = number * 7_919 % ACLS;
            let user = subjects.get((number + offset) % users).unwrap();
            let name = names.get(number).unwrap();
            authorize(&policy, &acls, user, Operation::Write, ResourceType::Topic, name).is_allowed
        };
        measure(&format!("{ACLS} ACLs of {users} users, allowed"), |number| {
            assert!(black_box(decide(number, 0)))
        });
        if users > 1 {
            measure(&format!("{ACLS} ACLs of {users} users, denied"), |number| {
                assert!(!black_box(decide(number, 1)));
            });
        }
    }
    let acls = acls(100);
    let user = subject(7);
    let mut cache = AllowedTopics::default();
    measure("allowed by the cache of a connection", |_| {
        let mut gate = Gate::new(Mode::Enforce, &policy, &acls, &user, &mut cache);
        assert!(gate.check::<Write, _>(Topic(names.get(7).unwrap())).is_ok());
    });
    let start = Instant::now();
    black_box(ScramCredential::from_password(ScramMechanism::Sha256, b"pencil", &[7; 16], 8_192));
    println!("SCRAM-SHA-256 credential with 8,192 iterations: {:?}", start.elapsed());
}
