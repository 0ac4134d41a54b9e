//! Keyboard input and output for `dmq top`.

use std::{
    io::{self, IsTerminal as _, Read as _, Write as _},
    os::fd::AsFd as _,
};

use clap::Args;
use console::{ClusterState, ClusterWatch};
use http_api::Problem;
use nix::sys::termios::{self, LocalFlags, SetArg, Termios};
use runtime::{StopSignal, TaskKind, Tasks};
use serde_json::Value;
use tokio::sync::mpsc;

use super::screens::{CompleteView, KEYS, Screen, TopView};
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Format, ignore_closed_pipe},
    watch::CLEAR,
};

/// Maximum number of observations to wait for if the output is not a terminal. Computing the
/// throughput requires two.
const OBSERVATIONS_MAX: usize = 10;

/// Ctrl-C and Ctrl-D, which the terminal does not handle in single-key mode.
const END_KEYS: [u8; 2] = [0x03, 0x04];

/// Show a live view of the cluster.
#[derive(Debug, Args)]
pub(crate) struct TopCommand {}

impl TopCommand {
    /// Shows the state until the user ends the command. If the output is not a terminal, shows it
    /// once.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let nodes = connection.nodes()?;
        let tasks = Tasks::new();
        runtime::shutdown::watch_signals(&tasks)?;
        // The empty host name does not count as local, so the password is sent only over TLS.
        let login = transport::login_at("").map_err(Failure::usage)?;
        let login = login.map(|login| (login.user.as_str(), login.password.as_str()));
        let mut watch = ClusterWatch::start(nodes, login, &tasks).map_err(refused)?;
        let is_live = connection.output == Format::Table && io::stdout().is_terminal();
        if !is_live {
            return connection.output.emit(&complete_state(&mut watch).await?);
        }
        let _keys = SingleKeys::enable();
        let mut keys = read_keys(&tasks);
        let mut screen = Screen::Overview;
        let mut state: Option<ClusterState> = None;
        loop {
            tokio::select! {
                next = watch.next() => state = Some(next.map_err(refused)?),
                Some(key) = keys.recv() => match key {
                    b'q' => return Ok(()),
                    key if END_KEYS.contains(&key) => return Ok(()),
                    key => screen = Screen::of(key).unwrap_or(screen),
                },
                _ = tasks.shutdown().requested() => return Ok(()),
            }
            if let Some(state) = &state {
                let mut text = CLEAR.to_vec();
                TopView { state, screen }.render(&mut text)?;
                writeln!(text, "\n{KEYS}")?;
                let mut out = io::stdout().lock();
                ignore_closed_pipe(out.write_all(&text).and_then(|()| out.flush()))?;
            }
        }
    }
}

fn refused(problem: Problem) -> Failure {
    Failure::new(Exit::Failed, problem.to_string())
}

/// Waits until the throughput is known.
async fn complete_state(watch: &mut ClusterWatch) -> Result<CompleteView, Failure> {
    let mut state = watch.next().await.map_err(refused)?;
    for _ in 0..OBSERVATIONS_MAX {
        if state.overview.pointer("/throughput/recordsIn").is_some_and(Value::is_number) {
            break;
        }
        state = watch.next().await.map_err(refused)?;
    }
    Ok(CompleteView(state))
}

/// Keeps the terminal unbuffered and without echo until this value is dropped.
struct SingleKeys(Option<Termios>);

impl SingleKeys {
    /// Has no effect if standard input is not a terminal.
    fn enable() -> Self {
        let stdin = io::stdin();
        let Ok(before) = termios::tcgetattr(stdin.as_fd()) else { return Self(None) };
        let mut single = before.clone();
        single.local_flags.remove(LocalFlags::ICANON | LocalFlags::ECHO | LocalFlags::ISIG);
        let changed = termios::tcsetattr(stdin.as_fd(), SetArg::TCSANOW, &single);
        Self(changed.is_ok().then_some(before))
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        if let Some(before) = &self.0 {
            // The terminal may be gone.
            let _ = termios::tcsetattr(io::stdin().as_fd(), SetArg::TCSANOW, before);
        }
    }
}

/// Reads key presses in a background task. The command does not wait for the task on exit.
fn read_keys(tasks: &Tasks) -> mpsc::Receiver<u8> {
    let (sender, keys) = mpsc::channel(1);
    tasks.spawn_blocking(TaskKind::Observer, "top.keys", move |_: StopSignal| {
        for key in io::stdin().lock().bytes() {
            let Ok(key) = key else { return };
            if sender.blocking_send(key).is_err() {
                return;
            }
        }
    });
    keys
}
