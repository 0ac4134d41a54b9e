//! A model of producers, partitions and two alternating coordinators, with random faults.
//!
//! Messages are lost, repeated and reordered, appends fail, time jumps, processes take over the ids
//! of others, and a producer id has only four epochs. The oracle is the list of transactions with
//! the verdict that their producer received. It checks that
//!
//! - either all records of a transaction are readable or none, and this matches the response to its
//!   producer;
//! - a transaction never gets the records or the marker of another one;
//! - a decision never changes, and the log contains the whole state;
//! - a producer is only fenced by another producer or a timeout;
//! - when the faults end, no transaction stays open, and each id can commit again.
//!
//! KIP-98 producers keep their epoch, so they rely on ordered connections. The model therefore
//! drops their old requests when they move on.
//!
//! Each [`Mutant`] is an injected bug that the checks must detect. For each one, a deterministic
//! history fails with the bug and passes without it.
//!
//! For a longer run, use `PROPTEST_CASES=20000 cargo test -p coordinator --release --lib model`.

mod partition;
mod process;
mod world;

use std::panic;

use proptest::prelude::*;

use self::{
    process::Choice,
    world::{Message, Origin, World},
};

/// The number of transactional ids.
const IDS: usize = 3;
const PARTITIONS: usize = 3;

/// An injected bug that the model has to detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mutant {
    /// Markers are written before the decision is committed.
    EarlyMarkers,
    /// The coordinator confirms partitions before the record of the transaction is committed.
    EarlyVerification,
    /// A marker does not invalidate verifications that are in progress.
    KeptGuard,
    /// Partitions accept records with a lower epoch than they have seen.
    LowerEpoch,
    /// The coordinator checks the identity of a request before the state of the transaction.
    EarlyIdentityCheck,
}

#[derive(Debug, Clone)]
enum Step {
    /// The current process of an id takes its next step.
    Act(usize, Choice),
    /// The previous process of an id, which has not detected its replacement, takes its next step.
    ActAsZombie(usize, Choice),
    /// Another process takes over an id. The flag selects KIP-890.
    Restart(usize, bool),
    Deliver(usize),
    Repeat(usize),
    Lose(usize),
    /// The oldest uncommitted decisions are committed.
    Commit(usize),
    /// Markers without a response are sent again.
    ResendMarkers,
    /// The other coordinator takes over, with the committed decisions and a few uncommitted ones.
    FailOver(usize),
    /// An append fails, and the coordinator loads its state again.
    Reload,
    ChangeLeader(usize),
    Wait(i64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let choice = || {
        prop_oneof![
            6 => (0..PARTITIONS).prop_map(Choice::Produce),
            3 => Just(Choice::Commit),
            2 => Just(Choice::Abort),
            1 => Just(Choice::Initialize),
        ]
    };
    let message = || 0..64_usize;
    let step = prop_oneof![
        20 => (0..IDS, choice()).prop_map(|(id, choice)| Step::Act(id, choice)),
        3 => (0..IDS, choice()).prop_map(|(id, choice)| Step::ActAsZombie(id, choice)),
        2 => (0..IDS, any::<bool>()).prop_map(|(id, is_v2)| Step::Restart(id, is_v2)),
        40 => message().prop_map(Step::Deliver),
        3 => message().prop_map(Step::Repeat),
        2 => message().prop_map(Step::Lose),
        16 => (1..4_usize).prop_map(Step::Commit),
        2 => Just(Step::ResendMarkers),
        1 => (0..4_usize).prop_map(Step::FailOver),
        2 => Just(Step::Reload),
        1 => (0..PARTITIONS).prop_map(Step::ChangeLeader),
        4 => prop_oneof![8 => 0..100_i64, 1 => 900..1_100_i64, 1 => 2_000..5_000_i64].prop_map(Step::Wait),
    ];
    prop::collection::vec(step, 1..400)
}

proptest! {
    #[test]
    fn transactions_are_atomic_despite_faults(steps in steps()) {
        let mut world = World::new(None);
        for step in &steps {
            world.step(step);
        }
        world.recover();
    }
}

/// Checks that a history fails with the injected bug and passes without it.
fn find(mutant: Mutant, history: fn(&mut World)) {
    let run = |mutant| {
        let mut world = World::new(mutant);
        history(&mut world);
        world.recover();
    };
    run(None);
    assert!(panic::catch_unwind(|| run(Some(mutant))).is_err(), "{mutant:?} is not found");
}

/// The id whose first process supports KIP-890.
const ID_OF_V2: usize = 0;

/// The id whose first process does not support KIP-890.
const ID_OF_V1: usize = 1;

/// Executes steps in an id's current process, and waits for the response to each.
fn act_all(world: &mut World, id: usize, choices: &[Choice]) {
    for choice in choices {
        world.act(id, 0, *choice);
        world.deliver_all();
    }
}

#[test]
fn markers_before_the_commit_are_found() {
    find(Mutant::EarlyMarkers, |world| {
        // The first step gets an identity.
        act_all(world, ID_OF_V2, &[Choice::Produce(0), Choice::Produce(0)]);
        world.act(ID_OF_V2, 0, Choice::Commit);
        world.deliver_if(|_| true);
        world.deliver_if(|message| matches!(message, Message::Marker(_)));
    });
}

#[test]
fn verifications_before_the_commit_are_found() {
    find(Mutant::EarlyVerification, |world| {
        act_all(world, ID_OF_V2, &[Choice::Produce(0)]);
        world.act(ID_OF_V2, 0, Choice::Produce(0));
        // Deliver the batch, the request to the coordinator, and the response if it is sent too
        // early.
        for _ in 0..3 {
            world.deliver_if(|_| true);
        }
    });
}

/// The producer aborts while the leader waits for the coordinator. The epoch stays the same, so
/// only the guard shows that the response is outdated.
#[test]
fn verifications_that_outlive_a_marker_are_found() {
    find(Mutant::KeptGuard, |world| {
        // The second step adds the partition.
        act_all(world, ID_OF_V1, &[Choice::Produce(0), Choice::Produce(0)]);
        world.act(ID_OF_V1, 0, Choice::Produce(0));
        world.deliver_if(|_| true);
        world.deliver_if(|_| true);
        world.act(ID_OF_V1, 0, Choice::Abort);
        world.deliver_all_except(|message| matches!(message, Message::Reply(Origin::Leader { .. }, _)));
        world.deliver_all();
    });
}

/// A copy of a batch arrives during the next transaction.
#[test]
fn records_with_an_old_epoch_are_found() {
    find(Mutant::LowerEpoch, |world| {
        let is_copy =
            |message: &Message| matches!(message, Message::Produce(batch) if batch.producer.epoch == 0);
        act_all(world, ID_OF_V2, &[Choice::Produce(0)]);
        world.act(ID_OF_V2, 0, Choice::Produce(0));
        world.act(ID_OF_V2, 0, Choice::Produce(0));
        world.step(&Step::Deliver(0));
        world.deliver_all_except(is_copy);
        for choice in [Choice::Commit, Choice::Produce(0)] {
            world.act(ID_OF_V2, 0, choice);
            world.deliver_all_except(is_copy);
        }
        world.deliver_all();
    });
}

/// The response to EndTxn is late, so the producer repeats the request.
#[test]
fn identity_checks_during_a_transition_are_found() {
    find(Mutant::EarlyIdentityCheck, |world| {
        act_all(world, ID_OF_V2, &[Choice::Produce(0), Choice::Produce(0)]);
        for _ in 0..2 {
            world.act(ID_OF_V2, 0, Choice::Commit);
            world.deliver_if(|_| true);
        }
        world.deliver_all();
    });
}
