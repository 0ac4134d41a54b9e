//! The guides for applications and for production.

use super::{
    page,
    reader::{Reader, root},
    type_page,
};

#[test]
fn applications_with_clients() {
    type_page("docs/use/applications.md");
}

#[test]
fn testing_with_clients() {
    type_page("docs/use/testing.md");
}

/// A local cluster stands for the hosts. `cargo xtask long hosts` also types the other blocks.
#[test]
fn production() {
    let mut reader = Reader::new();
    reader.take(&page::steps("```sh until-ctrl-c\ndmq up --secure\n```"));
    let text = std::fs::read_to_string(root().join("docs/operate/production.md")).unwrap();
    let text = text.replace("https://dmq-1.example.com", "https://localhost");
    reader.take(&page::steps(&text.replace("admin/ca.crt", "data/security/ca.crt")));
}
