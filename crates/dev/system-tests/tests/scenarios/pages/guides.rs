//! The guides for applications and for production.

use super::type_page;

#[test]
fn applications_with_clients() {
    type_page("docs/use/applications.md");
}

#[test]
fn testing_with_clients() {
    type_page("docs/use/testing.md");
}

#[test]
fn production() {
    type_page("docs/operate/production.md");
}
