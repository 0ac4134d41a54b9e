//! Exit codes, and the error type that carries them.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | refused by the cluster, or failed |
//! | 2 | invalid usage or configuration; nothing was tried |
//! | 3 | a server refused to start: wrong identity, unsafe database, already running |
//! | 4 | no response: no node reached, no controller, no quorum; nothing was changed |
//! | 5 | unknown result: the write may or may not have taken effect |
//! | 6 | a drill has the verdict FAIL, or verified files are damaged |

use std::{
    env, fmt,
    process::{self, ExitCode},
};

use access::{ResourceType, grant::InvalidGrant};
use drill::DrillError;
use http_api::{ErrorCode, Retry};
use metadata_client::{CallError, RegistryCallError};
use registry::RegistryCode;
use replica_mover::MoveError;

use crate::output::say;

/// An exit code other than success.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The cluster refused the request, or the command failed.
    Failed = 1,
    /// Invalid arguments or configuration.
    Usage = 2,
    /// A server refused to start.
    Refused = 3,
    /// The cluster did not respond.
    Unavailable = 4,
    /// The write may or may not have taken effect.
    Unknown = 5,
    /// A drill failed, or files are damaged.
    VerdictFail = 6,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

/// The error of a command: a message for standard error and an exit code.
#[derive(Debug)]
pub struct Failure {
    pub exit: Exit,
    /// The message. Empty if everything has been printed already.
    pub message: String,
    /// The type of the resource on which the user lacks a permission, if that is the reason.
    pub denied: Option<ResourceType>,
}

impl Failure {
    /// Creates an error with this exit code.
    pub fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self { exit, message: message.into(), denied: None }
    }

    /// Creates an error for a command that failed.
    pub fn failed(message: impl fmt::Display) -> Self {
        Self::new(Exit::Failed, message.to_string())
    }

    /// Creates an error for a missing permission on a resource of this type.
    pub fn denied(resource_type: ResourceType, message: String) -> Self {
        Self { exit: Exit::Failed, message, denied: Some(resource_type) }
    }

    /// Creates an error for invalid arguments.
    pub fn usage(message: impl fmt::Display) -> Self {
        Self::new(Exit::Usage, message.to_string())
    }
}

impl Failure {
    /// Prints the message and returns the exit code.
    pub fn report(&self) -> ExitCode {
        if !self.message.is_empty() {
            say!("dmq: {self}");
            write_termination_log(&self.message);
        }
        self.exit.into()
    }
}

/// Reports a fatal error to Kubernetes if this process is a server or the first one in its
/// container. The errors of `kubectl exec` must not become the termination message of a server.
pub fn write_termination_log(message: &str) {
    let args: Vec<_> = env::args_os().skip(1).map(|arg| arg.to_string_lossy().into_owned()).collect();
    if process::id() == 1 || starts_server(&args) {
        runtime::termination_log::write(message);
    }
}

