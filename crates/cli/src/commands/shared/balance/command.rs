//! The flags of `dmq broker drain` and `dmq cluster rebalance`, and the order of their steps.

use clap::Args;
use common::BrokerId;
use metadata_client::{MetadataClient, api};
use runtime::Tasks;
use settings::broker_config;

use super::{
    LINEARIZABLE,
    disks::DiskReader,
    mover::Mover,
    plan::{ClusterSnapshot, Goal, MovePlan},
    throttle::Throttle,
};
use crate::{
    commands::{broker::find_local_process, shared::execution::DryRunArgs},
    connection::ConnectionArgs,
    exit::Failure,
    output::{count, say},
};

/// How replicas are moved.
#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    #[command(flatten)]
    execution: DryRunArgs,
    /// Maximum rate at which each broker copies new replicas, in MiB/s; 0 means unlimited
    #[arg(
        long,
        value_name = "MIB",
        default_value_t = 50,
        value_parser = clap::value_parser!(u32).range(0..=1_000_000)
    )]
    throttle: u32,
}

impl MoveArgs {
    /// Shows the plan and carries it out. After Ctrl-C, the moves in progress continue.
    pub(crate) async fn run(self, goal: Goal, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let snapshot = ClusterSnapshot::read(&client, connection).await?;
        let plan = snapshot.plan(goal)?;
        connection.output.emit(&plan)?;
        if let Some(reason) = snapshot.explain_racks().filter(|_| goal == Goal::Rebalance) {
            say!("{reason}");
        }
        if self.execution.is_dry_run() {
            return Ok(());
        }
        if let Goal::Drain(broker) = goal {
            check_automatic_balancing(&client, broker).await?;
        }
        if !plan.is_empty() {
            self.carry_out(&plan, &client, snapshot.disks()).await?;
        }
        match goal {
            Goal::Rebalance => Ok(()),
            Goal::Drain(broker) => {
                let after = ClusterSnapshot::read(&client, connection).await?;
                let process = client.call(&api::broker(broker)).await.ok();
                let process = process.and_then(|info| find_local_process(&info));
                check_drained(broker, after.replicas_on(broker), process)
            }
        }
    }

    /// Moves the replicas at a limited rate. Restores the previous limit, even after an error or
    /// Ctrl-C.
    async fn carry_out(
        &self,
        plan: &MovePlan,
        client: &MetadataClient,
        disks: &DiskReader,
    ) -> Result<(), Failure> {
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        let mut throttle = Throttle::prepare(client, self.throttle).await?;
        let mover = Mover { client, disks, shutdown: tasks.shutdown() };
        let moved = mover.run(plan, &mut throttle).await;
        let restored = throttle.restore().await;
        if let (Err(_), Err(failure)) = (&moved, &restored) {
            say!("{failure}");
        }
        moved.and(restored)
    }
}

/// Refuses to drain a broker if automatic balancing would move replicas back to it.
async fn check_automatic_balancing(client: &MetadataClient, broker: BrokerId) -> Result<(), Failure> {
    let setting = broker_config::AUTO_BALANCE_ENABLE;
    let name = setting.name();
    let stored = client.call(&api::broker_configs(None).query(&LINEARIZABLE)).await?;
    if !setting.read(stored.configs.get(name).map(String::as_str)) {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "automatic balancing would move replicas to broker {broker} again; disable it first:\n     \
         dmq cluster config -c {name}=false"
    )))
}

/// Checks that the broker is empty. New topics may have been placed on it during the moves.
/// `process` is the broker's process id if the broker runs on this machine.
fn check_drained(broker: BrokerId, replicas: usize, process: Option<u32>) -> Result<(), Failure> {
    if replicas > 0 {
        let replicas = count(replicas, "replica");
        return Err(Failure::failed(format!(
            "broker {broker} has {replicas} again, because topics were created or changed in the meantime; \
             run the same command again"
        )));
    }
    let stop = process.map_or_else(|| "stop its process".to_owned(), |id| format!("run `kill {id}`"));
    say!("broker {broker} has no replicas. To remove it, {stop}, then run `dmq broker remove {broker}`");
    Ok(())
}
