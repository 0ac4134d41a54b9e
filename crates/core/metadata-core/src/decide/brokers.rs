//! Commands for brokers: registration and status changes.

use std::collections::BTreeMap;

use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, CollectTree, Demotion, DirectoryId, DirectoryStamp,
    IncarnationId, Listener, MetadataVersion, Partition,
    limits::{
        BROKER_HOST_BYTES_MAX, BROKER_RACK_BYTES_MAX, BROKERS_MAX, DIRECTORY_STAMPS_MAX, LISTENERS_MAX,
    },
};
use uuid::Uuid;

pub(super) use super::broker_configs::configure;
use super::{
    Decision, candidates, check_limit,
    deletions::check_other_replicas,
    done,
    partitions::{change_in, topics_of},
};
use crate::{
    Command, CommandOutcome, Event, Rejection, State,
    election::{ElectionCandidates, ElectionRules, avoid_impaired, remove_lost_replica, update_leadership},
};

/// Registers a broker process.
///
/// - A new id is registered.
/// - If the current incarnation registers again, it keeps its epoch and status, and its addresses
///   are updated.
/// - A different incarnation replaces the current one, unless the current one is still alive.
///   Partitions treat this as the old process stopping and a new one starting. The broker leaves
///   ISRs that have other ONLINE members, because it may have lost unsynced writes. Where it
///   remains the leader, a new leader epoch fences its previous incarnation (KAFKA-18106).
/// - An incarnation with another disk (KIP-858), or with an older copy of the disk, lacks
///   acknowledged records. It leaves every ISR, even as the last member.
///
/// Commands other than [`Command::RegisterBroker`] have no effect.
pub(super) fn register(state: &State, index: MetadataVersion, command: &Command) -> Decision {
    let Command::RegisterBroker {
        broker_id,
        incarnation_id,
        host,
        port,
        kafka_port,
        listeners,
        rack,
        remote_storage,
        capacity,
        directory_id,
        public_key,
        directory_stamps,
        previous_is_gone,
    } = command
    else {
        return done(Vec::new());
    };
    let broker = Broker {
        broker_id: *broker_id,
        broker_epoch: BrokerEpoch(index.0.cast_signed()),
        incarnation_id: *incarnation_id,
        directory_id: *directory_id,
        directory_stamp: directory_stamps.last().copied(),
        disk_lost_at: None,
        demotion: None,
        public_key: *public_key,
        host: host.clone(),
        port: *port,
        kafka_port: first_port(listeners).or(*kafka_port),
        listeners: listeners.clone(),
        rack: rack.clone(),
        remote_storage: *remote_storage,
        capacity: *capacity,
        status: BrokerStatus::Online,
    };
    replace(state, broker, directory_stamps, *previous_is_gone)
}

/// Registers `broker`, replacing the process that currently holds its id.
fn replace(state: &State, broker: Broker, stamps: &[DirectoryStamp], previous_is_gone: bool) -> Decision {
    validate(&broker)?;
    check_limit("stamps of a data directory", stamps.len(), DIRECTORY_STAMPS_MAX)?;
    let id = broker.broker_id;
    let Some(current) = state.broker(id) else {
        check_limit("registered brokers", state.broker_count() + 1, BROKERS_MAX)?;
        return registration_decision(broker, Vec::new());
    };
    if current.incarnation_id == broker.incarnation_id {
        return update_registration(current, broker);
    }
    if current.status != BrokerStatus::Offline && !previous_is_gone {
        return Err(Rejection::DuplicateBrokerId { broker_id: id, broker_epoch: current.broker_epoch });
    }
    let disk_lost = current.directory_id.is_some() && current.directory_id != broker.directory_id
        || is_older_copy(current, stamps);
    let disk_lost_at = if disk_lost { Some(broker.broker_epoch) } else { current.disk_lost_at };
    let is_other_online = |other| other != id && state.brokers.is_online(other);
    let is_online = |other| other == id || state.brokers.is_online(other);
    let restart = |rules: ElectionRules, partition: &Partition| {
        let others = candidates(state, &is_other_online);
        // If the broker is the last ISR member, it comes back immediately, so electing a replica
        // that may lack records would lose data needlessly.
        let without = if disk_lost {
            let lost = remove_lost_replica(partition, rules, id);
            update_leadership(lost.as_ref().unwrap_or(partition), rules, others).or(lost)
        } else {
            update_leadership(partition, rules.clean(), others)
        };
        let all = candidates(state, &is_online);
        update_leadership(without.as_ref().unwrap_or(partition), rules, all).or(without)
    };
    let partitions = change_in(state, state.partitions.topics_of(id), restart);
    registration_decision(Broker { disk_lost_at, ..broker }, partitions)
}

/// Whether the stamps come from a copy of the data directory that predates the last known stamp.
///
/// Scripts that register a broker send no stamps. In that case an older copy cannot be detected,
/// either in this registration or in the next one.
fn is_older_copy(current: &Broker, stamps: &[DirectoryStamp]) -> bool {
    current.directory_stamp.is_some_and(|last| !stamps.is_empty() && !stamps.contains(&last))
}

