//! The terminal and the event loop of `dmq top`.

use std::{
    io::{self, IsTerminal as _},
    time::Duration,
};

use clap::Args;
use console::ClusterWatch;
use futures_util::{
    FutureExt as _,
    future::{LocalBoxFuture, OptionFuture},
};
use http_api::Problem;
use ratatui::{
    DefaultTerminal,
    crossterm::event::{self, Event},
};
use runtime::{StopSignal, TaskKind, Tasks};
use serde_json::Value;
use tokio::sync::mpsc;

use super::{
    details::description,
    fields::Subject,
    screens::{CompleteView, Sentence},
    session::Session,
    view::draw,
};
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::disable_highlights,
};

/// Maximum number of observations to wait for if the output is not a terminal. Computing the
/// throughput requires two.
const OBSERVATIONS_MAX: usize = 10;

/// The time between two requests for the open details.
const DETAILS_INTERVAL: Duration = Duration::from_secs(2);

/// How long the reader of the keyboard waits before it checks whether the command has ended.
const INPUT_INTERVAL: Duration = Duration::from_millis(100);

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
        if connection.output.is_structured() || !io::stdout().is_terminal() {
            return connection.output.emit(&complete_state(&mut watch).await?);
        }
        // Tables and descriptions become part of the screen, which has its own colors.
        disable_highlights();
        let shown = match ratatui::try_init() {
            Ok(mut terminal) => show(&mut terminal, &mut watch, connection, &tasks).await,
            Err(error) => Err(Failure::failed(format!("cannot use the terminal: {error}"))),
        };
        // The terminal may be gone.
        let _ = ratatui::try_restore();
        shown
    }
}

/// Draws the screen after each observation, key and change of the terminal's size.
async fn show(
    terminal: &mut DefaultTerminal,
    watch: &mut ClusterWatch,
    connection: &ConnectionArgs,
    tasks: &Tasks,
) -> Result<(), Failure> {
    let mut events = read_events(tasks);
    let mut session = Session::default();
    let mut request: Option<(Subject, LocalBoxFuture<'_, Vec<Sentence>>)> = None;
    loop {
        terminal.draw(|frame| draw(&mut session, frame))?;
        let open = session.details.as_ref();
        if request.as_ref().map(|(subject, _)| subject) != open.map(|details| &details.subject) {
            request = open.map(|details| {
                let delay = if details.description.is_some() { DETAILS_INTERVAL } else { Duration::ZERO };
                let subject = details.subject.clone();
                let response = async move {
                    tokio::time::sleep(delay).await;
                    description(&subject, connection).await
                };
                (details.subject.clone(), response.boxed_local())
            });
        }
        tokio::select! {
            changed = watch.changed() => changed.map_err(refused)?,
            event = events.recv() => match event {
                Some(Event::Key(key)) if session.press(key).is_break() => return Ok(()),
                Some(_) => {}
                None => return Ok(()),
            },
            Some(lines) = OptionFuture::from(request.as_mut().map(|(_, response)| response)) => {
                request = None;
                if let Some(details) = &mut session.details {
                    details.description = Some(lines);
                }
            }
            _ = tasks.shutdown().requested() => return Ok(()),
        }
        if let Some(state) = watch.state(&session.filter) {
            session.observe(state);
        }
    }
}

fn refused(problem: Problem) -> Failure {
    Failure::new(Exit::Failed, problem.to_string())
}

/// Waits until the throughput is known.
async fn complete_state(watch: &mut ClusterWatch) -> Result<CompleteView, Failure> {
    let mut observations = 0;
    loop {
        watch.changed().await.map_err(refused)?;
        observations += 1;
        let Some(state) = watch.state("") else { continue };
        let is_complete = state.overview.pointer("/throughput/recordsIn").is_some_and(Value::is_number);
        if is_complete || observations > OBSERVATIONS_MAX {
            return Ok(CompleteView(state));
        }
    }
}

/// Reads keys and changes of the size in a background task. The channel closes if the terminal is
/// gone.
fn read_events(tasks: &Tasks) -> mpsc::Receiver<Event> {
    let (sender, events) = mpsc::channel(1);
    tasks.spawn_blocking(TaskKind::Observer, "top.keys", move |stop: StopSignal| {
        while !stop.is_requested() && !sender.is_closed() {
            let Ok(is_ready) = event::poll(INPUT_INTERVAL) else { return };
            if is_ready && !event::read().is_ok_and(|event| sender.blocking_send(event).is_ok()) {
                return;
            }
        }
    });
    events
}