/// Recognizes the command line of a server, even if it is invalid.
fn starts_server(args: &[String]) -> bool {
    match args.first().map(String::as_str) {
        Some("up" | "standalone" | "metadata-node" | "console") => true,
        Some("broker") => args.get(1).is_none_or(|next| next.starts_with('-')),
        _ => false,
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// The probable reason why servers refuse all unencrypted connections.
const TLS_REQUIRED: &str = "this cluster may accept only TLS; add --security-directory DIR \
                            (`dmq up --secure` creates data/security)";

/// Returns advice about TLS if this process does not encrypt its connections.
pub fn tls_advice() -> Option<&'static str> {
    transport::installed().is_none().then_some(TLS_REQUIRED)
}

/// Whether a node refused the request without reading it. Ports that accept only TLS respond to
/// unencrypted requests with status 400 and plain text.
fn is_refused_as_plain(error: &CallError) -> bool {
    match error {
        CallError::InvalidResponse { status, .. } => *status == 400,
        CallError::NoLeader(error) => {
            error.failures.iter().any(|failure| failure.contains("invalid response with status 400"))
        }
        _ => false,
    }
}

/// Whether an error message means that no process listens on the port. After any other error, the
/// cluster may be running, and `dmq up` would start a second one.
pub fn is_connection_refused(error: &str) -> bool {
    error.to_ascii_lowercase().contains("connection refused")
}

/// The advice about a queue that does not exist.
pub const QUEUE_ADVICE: &str = "`dmq job list` lists all queues";

/// Suggests a solution if the error message does not contain one.
fn advice(error: &CallError) -> Option<&'static str> {
    const START: &str =
        "is that process running? Start a cluster with `dmq up`, or specify another one with --metadata";
    match error {
        CallError::NoResponse(error) if error.is_connection_refused() => Some(START),
        CallError::NoLeader(error) if error.failures.iter().all(|it| is_connection_refused(it)) => {
            Some(START)
        }
        CallError::NoResponse(_) | CallError::NoLeader(_) => {
            Some("`dmq cluster status` shows the state of each node")
        }
        CallError::Problem(problem) => match problem.code {
            ErrorCode::UnknownTopic => Some("`dmq topic list` lists all topics"),
            ErrorCode::UnknownQueue => Some(QUEUE_ADVICE),
            ErrorCode::UnknownJob => Some("`dmq job list QUEUE` lists the jobs of a queue"),
            ErrorCode::UnknownSchedule => Some("`dmq job schedules QUEUE` lists the schedules of a queue"),
            ErrorCode::UnknownGroup => Some("`dmq group list` lists all groups"),
            ErrorCode::UnknownBroker => Some("`dmq broker list` lists all brokers"),
            ErrorCode::UnknownNode => Some("`dmq raft members list` lists all nodes"),
            ErrorCode::GroupNotEmpty => Some("`dmq group describe` lists its members"),
            ErrorCode::BrokerHoldsReplicas if problem.fields.contains_key("replicas") => {
                Some("`dmq broker drain` moves them to other brokers")
            }
            ErrorCode::InvalidConfig if problem.detail.starts_with("unknown") => {
                Some("docs/reference/configuration.md lists all settings")
            }
            _ => None,
        },
        _ => None,
    }
}

impl From<CallError> for Failure {
    fn from(error: CallError) -> Self {
        let exit = match &error {
            CallError::NoResponse(_) | CallError::NoLeader(_) | CallError::NotController { .. } => {
                Exit::Unavailable
            }
            CallError::OutcomeUnknown { .. } => Exit::Unknown,
            CallError::Problem(problem) if problem.status == 503 && problem.code.retry() != Retry::Never => {
                Exit::Unavailable
            }
            CallError::Problem(_) | CallError::InvalidResponse { .. } => Exit::Failed,
        };
        if let Some(advice) = tls_advice().filter(|_| is_refused_as_plain(&error)) {
            return Self::new(exit, advice);
        }
        if let CallError::Problem(problem) = &error
            && problem.code == ErrorCode::NotAuthenticated
            && let Some(user) = transport::login_user()
        {
            return Self::new(exit, format!("login of `{user}` refused: {}", problem.detail));
        }
        match advice(&error) {
            Some(advice) => Self::new(exit, format!("{error}\n     {advice}")),
            None => Self::new(exit, error.to_string()),
        }
    }
}

impl From<DrillError> for Failure {
    fn from(error: DrillError) -> Self {
        match error {
            DrillError::Usage(message) => Self::usage(message),
            DrillError::Failed(message) => Self::failed(message),
            DrillError::Violation(message) => Self::new(Exit::VerdictFail, message),
            DrillError::Metadata(error) => error.into(),
            DrillError::Kafka(error) => error.into(),
            DrillError::Produce(error) => error.into(),
            DrillError::Consume(error) => error.into(),
            DrillError::Io(error) => error.into(),
        }
    }
}
impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::failed(error)
    }
}

