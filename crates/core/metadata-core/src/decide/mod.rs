//! Command decisions: whether a command is valid, and which events it produces.
//!
//! There is one file per group of commands. Decisions depend only on the state and the command, and
//! do not change the state. Only applying the resulting events changes it.

mod access;
mod broker_configs;
mod brokers;
mod deletions;
mod features;
mod group_configs;
mod isr;
mod partitions;
mod producer_ids;
mod protection;
mod reassignments;
mod tiers;
mod topics;

use common::{Broker, BrokerEpoch, BrokerId, MetadataVersion, Partition};

use crate::{
    Command, CommandOutcome, Event, Rejection, Sender, State,
    election::{ElectionCandidates, ElectionRules, update_leadership},
};

/// The outcome of a command and its events, or the rejection.
pub type Decision = Result<(CommandOutcome, Vec<Event>), Rejection>;

impl State {
    /// Decides what a command does, apart from the feature level and the shares of its sender.
    pub(crate) fn dispatch(&self, sender: &Sender, index: MetadataVersion, command: &Command) -> Decision {
        match command {
            Command::CreateTopic {
                topic_name,
                topic_id,
                num_partitions,
                replication_factor,
                configs,
                assignments,
                placement_seed,
                internal,
            } => topics::NewTopic {
                topic_name,
                topic_id: *topic_id,
                num_partitions: *num_partitions,
                replication_factor: *replication_factor,
                configs,
                assignments: assignments.as_deref(),
                placement_seed: *placement_seed,
                internal: *internal,
            }
            .create(self),
            Command::AlterTopic {
                topic_name,
                topic_id,
                num_partitions,
                configs,
                assignments,
                placement_seed,
            } => {
                topics::check_id(self, topic_name, *topic_id)?;
                let growth = topics::Growth::new(*num_partitions, assignments.as_deref(), *placement_seed);
                topics::alter(self, topic_name, growth, configs)
            }
            Command::AlterBrokerConfigs { broker_id: id, configs } => brokers::configure(self, *id, configs),
            Command::AlterGroupConfigs { group_id: id, configs } => group_configs::alter(self, id, configs),
            Command::DeleteTopic { topic_name, topic_id, time_ms } => {
                topics::check_id(self, topic_name, *topic_id)?;
                deletions::delete(self, sender, topic_name, *time_ms)
            }
            Command::RestoreTopic { topic_id, topic_name, always_inherits } => {
                deletions::restore(self, *topic_id, topic_name, *always_inherits)
            }
            Command::PurgeTopics { topic_ids } => deletions::purge(self, topic_ids),
            Command::RegisterBroker { .. } => brokers::register(self, index, command),
            Command::ExpectBroker { .. } => brokers::expect(self, index, command),
            Command::FenceBrokers { brokers } => brokers::fence(self, brokers),
            Command::UnfenceBroker { broker_id: id, broker_epoch: at } => brokers::unfence(self, *id, *at),
            Command::SetDemotion { broker_id, broker_epoch, demotion } => {
                brokers::set_demotion(self, *broker_id, *broker_epoch, demotion.as_ref())
            }
            Command::DrainBroker { broker_id: id, broker_epoch } => brokers::drain(self, *id, *broker_epoch),
            Command::GrantShutdown { broker_id, broker_epoch, stopping } => {
                brokers::grant_shutdown(self, *broker_id, *broker_epoch, stopping)
            }
            Command::RemoveBroker { broker_id } => brokers::remove(self, *broker_id),
            Command::AlterIsr { broker_id, broker_epoch, changes } => {
                isr::alter(self, *broker_id, *broker_epoch, changes)
            }
            Command::ElectPreferredLeaders { partitions } => partitions::elect_preferred(self, partitions),
            Command::ElectUncleanLeaders { partitions } => partitions::elect_uncleanly(self, partitions),
            Command::ReassignPartitions { moves } => reassignments::reassign(self, moves),
            Command::AllocateProducerIds { broker_id, broker_epoch, first_of_cluster } => {
                producer_ids::allocate(self, *broker_id, *broker_epoch, *first_of_cluster)
            }
            Command::RaiseLeaderEpochs { topic_name, leader_epoch } => {
                partitions::raise_leader_epochs(self, topic_name, *leader_epoch)
            }
            Command::PublishTier { broker_id, broker_epoch, change } => {
                tiers::publish(self, *broker_id, *broker_epoch, change)
            }
            Command::AlterAcls { added, removed } => access::alter_acls(self, added, removed),
            Command::AlterUser { name, change } => access::alter_user(self, name, change),
            Command::AlterQuotas { entity, limits } => access::alter_quotas(self, entity, limits),
            Command::AssignQuorumId { .. } if self.quorum_id.is_some() => done(Vec::new()),
            &Command::AssignQuorumId { quorum_id } => done(vec![Event::QuorumIdAssigned { quorum_id }]),
            Command::SetFeatureLevel { level, level_max } => features::set_level(self, *level, *level_max),
        }
    }

    /// Returns the broker if the request carries its current epoch.
    fn current_broker(&self, broker_id: BrokerId, given: BrokerEpoch) -> Result<&Broker, Rejection> {
        let broker = self.broker(broker_id).ok_or(Rejection::UnknownBroker { broker_id })?;
        if broker.broker_epoch == given {
            return Ok(broker);
        }
        Err(Rejection::StaleBrokerEpoch { broker_id, given, current: broker.broker_epoch })
    }
}

/// Returns the state's brokers as election candidates. `is_online` determines which of them are
/// ONLINE.
fn candidates<'a>(state: &'a State, is_online: &'a dyn Fn(BrokerId) -> bool) -> ElectionCandidates<'a> {
    ElectionCandidates { brokers: &state.brokers, is_online }
}

/// Replaces a demoted leader, which the end of a move can select.
fn with_best_leader(state: &State, rules: ElectionRules, partition: Partition) -> Partition {
    let is_online = |id| state.brokers.is_online(id);
    let demoted = partition.leader.and_then(|id| state.brokers.impairment(id));
    demoted
        .and_then(|_| update_leadership(&partition, rules, candidates(state, &is_online)))
        .unwrap_or(partition)
}

/// The decision for a command whose outcome only reports whether anything changed.
fn done(events: Vec<Event>) -> Decision {
    Ok((CommandOutcome::Done { changed: !events.is_empty() }, events))
}

fn check_limit(what: &str, value: usize, max: usize) -> Result<(), Rejection> {
    if value <= max {
        return Ok(());
    }
    Err(Rejection::LimitExceeded { what: what.to_owned(), value: value as u64, bound: max as u64 })
}
