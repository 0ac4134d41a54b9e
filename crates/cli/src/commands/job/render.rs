//! Renders queues, jobs and schedules as tables.

use std::io::{self, Write};

use http_api::queues::{
    AckJobsResponse, JobInfo, JobList, JobState, JobStatus, QueueInfo, RedriveResponse, ScheduleInfo,
    TakeResponse,
};
use serde::Serialize;

use crate::{
    Dmq,
    commands::{shared::time::utc_or_number, summary},
    output::{Render, Table, count, or_dash},
};

/// Queues with the number of jobs in each state.
#[derive(Serialize)]
pub(super) struct QueueTable(pub(super) Vec<QueueInfo>);

impl Render for QueueTable {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let columns =
            ["QUEUE", "READY", "SCHEDULED", "TAKEN", "DEAD", "WORKERS WAITING", "DONE/MIN", "READY SINCE"];
        let mut table = Table::new(columns);
        for queue in &self.0 {
            table.row([
                if queue.paused || queue.pause_reason.is_some() {
                    format!("{} (paused)", queue.name)
                } else {
                    queue.name.clone()
                },
                queue.ready.to_string(),
                queue.scheduled.to_string(),
                queue.taken.to_string(),
                queue.dead.to_string(),
                queue.waiting_workers.to_string(),
                queue.last_minute.done.to_string(),
                or_dash(queue.ready_since.map(utc_or_number)),
            ]);
        }
        table.write(out)?;
        for queue in &self.0 {
            write_pause(out, &queue.name, queue.pause_reason.as_deref())?;
            let explanation = queue.explanation.as_ref().filter(|_| queue.pause_reason.is_none());
            if let Some(explanation) = explanation.filter(|explanation| !explanation.healthy) {
                writeln!(out, "\n{}", explanation.text)?;
                explanation.next.iter().try_for_each(|command| writeln!(out, "    {command}"))?;
            }
        }
        Ok(())
    }
}

fn write_pause(out: &mut dyn Write, name: &str, reason: Option<&str>) -> io::Result<()> {
    reason.map_or(Ok(()), |reason| writeln!(out, "`{}` is paused: {reason}", name.escape_debug()))
}

/// The jobs of a queue.
#[derive(Serialize)]
pub(super) struct JobTable(pub(super) JobList);

impl Render for JobTable {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ID", "STATE", "PRIORITY", "ATTEMPT", "RUN AT", "ERROR"]);
        for job in &self.0.jobs {
            table.row([
                job.id.clone(),
                state_name(job.state).to_owned(),
                or_dash(job.priority),
                or_dash(job.attempt),
                or_dash(job.run_at.map(utc_or_number)),
                or_dash(job.error.as_ref().map(|error| error.replace('\n', " "))),
            ]);
        }
        table.write(out)?;
        if self.0.next.is_some() {
            writeln!(out, "...")?;
        }
        Ok(())
    }
}

/// One job.
#[derive(Serialize)]
pub(super) struct JobView(pub(super) JobInfo);

impl Render for JobView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let job = &self.0;
        writeln!(out, "job {}  {}", job.id, state_name(job.state))?;
        if let (Some(attempt), Some(max_attempts)) = (job.attempt, job.max_attempts) {
            writeln!(out, "attempt {attempt} of {max_attempts}")?;
        }
        let times =
            [("runs at", job.run_at), ("lease ends at", job.lease_ends_at), ("expires at", job.expires_at)];
        for (name, time) in times {
            if let Some(time) = time {
                writeln!(out, "{name} {}", utc_or_number(time))?;
            }
        }
        if let Some(error) = &job.error {
            writeln!(out, "last error: {error}")?;
        }
        Ok(())
    }
}

impl Render<Dmq> for JobStatus {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", self.id)
    }
}

/// Jobs that were taken, with their lease.
#[derive(Serialize)]
pub(super) struct TakenJobs(pub(super) TakeResponse);

impl Render for TakenJobs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let (Some(lease), Some(ends_at)) = (self.0.lease, self.0.lease_ends_at) else { return Ok(()) };
        writeln!(out, "lease {lease} until {}", utc_or_number(ends_at))?;
        let mut table = Table::new(["ID", "PRIORITY", "ATTEMPT", "BODY"]);
        for job in &self.0.jobs {
            let body = job.body.as_ref().and_then(|body| common::JsonTree::of(body).ok()).map(|tree| tree.0);
            table.row([
                job.id.clone(),
                job.priority.to_string(),
                format!("{} of {}", job.attempt, job.max_attempts),
                body.map_or_else(|| format!("{} bytes", job.body_bytes), |body| summary(&body)),
            ]);
        }
        table.write(out)
    }
}

