//! The guides for Kafka Connect and Flink.
//!
//! The tests whose names end in `_with_java` download these programs and type the whole guides.
//! Only `cargo xtask long guides` runs them. The others stop before the download.

use std::{fs, time::Duration};

use testkit::postgres::PostgresServer;

use super::{
    Reader,
    page::{self, Step},
    reader::root,
};

const CONNECT: &str = "docs/use/connect.md";
const FLINK: &str = "docs/use/flink.md";

/// Marks the place at which the reader stops the program.
const KILL: &str = "<!-- the test kills the last terminal -->";

/// These programs are too short-lived to gain from the optimizing compiler or a large heap.
const JAVA_OPTIONS: &str = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx512m";

/// Deadline for a condition that waits for a JVM to start on a busy machine.
const JAVA_DEADLINE: Duration = Duration::from_secs(120);

/// Returns the steps before and after the program is stopped.
fn steps_around_the_kill(name: &str) -> (Vec<Step>, Vec<Step>) {
    let text = fs::read_to_string(root().join(name)).unwrap();
    let (before, after) = text.split_once(KILL).expect("the guide stops its program");
    (page::steps(before), page::steps(after))
}

fn type_guide(reader: Reader, name: &str) {
    let (before, after) = steps_around_the_kill(name);
    let mut reader = reader.with_variable("JAVA_TOOL_OPTIONS", JAVA_OPTIONS).with_deadline(JAVA_DEADLINE);
    reader.take(&before);
    reader.kill_last_terminal();
    reader.take(&after);
}

/// Also checks that all blocks of the guide are well-formed.
fn type_until_the_download(mut reader: Reader, name: &str) {
    let (steps, _) = steps_around_the_kill(name);
    let is_download = |step: &Step| matches!(step, Step::Run(commands) if commands.text.starts_with("mvn "));
    let preparation = &steps[..steps.iter().position(is_download).expect("the guide runs Maven")];
    assert!(preparation.iter().any(|step| matches!(step, Step::OpenTerminal(_))), "no cluster is started");
    reader.take(preparation);
}

fn postgres_with_logical_log() -> PostgresServer {
    let mut postgres = PostgresServer::start().unwrap();
    postgres.sql("postgres", "ALTER SYSTEM SET wal_level = logical").unwrap();
    postgres.crash_and_restart().unwrap();
    postgres
}

#[test]
fn connect_on_postgres_with_java() {
    let postgres = postgres_with_logical_log();
    type_guide(Reader::new().with_port(5432, postgres.port()), CONNECT);
}

#[test]
fn flink_with_java() {
    type_guide(Reader::new(), FLINK);
}

#[test]
fn the_preparation_for_connect_can_be_typed_on_postgres() {
    let postgres = postgres_with_logical_log();
    type_until_the_download(Reader::new().with_port(5432, postgres.port()), CONNECT);
}

#[test]
fn the_preparation_for_flink_can_be_typed() {
    type_until_the_download(Reader::new(), FLINK);
}