/// Adds a configured broker that has never registered, with status OFFLINE. Its first process takes
/// over the id.
///
/// Commands other than [`Command::ExpectBroker`] have no effect.
pub(super) fn expect(state: &State, index: MetadataVersion, command: &Command) -> Decision {
    let Command::ExpectBroker { broker_id, host, port, kafka_port, listeners, rack } = command else {
        return done(Vec::new());
    };
    if state.broker(*broker_id).is_some() {
        return done(Vec::new());
    }
    let broker = Broker {
        broker_id: *broker_id,
        broker_epoch: BrokerEpoch(index.0.cast_signed()),
        incarnation_id: IncarnationId(Uuid::nil()),
        directory_id: None,
        directory_stamp: None,
        disk_lost_at: None,
        demotion: None,
        public_key: None,
        host: host.clone(),
        port: *port,
        kafka_port: first_port(listeners).or(*kafka_port),
        listeners: listeners.clone(),
        rack: rack.clone(),
        remote_storage: false,
        capacity: None,
        status: BrokerStatus::Offline,
    };
    validate(&broker)?;
    check_limit("registered brokers", state.broker_count() + 1, BROKERS_MAX)?;
    done(vec![Event::BrokerRegistered { broker }])
}

fn update_registration(current: &Broker, broker: Broker) -> Decision {
    if current.directory_id != broker.directory_id {
        let format_id = |id: Option<DirectoryId>| id.map_or_else(|| "none".to_owned(), |id| id.to_string());
        return Err(Rejection::InvalidRegistration {
            detail: format!(
                "broker {}: directory id is {}, but this process registered with {}",
                broker.broker_id,
                format_id(broker.directory_id),
                format_id(current.directory_id)
            ),
        });
    }
    let Broker { broker_epoch, status, disk_lost_at, .. } = *current;
    let directory_stamp = broker.directory_stamp.or(current.directory_stamp);
    let demotion = current.demotion.clone();
    let updated = Broker { broker_epoch, status, directory_stamp, disk_lost_at, demotion, ..broker };
    if updated == *current {
        return Ok((CommandOutcome::Broker { broker: updated }, Vec::new()));
    }
    registration_decision(updated, Vec::new())
}

fn registration_decision(broker: Broker, partitions: Vec<Event>) -> Decision {
    let mut events = vec![Event::BrokerRegistered { broker: broker.clone() }];
    events.extend(partitions);
    Ok((CommandOutcome::Broker { broker }, events))
}

fn first_port(listeners: &[Listener]) -> Option<u16> {
    listeners.first().map(|listener| listener.port)
}

fn validate(broker: &Broker) -> Result<(), Rejection> {
    let invalid = |detail| Err(Rejection::InvalidRegistration { detail });
    let Broker { broker_id, host, port, kafka_port, rack, .. } = broker;
    if broker_id.0 < 0 {
        return invalid(format!("broker id {broker_id} is negative"));
    }
    validate_host(*broker_id, host)?;
    validate_listeners(*broker_id, &broker.listeners)?;
    if *port == 0 || *kafka_port == Some(0) {
        return invalid(format!("broker {broker_id}: the port must not be 0"));
    }
    match rack {
        Some(rack) if rack.is_empty() || rack.len() > BROKER_RACK_BYTES_MAX => {
            let length = rack.len();
            invalid(format!(
                "broker {broker_id}: rack is {length} bytes long; it must be 1 to {BROKER_RACK_BYTES_MAX} \
                 bytes"
            ))
        }
        Some(rack) if rack.contains(char::is_control) => {
            invalid(format!("broker {broker_id}: rack {rack:?} contains a control character"))
        }
        _ => Ok(()),
    }
}

/// Checks the Kafka listeners of a registration. Clients find a listener by its name.
fn validate_listeners(broker_id: BrokerId, listeners: &[Listener]) -> Result<(), Rejection> {
    let invalid = |detail| Err(Rejection::InvalidRegistration { detail });
    check_limit("listeners of a broker", listeners.len(), LISTENERS_MAX)?;
    for (position, listener) in listeners.iter().enumerate() {
        let name = &listener.name;
        validate_host(broker_id, &listener.host)?;
        if listener.port == 0 {
            return invalid(format!("broker {broker_id}: the port of listener {name} must not be 0"));
        }
        if listeners.iter().take(position).any(|other| other.name == *name) {
            return invalid(format!("broker {broker_id}: two listeners have the name {name}"));
        }
    }
    Ok(())
}

fn validate_host(broker_id: BrokerId, host: &str) -> Result<(), Rejection> {
    let invalid = |detail| Err(Rejection::InvalidRegistration { detail });
    if host.is_empty() || host.len() > BROKER_HOST_BYTES_MAX {
        let length = host.len();
        return invalid(format!(
            "broker {broker_id}: host is {length} bytes long; it must be 1 to {BROKER_HOST_BYTES_MAX} bytes"
        ));
    }
    // The host becomes part of URLs, so it must not contain characters that end the host part.
    let is_allowed =
        |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':' | '[' | ']' | '%');
    if let Some(character) = host.chars().find(|c| !is_allowed(*c)) {
        return invalid(format!(
            "broker {broker_id}: host contains {character:?}; it must be a name or an address"
        ));
    }
    Ok(())
}