/// Finished jobs.
#[derive(Serialize)]
pub(super) struct AckedJobs(pub(super) AckJobsResponse);

impl Render for AckedJobs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "finished {}", count(self.0.acknowledged, "job"))?;
        self.0.cancelled.iter().try_for_each(|id| writeln!(out, "{id} was already deleted"))
    }
}

/// Jobs after a failed attempt.
#[derive(Serialize)]
pub(super) struct FailedJobs(pub(super) Vec<JobStatus>);

impl Render for FailedJobs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ID", "STATE", "RUN AT"]);
        for job in &self.0 {
            let run_at = or_dash(job.run_at.map(utc_or_number));
            table.row([job.id.clone(), state_name(job.state).to_owned(), run_at]);
        }
        table.write(out)
    }
}

/// Dead jobs that were redriven, or would be in a dry run.
#[derive(Serialize)]
pub(super) struct RedrivenJobs(pub(super) RedriveResponse);

impl Render for RedrivenJobs {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for id in &self.0.jobs {
            writeln!(out, "{id}")?;
        }
        if self.0.more {
            writeln!(out, "... and more")?;
        }
        Ok(())
    }
}

/// Schedules.
#[derive(Serialize)]
pub(super) struct ScheduleTable(pub(super) Vec<ScheduleInfo>);

impl Render for ScheduleTable {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["SCHEDULE", "TIMES", "NEXT", "OWNER"]);
        for schedule in &self.0 {
            let interval = schedule.every_ms.map(|ms| match ms % 1_000 {
                0 => format!("every {} s", ms / 1_000),
                _ => format!("every {ms} ms"),
            });
            let zone = schedule.timezone.as_ref().map(|zone| format!(" ({zone})")).unwrap_or_default();
            table.row([
                schedule.name.clone(),
                or_dash(schedule.cron.clone().or(interval)) + &zone,
                if schedule.pause_reason.is_some() {
                    "paused".to_owned()
                } else {
                    utc_or_number(schedule.next_at)
                },
                or_dash(schedule.owner.as_ref()),
            ]);
        }
        table.write(out)?;
        self.0.iter().try_for_each(|it| write_pause(out, &it.name, it.pause_reason.as_deref()))
    }
}

pub(super) fn state_name(state: JobState) -> &'static str {
    match state {
        JobState::Ready => "ready",
        JobState::Scheduled => "scheduled",
        JobState::Taken => "taken",
        JobState::Dead => "dead",
        JobState::Done => "done",
        JobState::Cancelled => "cancelled",
        JobState::Expired => "expired",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::output::Format;

    fn text<Owner, T: Serialize + Render<Owner>>(format: Format, data: &T) -> String {
        let mut out = Vec::new();
        format.write(data, &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn schedules_show_exact_intervals_and_the_reason_for_a_pause() {
        let schedule = |every_ms| ScheduleInfo {
            name: "report".to_owned(),
            every_ms: Some(every_ms),
            cron: None,
            timezone: None,
            next_at: 0,
            owner: None,
            pause_reason: (every_ms == 1_500).then(|| "the owner was deleted".to_owned()),
        };
        let table = text(Format::Table, &ScheduleTable(vec![schedule(1_500), schedule(60_000)]));
        assert!(table.contains("every 1500 ms") && table.contains("every 60 s"), "{table}");
        assert!(table.ends_with("`report` is paused: the owner was deleted\n"), "{table}");
    }

    #[test]
    fn bodies_can_be_printed_as_yaml() {
        let taken = json!({
            "lease": "00000000-0000-0000-0000-000000000007", "leaseEndsAt": 1,
            "jobs": [{
                "id": "a", "body": {"to": "ann"}, "bodyBytes": 12, "priority": 0, "attempt": 1,
                "maxAttempts": 10, "enqueuedAt": 0,
            }],
        });
        let taken = TakenJobs(serde_json::from_str(&taken.to_string()).unwrap());
        let yaml = text(Format::Yaml, &taken);
        assert!(yaml.contains("to: ann"), "{yaml}");
        let table = text(Format::Table, &taken);
        assert!(table.starts_with("lease 00000000-0000-0000-0000-000000000007 until "), "{table}");
    }
}
