//! Advances a cluster until its script ends.

use std::{cell::Cell, pin::Pin, rc::Rc};

use runtime::clock::as_ms;
use settings::services_json::ClusterConfig;

use super::sim_cluster::{FOREVER_MS, SimCluster};
use crate::{child, entropy, plan::Plan, simulation::Simulation};

/// The script of a scenario.
pub(super) type Script = Box<dyn FnOnce(SimCluster) -> Pin<Box<dyn Future<Output = ()>>> + Send>;

/// Runs a script. Returns the hash of all events.
///
/// # Errors
/// Returns the last events and the reason if the scenario fails.
pub(super) fn run(seed: u64, nodes: u16, script: Script) -> Result<u64, String> {
    let directory = child::temporary_directory();
    let directory = directory.map_err(|error| format!("cannot create a directory: {error}"))?;
    // With seeded names, the directories of scenarios would collide, and retries would use entropy.
    entropy::seed(seed);
    let plan = calm_plan(seed, nodes);
    let mut simulation = Simulation::new(&plan, directory.path())?;
    for machine in &mut simulation.machines {
        machine.restart_pause_ms = FOREVER_MS;
    }
    let cluster = SimCluster::new(&plan, directory.path());
    match drive(&mut simulation, &cluster, script) {
        Ok(()) => Ok(simulation.events.hash([simulation.network.hash()])),
        Err(reason) => {
            let events = std::mem::take(&mut simulation.events).into_last().join("\n");
            Err(format!("last events:\n{events}\nfailed at {} ms: {reason}", simulation.now_ms))
        }
    }
}

fn drive(simulation: &mut Simulation<'_>, cluster: &SimCluster, script: Script) -> Result<(), String> {
    let has_ended = Rc::new(Cell::new(false));
    let main = {
        let cluster = cluster.clone();
        let has_ended = Rc::clone(&has_ended);
        async move {
            cluster.wait_for_controller().await;
            script(cluster).await;
            has_ended.set(true);
        }
    };
    simulation.clients.start_script(main).map_err(|error| format!("cannot start a runtime: {error}"))?;
    while !has_ended.get() {
        if simulation.now_ms >= cluster.deadline_ms() {
            return Err("the script does not end".to_owned());
        }
        simulation.step().map_err(|failure| failure.message)?;
        cluster.apply_changes(simulation);
    }
    Ok(())
}

/// Returns a plan without brokers, clients and faults, and with the default timings. Each message
/// and each commit takes 1 ms.
fn calm_plan(seed: u64, nodes: u16) -> Plan {
    let defaults = ClusterConfig::local(nodes, 0).broker;
    Plan {
        seed,
        nodes,
        brokers: 0,
        latency_ms: (1, 1),
        wakeup_delay_ms: 0,
        commit_ms: 1,
        snapshot_entries: 50_000,
        session_ms: as_ms(defaults.session_timeout),
        leader_rebalance_ms: as_ms(defaults.leader_rebalance),
        replaced_node: None,
        faults: Vec::new(),
        triggered_faults: Vec::new(),
        // The other fields describe the brokers and clients of a seed, which do not run here.
        ..Plan::from_seed(0)
    }
}