impl From<MoveError> for Failure {
    fn from(error: MoveError) -> Self {
        match error {
            MoveError::Call(error) => error.into(),
            MoveError::Cluster(error) => error.into(),
            MoveError::UnknownBroker(_) => Self::failed(error),
            MoveError::Impossible { reason, advice } => Self::failed(format!("{reason}\n     {advice}")),
            MoveError::Interrupted => Self::failed(
                "interrupted; the moves in progress continue in the cluster, without the limit of --throttle. \
                 Run the same command again to move the remaining replicas",
            ),
            MoveError::NotRestored(ref cause) => Self::new(Self::from(cause.clone()).exit, error.to_string()),
        }
    }
}

impl From<InvalidGrant> for Failure {
    fn from(error: InvalidGrant) -> Self {
        Self::usage(error.to_string())
    }
}

impl From<RegistryCallError> for Failure {
    fn from(error: RegistryCallError) -> Self {
        let exit = match &error {
            RegistryCallError::OutcomeUnknown { .. } => Exit::Unknown,
            error if error.is_temporary() => Exit::Unavailable,
            _ => Exit::Failed,
        };
        let advice = match error.code() {
            Some(RegistryCode::SUBJECT_NOT_FOUND) => {
                "`dmq schema list` lists all subjects, and `dmq schema add SUBJECT FILE` creates one"
            }
            Some(RegistryCode::VERSION_NOT_FOUND | RegistryCode::SCHEMA_NOT_FOUND) => {
                "`dmq schema list --all` lists all versions"
            }
            Some(RegistryCode::NOT_PERMITTED) => "`dmq schema config [SUBJECT]` shows and changes the mode",
            Some(RegistryCode::UNAVAILABLE) => "`dmq cluster status` shows the problems of the cluster",
            _ => return Self::new(exit, error.to_string()),
        };
        Self::new(exit, format!("{error}\n     {advice}"))
    }
}

#[cfg(test)]
mod tests {
    use http_api::Problem;
    use metadata_client::DiscoveryError;

    use super::*;

    #[test]
    fn servers_are_recognized_by_their_first_arguments() {
        let starts = |line: &str| starts_server(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        assert!(["broker", "broker --id x", "metadata-node --wrong", "up"].into_iter().all(starts));
        assert!(!["", "broker drain 101", "topic create up"].into_iter().any(starts));
    }

    #[test]
    fn refusals_outages_and_unknown_results_have_different_exit_codes() {
        let exit = |error| Failure::from(error).exit;
        let problem = |code| CallError::Problem(Box::new(Problem::new(code, "x")));
        assert_eq!(exit(problem(ErrorCode::TopicAlreadyExists)), Exit::Failed);
        assert_eq!(exit(problem(ErrorCode::QuorumUnavailable)), Exit::Unavailable);
        assert_eq!(exit(CallError::OutcomeUnknown { detail: "x".into() }), Exit::Unknown);
        assert_eq!(exit(CallError::NotController { url: "x".into(), leader: None }), Exit::Unavailable);
    }

    #[test]
    fn only_refused_connections_suggest_starting_a_cluster() {
        let refused = "Connection refused (os error 111)";
        for (other, advice) in [(refused, "`dmq up`"), ("timed out after 3000 ms", "`dmq cluster status`")] {
            let failures = vec![refused.to_owned(), other.to_owned()];
            let error = CallError::NoLeader(DiscoveryError { failures, refused_login: None });
            let message = Failure::from(error).message;
            assert!(message.contains(advice), "{message}");
        }
    }

    #[test]
    fn refused_unencrypted_requests_suggest_the_security_directory() {
        let invalid = |status| {
            let detail = "expected value at line 1 column 1".to_owned();
            CallError::InvalidResponse { url: "http://localhost:9092".to_owned(), status, detail }
        };
        let discovery = |status| {
            let failures = vec![invalid(status).to_string()];
            DiscoveryError { failures, refused_login: None }
        };
        for (status, is_suggested) in [(400, true), (500, false)] {
            for error in [invalid(status), CallError::NoLeader(discovery(status))] {
                let message = Failure::from(error).message;
                assert_eq!(message.contains("--security-directory"), is_suggested, "{message}");
            }
        }
    }
}
