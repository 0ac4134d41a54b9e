//! If Postgres refuses `dmq up` or stops later, the commands name the reason.

use testkit::{DEADLINE, eventually, postgres::PostgresServer};
use tokio::time::timeout;

use super::TestDirectory;

#[tokio::test]
async fn a_missing_database_or_right_is_explained() {
    // Other tests of this process create the databases of `dmq up` on the shared server.
    let server = PostgresServer::start().unwrap();
    server.sql("postgres", "CREATE ROLE dmq LOGIN").unwrap();
    let cases = [
        ("dmq", "database \"dmq\" does not exist; name an existing database in the URL"),
        ("postgres", "permission denied to create database; the role must own the database, or be allowed"),
    ];
    for (database, expected) in cases {
        let url = format!("postgres://dmq@127.0.0.1:{}/{database}", server.port());
        let directory = TestDirectory::new();
        let output = timeout(DEADLINE, directory.command().args(["--postgres", &url]).output()).await;
        let output = output.expect("the cluster does not start").unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(1) && errors.contains(expected), "{errors}");
    }
}

#[tokio::test]
async fn nodes_wait_for_a_stopped_server_and_commands_name_it() {
    let mut server = PostgresServer::start().unwrap();
    let directory = TestDirectory::new();
    let up = directory.start_with(&["--postgres", &server.tcp_url("postgres")]).await;
    let wait_for_output = async |command: &[&str], succeeds: bool, text: &str| {
        eventually(text, DEADLINE, async || {
            let output = directory.run(command).await;
            let printed = String::from_utf8_lossy(&output.stdout).into_owned();
            if output.status.success() == succeeds && printed.contains(text) { Ok(()) } else { Err(printed) }
        })
        .await;
    };

    server.crash().unwrap();
    wait_for_output(&["cluster", "status"], false, "0 of 3 metadata nodes can vote").await;
    for command in [&["cluster", "status"][..], &["raft", "status"], &["node", "can-stop", "2"]] {
        wait_for_output(command, false, "metadata node 1: this node waits for its Postgres database").await;
    }

    server.restart().unwrap();
    wait_for_output(&["cluster", "status"], true, "healthy").await;
    assert!(directory.run(&["topic", "create", "orders"]).await.status.success());
    for name in ["metadata-1", "metadata-2", "metadata-3"] {
        assert_eq!(directory.current_pid(name), Some(up.pid_of(name)), "{name} has restarted");
    }
    up.interrupt().await;
}
