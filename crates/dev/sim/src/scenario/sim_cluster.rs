//! [`SimCluster`]: the servers and the network, as the script of a scenario controls them.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    fs,
    net::Ipv4Addr,
    panic::Location,
    path::{Path, PathBuf},
    rc::Rc,
};

use broker::Settings;
use kafka_client::Address;
use metadata_client::{Call, HttpClient, HttpRequest, MetadataClient, MetadataClientOptions, api};
use metadata_node::simulation::{MemoryDatabase, MemoryFault, NodeState};
use settings::services_json::ClusterConfig;
use tokio::sync::oneshot;

use super::eventually;
use crate::{
    cluster::{self, CLIENTS, KAFKA_PORT, address},
    faults::{Fault, PlannedFault},
    gray_failures::GrayFailure,
    invariants::Invariants,
    machine::Machine,
    plan::Plan,
    servers::{BrokerFiles, BrokerServer, MetadataServer, Server, broker::load_settings},
    simulation::Simulation,
    usage::{CpuUsage, Usage},
};

/// The duration of a fault that only the script ends.
pub(super) const FOREVER_MS: u64 = u64::MAX / 2;

/// A script that runs for longer than this fails. It probably waits for an event that never occurs.
const DURATION_MAX_MS: u64 = 11 * 60 * 1_000;

