//! `dmq job redrive`: sends dead jobs back to the workers.

use std::{collections::BTreeSet, time::Duration};

use cli_support::{connector::Connector, exit::Failure};
use http_api::queues::{RedriveRequest, RedriveResponse};
use metadata_client::api::queues;
use runtime::clock;
use tokio::time::Instant;

use crate::brokers::call_within;

/// Redrives the jobs in several requests. The rate limit applies across all requests.
pub async fn redrive(
    queue: &str,
    mut request: RedriveRequest,
    connection: &dyn Connector,
) -> Result<RedriveResponse, Failure> {
    let retry_time = connection.retry_time();
    let started = Instant::now();
    let mut known = BTreeSet::new();
    let mut redriven = call_within(connection, queues::redrive(queue, &request), retry_time).await?;
    known.extend(redriven.jobs.iter().cloned());
    while !request.dry_run && redriven.more {
        request.delay_ms =
            request.per_second.map(|rate| next_delay_ms(redriven.jobs.len(), rate, started.elapsed()));
        let next = call_within(connection, queues::redrive(queue, &request), retry_time).await?;
        // Redriven jobs can fail again in the meantime, so the loop needs a bound.
        let is_repeated = next.jobs.iter().any(|id| !known.insert(id.clone()));
        redriven.jobs.extend(next.jobs);
        redriven.more = next.more;
        if is_repeated {
            break;
        }
    }
    Ok(redriven)
}

/// Returns the delay of the next job, given that `sent` jobs have been redriven so far.
fn next_delay_ms(sent: usize, rate: u32, elapsed: Duration) -> i64 {
    let due = Duration::from_secs(u64::try_from(sent).unwrap_or(u64::MAX)) / rate.max(1);
    clock::as_signed_ms(due.saturating_sub(elapsed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_applies_to_all_requests_together() {
        assert_eq!(next_delay_ms(1_000, 10, Duration::from_secs(1)), 99_000);
        assert_eq!(next_delay_ms(1_000, 10_000, Duration::from_secs(1)), 0);
    }
}
