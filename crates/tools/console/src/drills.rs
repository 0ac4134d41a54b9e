//! `/api/v1/drills`: injects faults into the cluster under load and checks its guarantees.
//!
//! A drill runs `dmq drill run` as a child process. Only the console started by `dmq up` offers
//! drills, because they kill processes on this machine.

use std::{
    path::PathBuf,
    pin::pin,
    process::Stdio,
    sync::{Arc, Mutex, PoisonError},
};

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use futures_util::future::join;
use http_api::{ErrorCode, Problem};
use http_server::{JsonBody, NoQueryParams, PathParams, ProblemResponse};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use runtime::{TaskKind, Tasks, clock, memory::MemoryShare, parent::PARENT_PID_VAR};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    process::{Child, ChildStderr, ChildStdout, Command},
    sync::Notify,
};
use utoipa::ToSchema;

/// The maximum number of repetitions that the console allows for a drill.
const TIMES_MAX: u32 = 100;

const REPORT_BYTES_MAX: u64 = 16 << 20;

/// The memory of a parsed report, as a multiple of its JSON.
const REPORT_FACTOR: usize = 8;

/// The number of progress messages and runs that are kept.
const MESSAGES_MAX: usize = 200;
const RUNS_MAX: usize = 50;

/// How drills are started.
#[derive(Debug, Clone)]
pub struct DrillProgram {
    /// The path to the `dmq` executable.
    pub program: PathBuf,
    /// The base directory of `dmq up`.
    pub data_dir: PathBuf,
    /// The drills that can run on this cluster.
    pub drills: Vec<DrillInfo>,
}

/// A drill that can be started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DrillInfo {
    /// The name on the command line.
    pub name: String,
    /// A one-line description.
    pub about: String,
}

/// The drills of this console, and their results.
#[derive(Debug)]
pub(crate) struct Drills {
    program: Option<DrillProgram>,
    tasks: Tasks,
    runs: Arc<Mutex<Vec<DrillRun>>>,
}

/// A drill that was started here.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DrillRun {
    id: usize,
    drill: String,
    times: u32,
    /// The start time in Unix milliseconds.
    started_at: u64,
    /// The end time. `None` while the drill is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    ended_at: Option<u64>,
    /// The progress messages of the command.
    messages: Vec<String>,
    /// The records around the latest fault, shown until the report is available.
    #[serde(skip_serializing_if = "Option::is_none")]
    outage: Option<Value>,
    /// The report of the command. `None` if it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<Arc<Value>>,
    #[serde(skip)]
    report_bytes: usize,
    /// Whether a user has asked to stop the drill.
    is_stopped: bool,
    #[serde(skip)]
    stop: Arc<Notify>,
}

/// The response of `GET /api/v1/drills`.
#[derive(Debug, Serialize)]
struct DrillList {
    /// The drills that can be started. Empty if this console cannot start any.
    available: Vec<DrillInfo>,
    /// The runs, newest first.
    runs: Vec<DrillRun>,
}

/// The body of `POST /api/v1/drills`.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct StartRequest {
    drill: String,
    #[serde(default = "once")]
    times: u32,
}

fn once() -> u32 {
    1
}

/// `GET /api/v1/drills`
pub(crate) async fn list(State(drills): State<Arc<Drills>>, _: NoQueryParams) -> Response {
    let Drills { program, runs, .. } = &*drills;
    let available = program.as_ref().map(|program| program.drills.clone()).unwrap_or_default();
    let runs = runs.lock().unwrap_or_else(PoisonError::into_inner).iter().rev().cloned().collect();
    Json(DrillList { available, runs }).into_response()
}

/// `POST /api/v1/drills`: starts a drill. Only one runs at a time.
pub(crate) async fn start(
    State(drills): State<Arc<Drills>>,
    JsonBody(request): JsonBody<StartRequest>,
) -> Result<Response, ProblemResponse> {
    let run = drills.start(request)?;
    Ok((StatusCode::CREATED, Json(run)).into_response())
}

/// `DELETE /api/v1/drills/{id}`: interrupts a drill. The drill restarts all processes before it
/// ends.
pub(crate) async fn stop(
    State(drills): State<Arc<Drills>>,
    PathParams(id): PathParams<usize>,
    _: NoQueryParams,
) -> Result<Json<DrillRun>, ProblemResponse> {
    Ok(Json(drills.stop(id)?))
}

impl Drills {
    pub(crate) fn new(program: Option<DrillProgram>, tasks: Tasks) -> Self {
        Self { program, tasks, runs: Arc::default() }
    }

    fn start(&self, StartRequest { drill, times }: StartRequest) -> Result<DrillRun, Problem> {
        let known = self.program.as_ref().filter(|program| program.drills.iter().any(|it| it.name == drill));
        let Some(program) = known else {
            let detail = format!(
                "this console cannot run the drill `{drill}`; `GET /api/v1/drills` lists the \
                         available drills"
            );
            return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "drill"));
        };
        if !(1..=TIMES_MAX).contains(&times) {
            let detail = format!("`times` is {times}; it must be between 1 and {TIMES_MAX}");
            return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "times"));
        }
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(running) = runs.last().filter(|run| run.ended_at.is_none()) {
            let detail = format!("the drill `{}` is still running", running.drill);
            return Err(Problem::new(ErrorCode::DrillRunning, detail));
        }
        let command = program.command(&drill, times);
        let id = runs.last().map_or(1, |last| last.id + 1);
        let run = DrillRun { id, drill, times, started_at: clock::unix_ms(), ..DrillRun::default() };
        runs.push(run.clone());
        let bytes = |runs: &[DrillRun]| runs.iter().map(|run| run.report_bytes).sum::<usize>();
        while runs.len() > RUNS_MAX || bytes(&runs) > MemoryShare::ConsoleWork.bytes() / 4 {
            runs.remove(0);
        }
        drop(runs);
        let runs = Arc::clone(&self.runs);
        let stop = Arc::clone(&run.stop);
        self.tasks.spawn(TaskKind::Background, "console.drill", move |_| execute(command, runs, stop));
        Ok(run)
    }

    /// Asks a run to stop, unless it has already ended.
    fn stop(&self, id: usize) -> Result<DrillRun, Problem> {
        let mut runs = self.runs.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(run) = runs.iter_mut().find(|run| run.id == id) else {
            let detail = format!("there is no drill with the id {id}; `GET /api/v1/drills` lists the runs");
            return Err(Problem::new(ErrorCode::NotFound, detail));
        };
        if run.ended_at.is_none() {
            run.is_stopped = true;
            run.stop.notify_one();
        }
        Ok(run.clone())
    }
}

