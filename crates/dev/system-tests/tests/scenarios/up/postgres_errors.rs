//! If Postgres refuses `dmq up`, the error ends with the remedy.

use testkit::{DEADLINE, postgres::PostgresServer};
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
