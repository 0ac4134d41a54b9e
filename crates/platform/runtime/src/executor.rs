//! The `main` function of a server, with its tokio runtime.

use std::{future::Future, num::NonZero, process::ExitCode, thread, time::Duration};

use crate::{
    StartError, cpu, memory, open_files,
    telemetry::{self, LogOptions},
    termination_log,
};

const WORKERS_MAX: usize = 64;

/// Each thread keeps up to 2 MiB in the allocator until it ends. Idle threads get work in turns, so
/// with tokio's 10 s, a few tasks each second keep all threads of a burst alive.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_millis(100);

fn configured_workers() -> Result<Option<usize>, String> {
    let text = std::env::var("DMQ_WORKER_THREADS").ok().filter(|text| !text.is_empty());
    let parse = |text: String| {
        let workers = text.parse().ok().filter(|workers| (1..=WORKERS_MAX).contains(workers));
        workers.ok_or_else(|| format!("DMQ_WORKER_THREADS is `{text}`; it must be from 1 to {WORKERS_MAX}"))
    };
    text.map(parse).transpose()
}

/// Runs `main` to completion on a runtime with `worker_threads` threads. The `DMQ_WORKER_THREADS`
/// environment variable overrides that number.
///
/// Raises the open file limit first. Returns without waiting for blocking work that is still
/// running.
///
/// # Errors
/// Returns an error if the system cannot provide threads or an event queue, or if
/// `DMQ_MEMORY_LIMIT_BYTES`, `DMQ_CPU_PACING` or `DMQ_WORKER_THREADS` is invalid.
pub fn block_on<F: Future>(worker_threads: usize, main: F) -> std::io::Result<F::Output> {
    memory::configured_limit().map_err(std::io::Error::other)?;
    cpu::is_pacing_enabled().map_err(std::io::Error::other)?;
    open_files::raise_limit();
    let workers = configured_workers().map_err(std::io::Error::other)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers.unwrap_or(worker_threads).clamp(1, WORKERS_MAX))
        .thread_name("dmq-worker")
        .thread_keep_alive(IDLE_THREAD_TIMEOUT)
        .enable_all()
        .build()?;
    let output = runtime.block_on(main);
    runtime.shutdown_background();
    Ok(output)
}

/// Implements the `main` function of a server: initializes logging, runs `server` to completion and
/// reports errors on stderr, in the termination log and as an exit code.
pub fn run_server(
    log: &LogOptions,
    worker_threads: usize,
    server: impl Future<Output = Result<(), StartError>>,
) -> ExitCode {
    let _log = match telemetry::init(log) {
        Ok(guard) => guard,
        Err(error) => {
            eprintln!("error: {error}");
            termination_log::write(&error.to_string());
            return ExitCode::from(StartError::Configuration(error.to_string()).exit_code());
        }
    };
    // Boxed, because the large future of a server would otherwise be on the stack twice.
    let server = Box::pin(server);
    let server = async {
        log_limits();
        server.await
    };
    match block_on(worker_threads, server) {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => {
            // Log each line separately, since line breaks within an event would be escaped.
            for line in error.to_string().lines() {
                tracing::error!(event = "process.failed", "{line}");
            }
            termination_log::write(&error.to_string());
            ExitCode::from(error.exit_code())
        }
        Err(error) => {
            tracing::error!(event = "process.failed", "cannot start the runtime: {error}");
            termination_log::write(&format!("cannot start the runtime: {error}"));
            ExitCode::FAILURE
        }
    }
}

/// Logs the limits from which the process derives its threads and the sizes of its pools.
fn log_limits() {
    let memory_limit_bytes = Some(memory::memory_limit()).filter(|bytes| *bytes < usize::MAX);
    let memory = memory_limit_bytes.map_or_else(
        || "memory is not limited".to_owned(),
        |bytes| format!("memory is limited to {} MiB", bytes >> 20),
    );
    tracing::info!(
        event = "process.limits",
        memory_limit_bytes,
        // This follows the CPU quota of the cgroup.
        cores = thread::available_parallelism().map_or(1, NonZero::get),
        worker_threads = tokio::runtime::Handle::current().metrics().num_workers(),
        open_files = open_files::limit(),
        "{memory}"
    );
}
