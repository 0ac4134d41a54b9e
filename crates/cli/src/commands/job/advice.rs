//! Rewrites the errors of the REST API, which name its requests and fields, for the command line.

use crate::exit::{Failure, QUEUE_ADVICE};

/// The fields of requests, and the options that set them.
const OPTIONS: [(&str, &str); 13] = [
    ("`cron`", "--cron"),
    ("`delayMs`", "--delay in ms"),
    ("`deliverTo`", "--deliver-to"),
    ("`everyMs`", "--every in ms"),
    ("`leaseMs`", "--lease in ms"),
    ("`maxAttempts`", "--max-attempts"),
    ("`maxJobs`", "--jobs"),
    ("`maxWaitMs`", "--wait in ms"),
    ("`perSecond`", "--rate"),
    ("`priority`", "--priority"),
    ("`retryInMs`", "--retry-in in ms"),
    ("`runAt`", "--at"),
    ("`timezone`", "--timezone"),
];

/// How a command can create a queue that does not exist.
#[derive(Debug, Clone, Copy)]
pub(super) enum Creation {
    /// The command has the option `--create`.
    Option,
    /// The command can use a new queue, but cannot create it.
    OtherCommand,
    /// A new queue would not help.
    Useless,
}

/// Replaces the names of fields with options, and says how to create an unknown queue.
pub(super) fn adapt(mut failure: Failure, creation: Creation) -> Failure {
    if failure.message.starts_with("INVALID_") {
        for (field, option) in OPTIONS {
            failure.message = failure.message.replace(field, option);
        }
    }
    if let Some(problem) = failure.message.strip_suffix(QUEUE_ADVICE) {
        // The broker's own advice follows a semicolon.
        let problem = problem.split_once("; ").map_or(problem, |(problem, _)| problem).trim_end();
        let create = match creation {
            Creation::Option => "add --create to create it; ",
            Creation::OtherCommand => "`dmq job queue NAME --create` creates it; ",
            Creation::Useless => "",
        };
        failure.message = format!("{problem}\n     {create}{QUEUE_ADVICE}");
    }
    failure
}

#[cfg(test)]
mod tests {
    use http_api::{ErrorCode, Problem};
    use metadata_client::CallError;

    use super::*;

    fn message(code: ErrorCode, detail: &str, creation: Creation) -> String {
        adapt(CallError::Problem(Box::new(Problem::new(code, detail))).into(), creation).message
    }

    #[test]
    fn errors_name_options_instead_of_requests_and_fields() {
        let expected = "UNKNOWN_QUEUE: queue `a` does not exist\n     \
                        add --create to create it; `dmq job list` lists all queues";
        for advice in ["", "; create it with `PUT /api/v1/queues/a`, or add `?create=true`"] {
            let detail = format!("queue `a` does not exist{advice}");
            assert_eq!(message(ErrorCode::UnknownQueue, &detail, Creation::Option), expected);
        }
        let invalid = message(ErrorCode::InvalidRequest, "`maxJobs` is 5000", Creation::Useless);
        assert_eq!(invalid, "INVALID_REQUEST: --jobs is 5000");
    }
}
