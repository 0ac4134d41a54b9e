//! Job queues whose workers do not keep up, and the cause.

use http_api::{diagnosis::Resource, groups::GroupExplanation, queues::QueueInfo};

use crate::{
    Problem, ProblemKind,
    groups::LAG_MS_MAX,
    text::{count, duration, shell_word},
    workers::Workload,
};

/// The period of [`QueueInfo::last_minute`].
const PERIOD_MS: u64 = 60_000;

/// Explains whether the workers of a queue keep up and, if not, why.
pub fn explain(queue: &QueueInfo, now_ms: u64) -> GroupExplanation {
    let name = &queue.name;
    let waited_ms = waited_ms(queue, now_ms);
    if waited_ms <= LAG_MS_MAX.unsigned_abs() {
        let text = match queue.ready {
            _ if queue.paused || queue.pause_reason.is_some() => format!("{name} is paused"),
            0 => format!("{name} has no waiting jobs"),
            ready => format!("{name} has {}", count(ready, "waiting job")),
        };
        return GroupExplanation {
            healthy: queue.pause_reason.is_none(),
            text,
            ..GroupExplanation::default()
        };
    }
    let (cause, next) = find_cause(queue);
    let text = format!("{name} is {} behind ({}){cause}", duration(waited_ms), count(queue.ready, "job"));
    GroupExplanation { healthy: false, text, next, ..GroupExplanation::default() }
}

/// Reports a queue that is behind, unless an operator has paused it.
pub fn problem(queue: &QueueInfo, now_ms: u64) -> Option<Problem> {
    let (waited_ms, limit) = (waited_ms(queue, now_ms), LAG_MS_MAX.unsigned_abs());
    (waited_ms > limit && !queue.paused).then(|| {
        let GroupExplanation { text, next, .. } = explain(queue, now_ms);
        let problem = Problem::new(ProblemKind::QueueBehind, &queue.name, format!("queue {text}"));
        let problem = problem.with_value(waited_ms, limit).with_commands(next).into_warning();
        let related = queue.deliver_to.iter().map(|topic| Resource::topic(topic.as_str())).collect();
        Problem { resource: Some(Resource::topic(&queue.name)), related, ..problem }
    })
}

fn waited_ms(queue: &QueueInfo, now_ms: u64) -> u64 {
    queue.ready_since.map_or(0, |since| now_ms.saturating_add_signed(since.saturating_neg()))
}

/// Returns a clause that explains why jobs wait, and suggested commands.
fn find_cause(queue: &QueueInfo) -> (String, Vec<String>) {
    let name = shell_word(&queue.name);
    let rates = queue.last_minute;
    let show =
        |state: &str, comment: &str| vec![format!("dmq job list {name} --state {state}   # {comment}")];
    let work = vec![format!("dmq job work {name} --concurrency 4 -- COMMAND")];
    if queue.paused {
        return (" because it is paused".to_owned(), vec![format!("dmq job queue {name} --paused false")]);
    }
    if let Some(reason) = &queue.pause_reason {
        return (format!(" because its delivery is paused: {reason}"), Vec::new());
    }
    if let Some(topic) = &queue.deliver_to {
        let describe = format!("dmq topic describe {topic}");
        return (format!("; it has not delivered all due records to {topic} yet"), vec![describe]);
    }
    if rates.failed > rates.done {
        let failed = count(rates.failed, "attempt");
        let cause = format!(
            " because its jobs fail; in the last minute, {failed} failed and {} succeeded",
            rates.done
        );
        return (cause, show("scheduled", "the errors"));
    }
    let workers = queue.busy_workers.saturating_add(queue.waiting_workers);
    match (workers, rates.done) {
        (0, 0) => (" because no worker has taken a job in the last minute".to_owned(), work),
        (_, 0) => {
            let cause =
                format!("; it has {}, but no job has ended in the last minute", count(workers, "worker"));
            (cause, show("taken", "the running jobs"))
        }
        (_, finished) => {
            let workload = Workload {
                worker: "worker",
                item: "job",
                // Between two jobs, a worker holds no lease.
                workers: workers.max(1),
                period_ms: PERIOD_MS,
                finished,
                written: Some(rates.enqueued),
                backlog: queue.ready as u64,
            };
            (format!("; {}", workload.describe()), work)
        }
    }
}
