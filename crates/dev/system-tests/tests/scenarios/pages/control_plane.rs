//! The control plane by hand, with a real Postgres server.

use std::fs;

use testkit::postgres::PostgresServer;

use super::{Reader, reader::root};

const PAGE: &str = "docs/control-plane.md";

#[test]
fn the_page_can_be_typed_on_postgres_with_python() {
    let postgres = PostgresServer::start().unwrap();
    // The reader runs the first SQL block as a superuser. All other commands use the role that it
    // creates.
    let page = fs::read_to_string(root().join(PAGE)).unwrap();
    let (_, rest) = page.split_once("```sql\n").unwrap();
    let (create_role, _) = rest.split_once("```").unwrap();
    postgres.sql("postgres", create_role).unwrap();
    Reader::new().with_port(5432, postgres.port()).with_variable("PSQLRC", "/dev/null").follow(PAGE);
}
