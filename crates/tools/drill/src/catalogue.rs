//! The drills of `dmq drill`.

use local_cluster::ClusterSpec;

use crate::{
    cluster::BlockedTraffic,
    definition::Drill,
    drills::{
        brokers, controller, network, partition_leaders, quorum, random_kills, rolling_restart, slow_disk,
    },
    records::workload::RecordLoad,
};

/// Returns all drills, in the order of `dmq drill list`.
pub fn catalogue() -> Vec<Drill> {
    vec![
        Drill::new("kill-controller", "Kill the controller; another node must take over", |run, _| {
            Box::pin(controller::kill(run))
        }),
        Drill::new(
            "pause-controller",
            "Pause the controller until another node takes over; after it resumes, it must refuse \
             all writes",
            |run, _| Box::pin(controller::pause(run)),
        ),
        Drill::new(
            "stop-controller",
            "Stop the controller with SIGTERM; it must transfer leadership first",
            |run, _| Box::pin(controller::stop(run)),
        ),
        Drill::new(
            "restart-old-controller",
            "Kill the controller and restart it immediately; it must not lead without a new \
             election",
            |run, _| Box::pin(controller::restart(run)),
        ),
        Drill::new(
            "partition-controller",
            "Disconnect the controller from the other nodes, but not from clients (temporary \
             clusters only)",
            |run, _| Box::pin(controller::disconnect(run)),
        )
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "kill-broker",
            "Kill a broker; it must become OFFLINE, and its partitions must get new leaders",
            |run, _| Box::pin(brokers::kill(run)),
        ),
        Drill::new(
            "kill-partition-leader",
            "Kill a broker that leads partitions; no acknowledged record may be lost",
            |run, _| Box::pin(partition_leaders::kill(run)),
        )
        .records(RecordLoad::LIGHT),
        Drill::new(
            "pause-partition-leader",
            "Pause a broker that leads partitions until other brokers take over; its pending \
             writes must not be acknowledged",
            |run, _| Box::pin(partition_leaders::pause(run)),
        )
        .records(RecordLoad::LIGHT),
        Drill::new(
            "partition-broker",
            "Disconnect a broker that leads partitions from the controllers, but not from clients \
             (temporary clusters only)",
            |run, _| Box::pin(network::disconnect_from_controllers(run)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "partition-broker-from-peers",
            "Disconnect a broker that leads partitions from the other brokers, but not from \
             controllers and clients (temporary clusters only)",
            |run, _| Box::pin(network::block_peers(run, BlockedTraffic::Both)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "mute-broker",
            "Block everything that a broker sends to other brokers (temporary clusters only)",
            |run, _| Box::pin(network::block_peers(run, BlockedTraffic::Outgoing)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "deafen-broker",
            "Block everything that other brokers send to a broker (temporary clusters only)",
            |run, _| Box::pin(network::block_peers(run, BlockedTraffic::Incoming)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "isolate-broker",
            "Disconnect a broker that leads partitions from the other brokers and the \
             controllers, but not from clients (temporary clusters only)",
            |run, _| Box::pin(network::disconnect_from_cluster(run)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(with_fault_proxies),
        Drill::new(
            "slow-disk",
            "Add 200 ms to each sync of a broker; writes must become fast again without it \
             (temporary clusters only)",
            |run, _| Box::pin(slow_disk::slow_down(run)),
        )
        .records(RecordLoad::LIGHT)
        .temporary_cluster(slow_disk::prepare),
        Drill::new(
            "kill-all-brokers",
            "Kill all brokers at once and restart them; all acknowledged records must be on disk",
            |run, _| Box::pin(partition_leaders::kill_all(run)),
        )
        .records(RecordLoad::LIGHT),
        Drill::new(
            "kill-random-brokers",
            "Kill random brokers at random moments, `--times` times in one run; then kill all at \
             once",
            |run, options| Box::pin(random_kills::kill(run, options.times, random_kills::Moves::No)),
        )
        .records(RecordLoad::HEAVY)
        .single_run(),
        Drill::new(
            "kill-while-moving",
            "Kill random brokers while partitions move between brokers (at least four brokers)",
            |run, options| Box::pin(random_kills::kill(run, options.times, random_kills::Moves::Yes)),
        )
        .records(RecordLoad::HEAVY)
        .single_run(),
        Drill::new(
            "quorum-loss",
            "Kill a majority of the nodes, but not the controller; writes must fail clearly, \
             reads must continue",
            |run, _| Box::pin(quorum::lose(run)),
        ),
        Drill::new(
            "quorum-restore",
            "Kill a majority of the nodes, including the controller, and restart them",
            |run, _| Box::pin(quorum::restore(run)),
        ),
        Drill::new(
            "kill-minority",
            "Kill as many metadata nodes as the quorum tolerates, including the controller (two \
             of five with `--nodes 5`)",
            |run, _| Box::pin(quorum::kill_minority(run)),
        ),
        Drill::new(
            "kill-all-nodes",
            "Kill all metadata nodes and restart them; all acknowledged writes must be on disk",
            |run, _| Box::pin(quorum::restart_all(run)),
        ),
        Drill::new(
            "pause-follower",
            "Pause a metadata node that is not the controller; writes must not wait for it",
            |run, _| Box::pin(quorum::pause_follower(run)),
        ),
        Drill::new("rolling-restart", "Stop and start every process in turn", |run, _| {
            Box::pin(rolling_restart::restart(run))
        })
        .records(RecordLoad::LIGHT),
    ]
}

/// Prepares a cluster for network faults. Disconnected brokers leave the ISRs after 3 s.
pub fn with_fault_proxies(spec: &mut ClusterSpec) {
    spec.fault_proxies = true;
    spec.settings.push("replica.lag.time.max.ms=3000".to_owned());
}
