//! Types the commands of the README, the tour and the guides, and compares what they print with the
//! page.
//!
//! A page runs in its own directory with its own ports. Words after the language of a code block
//! describe it:
//!
//! | block | meaning |
//! |---|---|
//! | `sh` | every command must succeed; later blocks keep exported variables and the directory |
//! | `sh until-ctrl-c` | runs in its own terminal, until the end of the page |
//! | `sh repeat` | is repeated until it succeeds with its output, because the reader has to wait |
//! | `sh fails` | must exit with an error |
//! | `sh manual` | does not run: it needs other machines, or changes this one |
//! | `sh install` | installs `dmq`, which `cargo xtask long package` tests |
//! | `sh test` | runs these tests, so it is only compared with their command |
//! | `LANGUAGE file=NAME` | is saved as a file |
//! | `LANGUAGE output` | everything that the preceding `sh` block prints, also on standard error |
//! | `LANGUAGE terminal` | lines that appear in one of the open terminals |
//!
//! [`output`] describes how output is compared. A line `<!-- check: COMMAND -->` is a condition
//! that readers do not see. The test waits until the command succeeds.

mod control_plane;
mod guides;
mod output;
mod page;
mod programs;
mod reader;

use reader::Reader;

fn type_page(name: &str) {
    Reader::new().follow(name);
}

#[test]
fn the_readme_can_be_typed() {
    type_page("README.md");
}

#[test]
fn the_tour_can_be_typed() {
    type_page("docs/tour.md");
}

#[test]
fn the_page_about_records_can_be_typed() {
    type_page("docs/use/records.md");
}

#[test]
fn the_page_about_the_rest_api_can_be_typed() {
    type_page("docs/use/rest-api.md");
}

#[test]
fn the_page_about_keys_can_be_typed() {
    type_page("docs/use/kv.md");
}

#[test]
fn the_page_about_transactions_can_be_typed() {
    type_page("docs/use/transactions.md");
}

#[test]
fn the_page_about_jobs_can_be_typed() {
    type_page("docs/use/jobs.md");
}

#[test]
fn the_page_about_schemas_can_be_typed() {
    type_page("docs/use/schemas.md");
}

#[test]
fn the_page_about_share_groups_can_be_typed() {
    type_page("docs/use/share-groups.md");
}
