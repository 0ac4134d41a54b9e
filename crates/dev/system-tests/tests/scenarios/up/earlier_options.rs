//! A later `dmq up` without the options of the first one neither loses nor exposes data.

use testkit::{DEADLINE, postgres::PostgresServer};
use tokio::time::timeout;

use super::TestDirectory;

async fn assert_refused(directory: &TestDirectory, args: &[&str], reason: &str) {
    let output = timeout(DEADLINE, directory.command().args(args).output()).await;
    let output = output.expect("the cluster does not start").unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(3) && errors.contains(reason), "{errors}");
}

#[tokio::test]
async fn a_cluster_demands_its_postgres_server() {
    let server = PostgresServer::shared();
    let postgres = ["--postgres", &server.tcp_url("postgres")];
    let directory = TestDirectory::new();
    directory.start_with(&postgres).await.interrupt().await;
    assert_refused(&directory, &[], "keeps its metadata in Postgres; add --postgres").await;
    std::fs::remove_file(directory.path().join("data/started")).unwrap();
    assert_refused(&directory, &[], "keeps its metadata in Postgres; add --postgres").await;
    std::fs::remove_file(directory.path().join("data/services.running.json")).unwrap();
    assert_refused(&directory, &[], "which is not in the databases").await;
    directory.start_with(&postgres).await.interrupt().await;
    assert_refused(&TestDirectory::new(), &postgres, "a cluster in another directory").await;

    for node in 1..=3 {
        server.sql("postgres", &format!("DROP DATABASE dmq_local_metadata_{node} WITH (FORCE)")).unwrap();
    }
    assert_refused(&directory, &postgres, "this Postgres server does not have").await;
}

#[tokio::test]
async fn a_cluster_stays_secure_and_keeps_its_sqlite_files() {
    let directory = TestDirectory::new();
    let url = format!("http://127.0.0.1:{}/api/v1/metadata/topics", directory.port(0));
    let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap();
    for (args, is_open) in [(&["--secure"][..], false), (&[], false), (&["--no-secure"], true)] {
        let cluster = directory.start_with(args).await;
        let response = http.get(&url).send().await;
        assert_eq!(response.is_ok_and(|it| it.status().is_success()), is_open, "{args:?}");
        cluster.interrupt().await;
    }
    assert_refused(&directory, &["--postgres", "postgres://127.0.0.1:1"], "keeps its metadata in SQLite")
        .await;
}
