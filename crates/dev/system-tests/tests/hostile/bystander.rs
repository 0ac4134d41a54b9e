//! A well-behaved client. It writes a record, waits for the acknowledgement, and writes the next
//! one.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::PartitionId;
use kafka_client::{Address, Cluster, ClusterOptions, NewRecord, Producer, ProducerOptions};
use tokio::{sync::watch, task::JoinSet, time::timeout};

use crate::TOPIC;

/// Deadline for several records.
const DEADLINE: Duration = Duration::from_secs(60);

pub(crate) struct Bystander {
    stop: Arc<AtomicBool>,
    /// Number of acknowledged records.
    written: watch::Receiver<usize>,
    writing: JoinSet<()>,
}

impl Bystander {
    pub(crate) fn start(port: u16) -> Self {
        let cluster = Cluster::new([Address::new("127.0.0.1", port)], ClusterOptions::default());
        let producer = Producer::new(cluster, ProducerOptions::default());
        let stop = Arc::new(AtomicBool::new(false));
        let (count, written) = watch::channel(0);
        let stopped = stop.clone();
        let mut writing = JoinSet::new();
        writing.spawn(async move {
            while !stopped.load(Ordering::Relaxed) {
                let record = NewRecord { value: Some(b"well-behaved"), ..NewRecord::default() };
                let sent = producer.send(TOPIC, Some(PartitionId(0)), &record).await.unwrap();
                let ack = sent.acked().await.unwrap();
                assert_eq!(ack.offset.unwrap().0, *count.borrow() as i64, "each record is written once");
                count.send_modify(|count| *count += 1);
            }
        });
        Self { stop, written, writing }
    }

    /// The number of acknowledged records.
    pub(crate) fn written(&self) -> usize {
        *self.written.borrow()
    }

    /// Waits until `more` further records are written.
    pub(crate) async fn wait_for_writes(&self, more: usize) {
        let mut written = self.written.clone();
        let goal = *written.borrow() + more;
        timeout(DEADLINE, written.wait_for(|count| *count >= goal))
            .await
            .expect("well-behaved clients are served")
            .unwrap();
    }

    /// Stops the client after its current record.
    pub(crate) async fn stop(mut self) {
        self.stop.store(true, Ordering::Relaxed);
        self.writing.join_next().await.unwrap().unwrap();
    }
}
