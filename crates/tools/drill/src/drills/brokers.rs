//! Drills that disrupt a broker and are evaluated against the metadata.

use std::time::Instant;

use common::{BrokerId, BrokerStatus};
use http_api::{CreateTopicRequest, TopicInfo};
use local_cluster::wait_for;
use metadata_client::api;

use crate::{
    client::patient_client,
    cluster::broker_name,
    error::DrillError,
    run::{DEADLINE, DrillRun},
    topics,
};

/// Partitions of the topic that the drill creates.
const PARTITIONS: i64 = 6;

/// Kills a broker. It must become OFFLINE, and its partitions must get new leaders from their ISRs.
pub(crate) async fn kill(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let leader = run.leader().await?;
    let client = patient_client(&run.observer);
    let name = format!("drill-replicated-{}", uuid::Uuid::new_v4().simple());
    let brokers = run.cluster.brokers()?;
    if brokers.len() < 2 {
        return Err(DrillError::usage("this drill needs at least two brokers"));
    }
    let create = api::create_topic(&CreateTopicRequest {
        topic_name: name.clone(),
        num_partitions: Some(PARTITIONS),
        replication_factor: Some(i64::try_from(brokers.len().min(3)).unwrap_or(1)),
        ..CreateTopicRequest::default()
    });
    let before = client.call(&create).await?;
    let victim = before.partitions.first().and_then(|partition| partition.leader);
    let victim = victim.ok_or_else(|| DrillError::failed(format!("topic {name} has no leaders")))?;
    run.expect_offline(victim);
    let fault = Instant::now();
    run.cluster.kill(&broker_name(victim)).await?;
    let observer = run.observer.clone();
    let offline = wait_for("the controller marks the broker OFFLINE", DEADLINE, async || {
        let broker = observer.call(leader.id, &api::broker(victim)).await;
        let status = broker.map_err(|error| error.to_string())?.status;
        if status == BrokerStatus::Offline { Ok(()) } else { Err(format!("{status:?}")) }
    });
    offline.await.map_err(DrillError::failed)?;
    run.add_timing("broker is OFFLINE after", fault.elapsed());
    let after = wait_for("all partitions have new leaders", DEADLINE, async || {
        let topic = observer.call(leader.id, &api::topic(&name)).await.map_err(|error| error.to_string())?;
        let all = topic.partitions.iter().all(|p| p.leader.is_some_and(|leader| leader != victim));
        if all { Ok(topic) } else { Err(format!("{:?}", topic.partitions)) }
    });
    let after = after.await.map_err(DrillError::failed)?;
    run.add_timing("partitions have new leaders after", fault.elapsed());
    check_leaders(run, victim, &before, &after);
    run.cluster.start(&broker_name(victim)).await?;
    let started = Instant::now();
    run.wait_for_status(victim, BrokerStatus::Online).await?;
    run.add_timing("restarted broker is ONLINE after", started.elapsed());
    run.cluster.wait_until_ready().await?;
    Ok(topics::delete(&client, &name).await?)
}

fn check_leaders(run: &mut DrillRun<'_>, victim: BrokerId, before: &TopicInfo, after: &TopicInfo) {
    for (old, new) in before.partitions.iter().zip(&after.partitions) {
        let detail = || format!("{old:?}, then {new:?}");
        let is_from_isr = new.leader.is_some_and(|leader| old.isr.contains(&leader) && leader != victim);
        run.check("new leaders come from the ISR", is_from_isr, detail);
        let epoch_matches = (new.leader_epoch > old.leader_epoch) == (new.leader != old.leader);
        run.check("the leader epoch rises with each new leader", epoch_matches, detail);
        run.check("the dead broker leaves the ISR", !new.isr.contains(&victim), detail);
    }
}
