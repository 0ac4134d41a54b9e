//! Rebuilds the state from the records of the partition.

use common::{Now, TopicName};

use crate::{
    JobId, JobKey, JobPhase, JobRecord, Jobs, JobsDecision, StoredJob,
    job::Job,
    owners::pool_owner,
    queue::{IndexEntries, Queue, REMEMBERED_MS},
    replayed::{PrefixedId, ReplayedJob, UPLOAD_MS_MAX},
};

/// The minimum remaining lease time after a failover, in ms.
const LEASE_AFTER_FAILOVER_MS: i64 = 5_000;

impl Jobs {
    /// Applies a record from the partition. Call this for all records in order, then
    /// [`activate`](Self::activate).
    pub fn replay(&mut self, record: JobRecord) {
        let number = match &record {
            JobRecord::Queue(_, Some(stored)) => stored.number,
            JobRecord::Job(_, Some(stored)) => stored.number(),
            JobRecord::Schedule(_, Some(schedule)) => schedule.number,
            _ => 0,
        };
        self.context.next_number = self.context.next_number.max(number.saturating_add(1));
        let loading = &mut self.loading;
        match record {
            JobRecord::Queue(name, Some(stored)) => {
                self.queues.insert(name.clone(), Queue::new(name, stored));
            }
            JobRecord::Queue(name, None) => {
                self.queues.remove(&name);
            }
            JobRecord::Job(key, stored) => loading.replay_job(key, stored),
            JobRecord::Progress(key, progress) => loading.replay_progress(key, progress),
            JobRecord::Schedule(key, Some(schedule)) => {
                loading.schedules.insert(key, schedule);
            }
            JobRecord::Schedule(key, None) => {
                loading.schedules.remove(&key);
            }
            JobRecord::Position(name, partition, Some(position)) => {
                loading.positions.insert((name, partition), position);
            }
            JobRecord::Position(name, partition, None) => {
                loading.positions.remove(&(name, partition));
            }
            JobRecord::Chunk(chunk, state) => loading.replay_chunk(chunk, state),
        }
    }

    /// Starts serving requests after all records have been replayed.
    pub fn activate(&mut self, now: Now) -> JobsDecision {
        self.context.now = now;
        // The ids were stored by the clock of another broker, which may have been behind.
        self.ids_kept_until_ms = now.monotonic_ms.saturating_add(REMEMBERED_MS);
        for upload in self.loading.uploads.values_mut() {
            upload.ends_ms = now.monotonic_ms.saturating_add(UPLOAD_MS_MAX);
        }
        for queue in self.queues.values() {
            self.context.memory.add(&pool_owner(queue.owner.as_deref()), queue.memory_bytes());
        }
        let mut entries = IndexEntries::default();
        for (name, jobs) in std::mem::take(&mut self.loading.jobs) {
            for (PrefixedId { id, .. }, job) in jobs {
                self.restore(&name, id, *job, &mut entries);
            }
            if let Some(queue) = self.queues.get_mut(&name) {
                queue.build_indexes(&mut entries);
            }
        }
        self.context.timers.jobs = entries.timers.into_iter().collect();
        for (key, schedule) in std::mem::take(&mut self.loading.schedules) {
            match self.queues.get_mut(&key.queue) {
                Some(queue) if queue.number < schedule.number => {
                    queue.insert_schedule(&mut self.context, key.id, schedule);
                }
                _ => self.garbage.push_back(JobRecord::Schedule(key, None)),
            }
        }
        for ((name, partition), position) in std::mem::take(&mut self.loading.positions) {
            if let Some(queue) = self.queues.get_mut(&name) {
                queue.positions.insert(partition, position);
            }
        }
        self.context.take_decision()
    }

    /// Adds a replayed job to its queue. Jobs of deleted queues are removed from the log.
    fn restore(&mut self, name: &TopicName, id: JobId, replayed: ReplayedJob, entries: &mut IndexEntries) {
        let ReplayedJob { stored, progress } = replayed;
        if let StoredJob::Active(content) = &stored {
            self.loading.use_body(&content.body);
        }
        let queue = self.queues.get_mut(name).filter(|queue| queue.number < stored.number());
        match (queue, stored) {
            (Some(queue), StoredJob::Finished(finished)) => {
                queue.remember(&mut self.context, &id, finished);
            }
            (Some(queue), StoredJob::Active(content)) => {
                let mut job = Job::new(content);
                if let Some(progress) = progress {
                    (job.progress, job.has_progress_record) = (*progress, true);
                }
                if let JobPhase::Taken { ends_ms, length_ms } = &mut job.progress.phase {
                    let now_ms = self.context.now.unix_ms;
                    let left_ms = ends_ms.saturating_sub(now_ms).min(*length_ms);
                    *ends_ms = now_ms.saturating_add(left_ms.max(LEASE_AFTER_FAILOVER_MS));
                }
                queue.restore(&mut self.context, entries, id, job);
            }
            (None, StoredJob::Finished(_)) => {
                self.garbage.push_back(JobRecord::Job(JobKey { queue: name.clone(), id }, None));
            }
            (None, StoredJob::Active(content)) => {
                self.discard(JobKey { queue: name.clone(), id }, &content.body, progress.is_some());
            }
        }
    }
}
