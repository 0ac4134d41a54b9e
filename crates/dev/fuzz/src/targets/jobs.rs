//! Requests that enqueue jobs, and cron expressions of schedules.

use http_api::queues::EnqueueRequest;
use jobs::CronExpression;

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

pub(super) const JOBS: Target = Target {
    name: "jobs",
    about: "reads new jobs with their bodies, and cron expressions",
    seeds,
    repair: nothing_to_repair,
    run,
    // A job in memory is much larger than its shortest text.
    limits: Limits { heap_per_input_byte: 128, ..Limits::DECODE },
};

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"jobs": [{"body": {"to": "ann"}, "id": "a", "priority": 9, "delayMs": 5}]}"#,
        r#"{"jobs": [{"body": {"base64": "AAEC"}, "runAt": 1}, {"body": "x"}, {"body": null}]}"#,
        "*/5 0-6,22 1 1-12/3 *",
        "0 9 * * 1-5",
        "0 0 29 2 7",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn run(input: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    match serde_json::from_slice::<EnqueueRequest>(input) {
        Ok(request) => {
            for job in &request.jobs {
                match job.body.decode() {
                    Ok(body) => fingerprint.add_count(body.map_or(0, |body| body.len())),
                    Err(_) => fingerprint.add("invalid body"),
                }
            }
        }
        Err(error) => fingerprint.add(format!("{:?}", error.classify())),
    }
    let Ok(text) = std::str::from_utf8(input) else { return fingerprint.finish() };
    match text.parse::<CronExpression>() {
        Ok(expression) => {
            let again = expression.to_string().parse::<CronExpression>();
            assert_eq!(again, Ok(expression), "the text of an expression has another meaning");
            fingerprint.add("expression");
        }
        Err(error) => fingerprint.add(std::mem::discriminant(&error)),
    }
    fingerprint.finish()
}