type Change = Box<dyn FnOnce(&mut Simulation<'_>)>;

/// A simulated cluster. Clones control the same cluster.
///
/// Servers are identified by their ids: metadata nodes from 1, brokers usually from 101. A server
/// that has stopped or crashed stays down until the script starts it again. Each change takes
/// effect in the next millisecond. All methods panic if they cannot do their work.
#[derive(Clone)]
pub struct SimCluster {
    /// The changes for the end of this step. The script runs inside of a step, where it cannot end
    /// the runtime of another host.
    changes: Rc<RefCell<Vec<Change>>>,
    deadline_ms: Rc<Cell<u64>>,
    config: ClusterConfig,
    directory: PathBuf,
    metadata: MetadataClient,
}

impl SimCluster {
    pub(super) fn new(plan: &Plan, directory: &Path) -> Self {
        let config = cluster::config(plan);
        let metadata = MetadataClient::new(
            HttpClient::default(),
            config.metadata_urls(),
            MetadataClientOptions::default(),
        );
        let deadline_ms = Rc::new(Cell::new(DURATION_MAX_MS));
        Self { changes: Rc::default(), deadline_ms, config, directory: directory.to_owned(), metadata }
    }

    /// Returns the time at which the script must have ended.
    pub(super) fn deadline_ms(&self) -> u64 {
        self.deadline_ms.get()
    }

    /// Lets the script run for this much longer.
    pub fn extend_deadline(&self, by_ms: u64) {
        self.deadline_ms.update(|deadline_ms| deadline_ms + by_ms);
    }

    /// Advances the wall clock and the monotonic clock of all hosts in one step. The servers and
    /// the clients see a pause, so `RunningClock` does not advance.
    pub async fn skip_time(&self, ms: u64) {
        self.extend_deadline(ms);
        self.fault(format!("{ms} ms are skipped"), move |simulation| {
            simulation.now_ms += ms;
            simulation.clients.skip(ms);
            simulation.machines.iter_mut().for_each(|machine| machine.host.skip(ms));
        })
        .await;
    }

    /// Returns the work of the hosts since the previous call. The next call will report the CPU
    /// time of the servers in `timed`, which costs two system calls for each in each step.
    pub async fn take_usage(&self, timed: &[u16]) -> Usage {
        let timed = timed.to_vec();
        self.change(move |simulation| {
            let cpu = simulation.machines.iter_mut().filter_map(|machine| {
                let next = timed.contains(&machine.id).then(CpuUsage::default);
                Some((machine.id, std::mem::replace(&mut machine.host.cpu, next)?))
            });
            let cpu = cpu.collect();
            let ids: BTreeMap<_, _> = simulation.machines.iter().map(|it| (address(it.id), it.id)).collect();
            let links = simulation.network.take_usage().into_iter();
            let links =
                links.filter_map(|((from, to), usage)| Some(((*ids.get(&from)?, *ids.get(&to)?), usage)));
            Usage { links: links.collect(), cpu }
        })
        .await
    }

    /// Returns the controller and its state, without a request that would add to its work.
    pub async fn observe_controller(&self) -> Option<(u16, NodeState)> {
        self.change(|simulation| {
            let states =
                simulation.machines.iter().filter_map(|machine| Some((machine.id, machine.state()?)));
            states.filter(|(_, state)| state.is_leader).max_by_key(|(_, state)| state.term)
        })
        .await
    }

    /// Applies the changes that the script has requested in the last step.
    pub(super) fn apply_changes(&self, simulation: &mut Simulation<'_>) {
        for change in self.changes.take() {
            change(simulation);
        }
    }

    /// Waits until the first controller has raised the feature level of the new cluster.
    pub(super) async fn wait_for_controller(&self) {
        eventually("the cluster has the highest feature level", async || {
            let features = self.metadata.call(&api::latest_feature_level()).await;
            features.is_ok_and(|features| features.level == features.max_level)
        })
        .await;
    }

    /// Returns the base URL of a server's REST API.
    pub fn url(&self, server: u16) -> String {
        cluster::url(server)
    }

    /// Returns the address of a broker's default Kafka listener.
    pub fn kafka_address(&self, broker: u16) -> Address {
        Address::new(address(broker).to_string(), KAFKA_PORT)
    }

    /// Returns the IP address of all clients, including the script.
    pub fn client_address(&self) -> Ipv4Addr {
        CLIENTS
    }

    /// Lets new connections of the clients come from the loopback address. Without TLS, servers
    /// accept passwords only from there.
    pub async fn make_clients_local(&self) {
        self.change(|simulation| simulation.network.make_local(CLIENTS)).await;
    }

    /// Returns the real directory with the small files of a broker. Its logs are in memory.
    pub fn data_dir(&self, broker: u16) -> PathBuf {
        self.directory.join(format!("broker-{broker}"))
    }

    /// Sends a request to the metadata nodes. It must succeed.
    #[track_caller]
    pub fn call<T>(&self, call: Call<T>) -> impl Future<Output = T> {
        let caller = Location::caller();
        async move { self.metadata.call(&call).await.unwrap_or_else(|error| panic!("{caller}: {error}")) }
    }

    /// Starts brokers, and waits until they are ready. `set` contains settings as `name=value`.
    ///
    /// The internal topics that they create have at most as many replicas as this call starts
    /// brokers. A broker that has run before keeps its data.
    pub async fn start_brokers(&self, brokers: &[u16], set: &[&str]) {
        for id in brokers {
            self.launch_broker(Settings { brokers: brokers.len(), ..self.broker_settings(*id, set) }).await;
        }
        for id in brokers {
            self.wait_until_ready(*id).await;
        }
    }

    /// Returns the default settings of a single broker, for [`SimCluster::launch_broker`].
    pub fn broker_settings(&self, broker: u16, set: &[&str]) -> Settings {
        let config = ClusterConfig { brokers: vec![cluster::broker_entry(broker)], ..self.config.clone() };
        let services = self.directory.join(format!("services-{broker}.json"));
        fs::write(&services, config.to_json()).expect("the directory of the scenario is writable");
        let set = set.iter().map(|setting| (*setting).to_owned()).collect();
        load_settings(broker, &services, &self.data_dir(broker), set)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    /// Starts a broker with any settings. Does not wait for it.
    pub async fn launch_broker(&self, settings: Settings) {
        let id = u16::try_from(settings.broker_id.0).expect("the id of a broker is part of its address");
        self.change(move |simulation| {
            if simulation.machines.iter().any(|machine| machine.id == id) {
                broker(simulation, id).settings = settings;
                return start(simulation, id);
            }
            let server = BrokerServer::new(id, simulation.plan, settings, simulation.synced.clone());
            let mut machine =
                Machine::new(id, address(id), &simulation.network, Server::Broker(Box::new(server)));
            machine.restart_pause_ms = FOREVER_MS;
            simulation.machines.push(machine);
        })
        .await;
    }

    /// Waits until a server is ready and has a controller.
    pub async fn wait_until_ready(&self, server: u16) {
        let request = HttpRequest::get(format!("{}{}", self.url(server), http_api::routes::READYZ.path));
        eventually(&format!("{server} is ready"), async || {
            let response = self.metadata.http().send(request.clone()).await.ok();
            let readiness = response.and_then(|it| it.json::<http_api::Readiness>().ok());
            readiness.is_some_and(|it| it.ready && it.is_connected())
        })
        .await;
    }

    /// Starts a server again, with its previous settings. Does not wait for it.
    pub async fn start(&self, server: u16) {
        self.change(move |simulation| start(simulation, server)).await;
    }

    /// Shuts a server down, as SIGTERM does, and waits until it has ended without an error.
    pub async fn stop(&self, server: u16) {
        self.fault(format!("{server} shuts down"), move |simulation| machine(simulation, server).shut_down())
            .await;
        let is_running = move |simulation: &mut Simulation<'_>| machine(simulation, server).host.is_running();
        while self.change(is_running).await {}
    }

    /// Shuts a server down, starts it again, and waits until it is ready.
    pub async fn restart(&self, server: u16) {
        self.stop(server).await;
        self.start(server).await;
        self.wait_until_ready(server).await;
    }

    /// Kills the process of a server, as SIGKILL does.
    pub async fn crash(&self, server: u16) {
        self.fault(format!("{server} crashes"), move |simulation| {
            let now_ms = simulation.now_ms;
            machine(simulation, server).crash(now_ms, FOREVER_MS);
        })
        .await;
    }

    /// Cuts the power of a server, which loses data that was not synced.
    pub async fn cut_power(&self, server: u16) {
        self.fault(format!("{server} loses power"), move |simulation| {
            let now_ms = simulation.now_ms;
            machine(simulation, server).cut_power(now_ms, FOREVER_MS);
        })
        .await;
    }

    /// Kills the only metadata node, and starts it with an empty database or its own one again.
    pub async fn restart_with_database(&self, node: u16, is_empty: bool) {
        self.crash(node).await;
        self.fault(format!("{node} gets another database"), move |simulation| {
            // The terms and indexes of two quorums are unrelated.
            simulation.invariants = Invariants::new(simulation.plan.steady_brokers());
            let server = &mut machine(simulation, node).server;
            if is_empty { server.replace_database() } else { server.return_database() }
        })
        .await;
        self.start(node).await;
    }

    /// Returns a copy of a metadata node's database.
    pub async fn copy_database(&self, node: u16) -> MemoryDatabase {
        self.change(move |simulation| metadata_node(simulation, node).database().copy()).await
    }

    /// Kills the only metadata node, and starts it with a copy of its database. From then on, it
    /// takes a snapshot every `snapshot_entries` entries.
    pub async fn restore_database(&self, node: u16, copy: MemoryDatabase, snapshot_entries: u64) {
        self.crash(node).await;
        self.fault(format!("the database of {node} is restored"), move |simulation| {
            simulation.invariants = Invariants::new(simulation.plan.steady_brokers());
            metadata_node(simulation, node).restore_database(copy, snapshot_entries);
        })
        .await;
        self.start(node).await;
    }

    /// Pauses the process of a server, as SIGSTOP does. Does not wait until it resumes.
    pub async fn pause(&self, server: u16, for_ms: u64) {
        self.fault(format!("{server} pauses for {for_ms} ms"), move |simulation| {
            let until_ms = simulation.now_ms + for_ms;
            machine(simulation, server).pause(until_ms);
        })
        .await;
    }

    /// Holds back all data between two servers, until [`SimCluster::heal`].
    pub async fn partition(&self, one: u16, other: u16) {
        let event = format!("{one} is separated from {other}");
        self.fault(event, move |simulation| separate(simulation, one, other)).await;
    }

    /// Separates a server from all others, until [`SimCluster::heal`]. Clients still reach it.
    pub async fn isolate(&self, server: u16) {
        self.fault(format!("{server} is isolated"), move |simulation| {
            for other in simulation.machines.iter().filter(|machine| machine.id != server) {
                separate(simulation, server, other.id);
            }
        })
        .await;
    }

    /// Makes a broker slow or half connected for a while. Does not wait for the end.
    pub async fn impair(&self, broker: u16, failure: GrayFailure, for_ms: u64) {
        self.apply(broker, failure.lasting(for_ms)).await;
    }

    /// Lets each commit of a metadata node take longer for a while.
    pub async fn slow_down_database(&self, node: u16, commit_ms: u64, for_ms: u64) {
        self.apply(node, Fault::SlowDisk { commit_ms, for_ms }).await;
    }

    async fn apply(&self, server: u16, fault: Fault) {
        let applied = self.change(move |simulation| {
            simulation.apply(&PlannedFault { at_ms: simulation.now_ms, server, fault })
        });
        applied.await.expect("the fault changes no files");
    }

    /// Ends all faults of the network. The data that was held back arrives.
    pub async fn heal(&self) {
        self.fault("the network is healed".to_owned(), |simulation| simulation.network.repair()).await;
    }

    /// Lets the wall clock of a server jump.
    pub async fn move_clock(&self, server: u16, by_ms: i64) {
        let event = format!("the clock of {server} jumps by {by_ms} ms");
        self.fault(event, move |simulation| machine(simulation, server).host.move_clock(by_ms)).await;
    }

    /// Returns all files of a broker, like a snapshot of its volume.
    pub async fn copy_files(&self, broker_id: u16) -> BrokerFiles {
        self.change(move |simulation| broker(simulation, broker_id).copy_files())
            .await
            .expect("the files are readable")
    }

    /// Replaces all files of a stopped broker. If it then refuses to start, they are deleted.
    pub async fn replace_files(&self, broker_id: u16, files: BrokerFiles) {
        self.fault(format!("the files of {broker_id} are replaced"), move |simulation| {
            broker(simulation, broker_id).replace_files(&files).expect("the files are writable");
        })
        .await;
    }

    /// Flips a bit in a file of a broker's logs. `file` is relative to the data directory.
    pub async fn damage_log(&self, broker_id: u16, file: &str, position: usize) {
        let file = PathBuf::from(file);
        self.fault(format!("{} of {broker_id} is damaged", file.display()), move |simulation| {
            let flip =
                |bytes: &mut Vec<u8>| *bytes.get_mut(position).expect("the file has this position") ^= 1;
            broker(simulation, broker_id).damage_file(&file, flip).expect("the file exists");
        })
        .await;
    }

    /// Deletes a file of a broker's logs. `file` is relative to the data directory.
    pub async fn delete_log_file(&self, broker_id: u16, file: &'static str) {
        self.fault(format!("{file} of {broker_id} is deleted"), move |simulation| {
            broker(simulation, broker_id).delete_file(Path::new(file)).expect("the file exists");
        })
        .await;
    }

    /// Destroys the records of a log or of the journal without a trace. `dir` is relative to the
    /// data directory.
    pub async fn erase_records(&self, broker_id: u16, dir: &'static str) {
        self.fault(format!("{dir} of {broker_id} is erased"), move |simulation| {
            broker(simulation, broker_id).erase_records(Path::new(dir)).expect("the directory exists");
        })
        .await;
    }

    /// Leaves a server without free disk space for a while. Does not wait for the end.
    pub async fn fill_disk(&self, server: u16, for_ms: u64) {
        self.fault(format!("the disk of {server} is full"), move |simulation| {
            let until_ms = simulation.now_ms + for_ms;
            machine(simulation, server).server.fill_disk(until_ms);
        })
        .await;
    }

    /// Begins a fault of the databases of these metadata nodes. `None` ends it.
    pub async fn set_database_fault(&self, nodes: &[u16], fault: Option<MemoryFault>) {
        self.change_databases(nodes, &format!("have the fault {fault:?}"), move |it| it.set_fault(fault))
            .await;
    }

    /// Promotes the standbys of these nodes' databases, which have only the durable commits.
    pub async fn fail_over_databases(&self, nodes: &[u16]) {
        self.change_databases(nodes, "fail over", MemoryDatabase::fail_over).await;
    }

    async fn change_databases(&self, nodes: &[u16], event: &str, change: impl Fn(&MemoryDatabase) + 'static) {
        let nodes = nodes.to_vec();
        self.fault(format!("the databases of {nodes:?} {event}"), move |simulation| {
            for node in nodes {
                machine(simulation, node).server.with_database(&change);
            }
        })
        .await;
    }

    /// Applies a change, and adds it to the events that a failed scenario prints.
    async fn fault(&self, event: String, apply: impl FnOnce(&mut Simulation<'_>) + 'static) {
        self.change(move |simulation| {
            simulation.events.add(simulation.now_ms, event);
            apply(simulation);
        })
        .await;
    }

    /// Runs `apply` before the next step, and returns its result.
    async fn change<R: 'static>(&self, apply: impl FnOnce(&mut Simulation<'_>) -> R + 'static) -> R {
        let (sender, result) = oneshot::channel();
        self.changes.borrow_mut().push(Box::new(move |simulation| drop(sender.send(apply(simulation)))));
        result.await.expect("the simulation applies each change")
    }
}

fn machine<'a>(simulation: &'a mut Simulation<'_>, id: u16) -> &'a mut Machine {
    let machine = simulation.machines.iter_mut().find(|machine| machine.id == id);
    machine.unwrap_or_else(|| panic!("the cluster has no server {id}"))
}

fn start(simulation: &mut Simulation<'_>, id: u16) {
    let machine = machine(simulation, id);
    assert!(!machine.host.is_running(), "{id} is already running");
    machine.start_soon();
}

fn broker<'a>(simulation: &'a mut Simulation<'_>, id: u16) -> &'a mut BrokerServer {
    match &mut machine(simulation, id).server {
        Server::Broker(broker) => broker,
        Server::Metadata(_) => panic!("{id} is a metadata node; expected a broker"),
    }
}

fn metadata_node<'a>(simulation: &'a mut Simulation<'_>, id: u16) -> &'a mut MetadataServer {
    match &mut machine(simulation, id).server {
        Server::Metadata(node) => node,
        Server::Broker(_) => panic!("{id} is a broker; expected a metadata node"),
    }
}

fn separate(simulation: &Simulation<'_>, one: u16, other: u16) {
    simulation.network.block(address(one), address(other), FOREVER_MS);
    simulation.network.block(address(other), address(one), FOREVER_MS);
}