impl DrillProgram {
    fn command(&self, drill: &str, times: u32) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(["drill", "run", drill, "--times", &times.to_string(), "--record-times"])
            .args(["-o", "json", "--data-dir"])
            .arg(&self.data_dir)
            .env(PARENT_PID_VAR, std::process::id().to_string())
            // These variables may be set for another cluster.
            .env_remove("DMQ_METADATA")
            .env_remove("DMQ_BOOTSTRAP")
            .env_remove("DMQ_SERVICES")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        command
    }
}

/// Runs the command, and adds its output to the last run.
async fn execute(mut command: Command, runs: Arc<Mutex<Vec<DrillRun>>>, stop: Arc<Notify>) {
    let change = |change: &dyn Fn(&mut DrillRun)| {
        if let Some(run) = runs.lock().unwrap_or_else(PoisonError::into_inner).last_mut() {
            change(run);
        }
    };
    let add_message = |message: String| {
        let outage = serde_json::from_str(&message).ok().filter(Value::is_object);
        change(&|run| {
            if outage.is_some() {
                run.outage.clone_from(&outage);
            } else if run.messages.len() < MESSAGES_MAX {
                run.messages.push(message.clone());
            }
        });
    };
    let mut report = None;
    match command.spawn() {
        Err(error) => add_message(format!("the drill cannot be started: {error}")),
        Ok(mut child) => {
            let stdout = child.stdout.take();
            let stderr = child.stderr.take();
            let mut output = pin!(join(read_messages(stderr, &add_message), read_report(stdout)));
            let ((), text) = tokio::select! {
                output = &mut output => output,
                () = stop.notified() => {
                    // Signal only once, because a second signal would interrupt the drill while it
                    // restores the cluster.
                    terminate(&child);
                    output.await
                }
            };
            report = serde_json::from_slice::<Value>(&text).ok().map(Arc::new);
            change(&|run| run.report_bytes = text.len() * REPORT_FACTOR);
            if let Err(error) = child.wait().await {
                add_message(format!("the outcome of the drill is unknown: {error}"));
            }
        }
    }
    change(&|run| (run.ended_at, run.outage, run.report) = (Some(clock::unix_ms()), None, report.clone()));
}

fn terminate(child: &Child) {
    if let Some(id) = child.id().and_then(|id| i32::try_from(id).ok()) {
        // The process may have ended already.
        let _ = kill(Pid::from_raw(id), Signal::SIGTERM);
    }
}

async fn read_messages(stderr: Option<ChildStderr>, add: &impl Fn(String)) {
    let Some(stderr) = stderr else { return };
    let mut lines = BufReader::new(stderr).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        add(line);
    }
}

async fn read_report(stdout: Option<ChildStdout>) -> Vec<u8> {
    let mut text = Vec::new();
    if let Some(stdout) = stdout {
        // An incomplete report is not valid JSON.
        let _ = stdout.take(REPORT_BYTES_MAX).read_to_end(&mut text).await;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drills(script: &str) -> Drills {
        let drills = vec![DrillInfo { name: script.to_owned(), about: String::new() }];
        // `sh drill run ...` fails, because no script has this name.
        let program = DrillProgram { program: "/bin/sh".into(), data_dir: ".".into(), drills };
        Drills::new(Some(program), Tasks::new())
    }

    fn request(drill: &str, times: u32) -> StartRequest {
        StartRequest { drill: drill.to_owned(), times }
    }

    #[tokio::test]
    async fn one_known_drill_runs_at_a_time() {
        let drills = drills("kill-broker");
        assert_eq!(drills.start(request("rm", 1)).unwrap_err().code, ErrorCode::InvalidRequest);
        assert_eq!(drills.start(request("kill-broker", 0)).unwrap_err().code, ErrorCode::InvalidRequest);
        let first = drills.start(request("kill-broker", 1)).unwrap();
        assert_eq!((first.id, first.ended_at), (1, None));
        assert_eq!(drills.start(request("kill-broker", 1)).unwrap_err().code, ErrorCode::DrillRunning);
        assert_eq!(drills.stop(2).unwrap_err().code, ErrorCode::NotFound);
        assert!(drills.stop(1).unwrap().is_stopped);
        assert_eq!(Drills::new(None, Tasks::new()).start(request("a", 1)).unwrap_err().status, 400);
    }

    #[tokio::test]
    async fn a_failed_command_ends_without_a_report() {
        let program = drills("kill-broker").program.unwrap();
        let runs = Arc::new(Mutex::new(vec![DrillRun::default()]));
        execute(program.command("kill-broker", 1), Arc::clone(&runs), Arc::default()).await;
        let run = runs.lock().unwrap().remove(0);
        assert!(run.ended_at.is_some() && run.report.is_none());
        assert!(!run.messages.is_empty(), "the error of the command");
    }
}
