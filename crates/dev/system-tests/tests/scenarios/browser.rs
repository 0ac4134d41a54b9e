//! The web console in a real browser, see `scripts/console`.

use crate::scripts::run_with_dmq;

#[test]
fn the_console_works_in_chromium() {
    run_with_dmq("console/run.sh", &[]);
}

#[test]
fn the_console_administers_a_secure_cluster() {
    run_with_dmq("console/run.sh", &["--secure"]);
}
