//! The flags of `dmq broker drain` and `dmq cluster rebalance`, and the order of their steps.

use clap::Args;
use common::BrokerId;
use http_api::{BrokerInfo, ClusterImage};
use metadata_client::MetadataClient;
use runtime::Tasks;

use super::{
    disks::DiskReader,
    mover::Mover,
    plan::{ClusterSnapshot, Goal, MovePlan, name_brokers},
    throttle::Throttle,
};
use crate::{
    commands::{
        broker::{cordon, find_local_process},
        shared::execution::DryRunArgs,
    },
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
    pub(crate) async fn run(self, goal: Goal<'_>, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let mut snapshot = ClusterSnapshot::read(&client, connection).await?;
        // A drain that is refused here leaves no cordon behind.
        let mut plan = snapshot.plan(goal)?;
        if let Goal::Drain(ids) = goal
            && !self.execution.is_dry_run()
        {
            cordon::cordon(&client, ids).await?;
            // The brokers could get new replicas until now.
            snapshot = ClusterSnapshot::read(&client, connection).await?;
            plan = snapshot.plan(goal)?;
        }
        connection.output.emit(&plan)?;
        if goal == Goal::Rebalance {
            explain_imbalance(&snapshot);
        }
        if self.execution.is_dry_run() {
            return Ok(());
        }
        if !plan.is_empty() {
            self.carry_out(&plan, &client, snapshot.disks()).await?;
        }
        match goal {
            Goal::Rebalance => Ok(()),
            Goal::Drain(ids) => check_drained(&cordon::read_image(&client).await?, ids),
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

/// Says why brokers have different numbers of replicas after a rebalance.
fn explain_imbalance(snapshot: &ClusterSnapshot) {
    if let Some(reason) = snapshot.explain_racks() {
        say!("{reason}");
    }
    for id in snapshot.image().brokers.iter().filter(|broker| broker.cordoned).map(|broker| broker.broker_id)
    {
        say!("broker {id} is cordoned and was left out; `dmq broker uncordon {id}` includes it");
    }
}

/// Checks that the brokers are empty, and prints how to remove them.
fn check_drained(image: &ClusterImage, ids: &[BrokerId]) -> Result<(), Failure> {
    let brokers: Vec<&BrokerInfo> = image.brokers.iter().filter(|it| ids.contains(&it.broker_id)).collect();
    if let Some(broker) = brokers.iter().find(|broker| broker.replica_partitions > 0) {
        return Err(Failure::failed(format!(
            "broker {} still has {}, because a topic was restored or a move was changed in the meantime; \
             run the same command again",
            broker.broker_id,
            count(broker.replica_partitions, "replica")
        )));
    }
    for reason in cordon::describe_deleted_topics(image, ids) {
        say!("warning: {reason}");
    }
    let (have, them, processes) =
        if ids.len() == 1 { ("has", "it", "its process") } else { ("have", "them", "their processes") };
    let local: Option<Vec<String>> =
        brokers.iter().map(|broker| find_local_process(broker).map(|id| id.to_string())).collect();
    let stop =
        local.map_or_else(|| format!("stop {processes}"), |pids| format!("run `kill {}`", pids.join(" ")));
    say!(
        "{} {have} no replicas. To remove {them}, {stop}, then run `dmq broker remove {}`",
        name_brokers(ids),
        cordon::id_list(ids)
    );
    Ok(())
}