/// Fences brokers whose epochs have not changed. Their partitions get new leaders in a single step,
/// however many brokers are fenced.
pub(super) fn fence(state: &State, brokers: &[(BrokerId, BrokerEpoch)]) -> Decision {
    check_limit("brokers in one command", brokers.len(), BROKERS_MAX)?;
    let current = brokers.iter().filter_map(|(id, epoch)| state.current_broker(*id, *epoch).ok());
    let leaving = current.filter(|broker| broker.status != BrokerStatus::Offline);
    change_status(state, leaving, BrokerStatus::Offline)
}

/// Removes a stopping broker from leadership and ISRs while it is still fetching from its leaders.
pub(super) fn drain(state: &State, broker_id: BrokerId, broker_epoch: BrokerEpoch) -> Decision {
    let broker = state.current_broker(broker_id, broker_epoch)?;
    let leaving = Some(broker).filter(|broker| broker.status == BrokerStatus::Online);
    change_status(state, leaving, BrokerStatus::Draining)
}

/// Drains a broker unless it must wait. The drain removes it from the ISRs in the same step, so
/// the next request for a broker with one of the same partitions is not granted.
pub(super) fn grant_shutdown(
    state: &State,
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    stopping: &[(BrokerId, BrokerEpoch)],
) -> Decision {
    check_limit("brokers in one command", stopping.len(), BROKERS_MAX)?;
    state.current_broker(broker_id, broker_epoch)?;
    match state.check_shutdown(broker_id, stopping) {
        Ok(_) => drain(state, broker_id, broker_epoch),
        Err(_) => done(Vec::new()),
    }
}

/// Changes the status of ONLINE brokers. They stop leading all partitions and leave the ISRs that
/// have other members.
fn change_status<'a>(
    state: &'a State,
    leaving: impl IntoIterator<Item = &'a Broker>,
    status: BrokerStatus,
) -> Decision {
    let leaving: BTreeMap<_, _> = leaving.into_iter().map(|broker| (broker.broker_id, broker)).collect_tree();
    let remains_online = |id| !leaving.contains_key(&id) && state.brokers.is_online(id);
    let mut events: Vec<_> = leaving.values().map(|broker| status_changed(broker, status)).collect();
    let topics = topics_of(state, leaving.keys().copied());
    let candidates = candidates(state, &remains_online);
    events
        .extend(change_in(state, topics, |rules, partition| update_leadership(partition, rules, candidates)));
    done(events)
}

/// Marks a fenced broker as ONLINE. It becomes the leader of the partitions that were waiting for
/// it. For other partitions, it has to catch up before it joins the ISR.
pub(super) fn unfence(state: &State, broker_id: BrokerId, broker_epoch: BrokerEpoch) -> Decision {
    let broker = state.current_broker(broker_id, broker_epoch)?;
    if broker.status != BrokerStatus::Offline {
        return done(Vec::new());
    }
    let is_online = |id| id == broker_id || state.brokers.is_online(id);
    let mut events = vec![status_changed(broker, BrokerStatus::Online)];
    let candidates = candidates(state, &is_online);
    events.extend(change_in(state, state.partitions.topics_of(broker_id), |rules, partition| {
        update_leadership(partition, rules, candidates)
    }));
    done(events)
}

/// Demotes or restores a broker. A restored one joins the ISRs when their leaders propose it.
pub(super) fn set_demotion(
    state: &State,
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    demotion: Option<&Demotion>,
) -> Decision {
    let broker = state.current_broker(broker_id, broker_epoch)?;
    if broker.demotion.as_deref() == demotion {
        return done(Vec::new());
    }
    let mut brokers = state.brokers.clone();
    brokers.insert(Broker { demotion: demotion.cloned().map(Box::new), ..broker.clone() });
    let is_online = |id| brokers.is_online(id);
    let candidates = ElectionCandidates { brokers: &brokers, is_online: &is_online };
    let mut events =
        vec![Event::BrokerDemotionChanged { broker_id, broker_epoch, demotion: demotion.cloned() }];
    events.extend(change_in(state, state.partitions.topics_of(broker_id), |rules, partition| {
        avoid_impaired(partition, rules, candidates)
    }));
    done(events)
}

fn status_changed(broker: &Broker, status: BrokerStatus) -> Event {
    Event::BrokerStatusChanged { broker_id: broker.broker_id, broker_epoch: broker.broker_epoch, status }
}

/// Removes a broker without replicas.
pub(super) fn remove(state: &State, broker_id: BrokerId) -> Decision {
    state.broker(broker_id).ok_or(Rejection::UnknownBroker { broker_id })?;
    let replicas = state.replica_partitions(broker_id);
    if replicas > 0 {
        return Err(Rejection::BrokerHoldsReplicas { broker_id, replicas });
    }
    check_other_replicas(state, broker_id)?;
    done(vec![Event::BrokerRemoved { broker_id }])
}
