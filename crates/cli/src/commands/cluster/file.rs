//! Arguments and execution of `dmq cluster export` and `dmq cluster apply`.

use std::{
    fs,
    io::{self, Read as _, Write},
    path::{Path, PathBuf},
};

use clap::Args;
use operations::cluster_file::{
    apply::{apply_plan, read_image},
    document::ClusterDocument,
    plan::{Plan, new_users},
};

use crate::{
    Dmq,
    commands::shared::execution::{DryRunArgs, print_execution},
    connection::ConnectionArgs,
    exit::Failure,
    output::{Format, Render, notify, say},
};

/// Prints the topics, settings, users and ACLs of the cluster.
pub(crate) async fn export(connection: &ConnectionArgs) -> Result<(), Failure> {
    let image = read_image(&connection.client()?).await?;
    connection.output.emit(&ClusterDocument::of(&image))
}

/// The desired state, and how to apply it.
#[derive(Debug, Args)]
#[command(mut_arg("execute", |flag| flag.hide(false).help("Execute the plan; needed only with --prune")))]
pub(crate) struct ApplyArgs {
    /// File in the format of `dmq cluster export`; `-` reads standard input
    #[arg(required_unless_present = "file_option")]
    file: Option<PathBuf>,
    /// File to apply, given as an option instead of an argument, as in `kubectl apply -f`
    #[arg(long = "file", short = 'f', value_name = "FILE", hide = true, conflicts_with = "file")]
    file_option: Option<PathBuf>,
    #[command(flatten)]
    execution: DryRunArgs,
    /// Also delete topics, users and ACLs that are not in the file, and reset unlisted settings;
    /// without `--execute`, only show the plan
    #[arg(long)]
    prune: bool,
}

impl ApplyArgs {
    /// Shows the changes and then makes them one by one.
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let file = self.file.or(self.file_option).unwrap_or_else(|| PathBuf::from("-"));
        let invalid = |error: String| Failure::usage(format!("cannot apply {}: {error}", file.display()));
        let text = read(&file).map_err(|error| invalid(error.to_string()))?;
        let document = ClusterDocument::parse(&text, notify).map_err(invalid)?;
        let client = connection.client()?;
        let image = read_image(&client).await?;
        let plan = Plan::new(&document, &image, self.prune);
        connection.output.emit(&plan)?;
        if !plan.conflicts.is_empty() {
            return Err(Failure::failed("the file conflicts with the cluster; nothing was changed"));
        }
        if !self.prune && plan != Plan::new(&document, &image, true) {
            say!(
                "The cluster has topics, settings, users or ACLs that the file does not list. --prune \
                 removes them."
            );
        }
        if self.execution.is_dry_run() || (self.prune && self.execution.require_execute().is_dry_run()) {
            say!("Dry run. Nothing was changed.");
            if self.prune && plan.has_changes() {
                print_execution();
            }
            return Ok(());
        }
        apply_plan(&plan, &image, &client, notify).await?;
        for name in new_users(&document, &image) {
            let user = name.user();
            say!("User {user} has no password. `dmq user add {user}` creates one.");
        }
        Ok(())
    }
}

fn read(file: &Path) -> io::Result<String> {
    if file != Path::new("-") {
        return fs::read_to_string(file);
    }
    let mut text = String::new();
    io::stdin().lock().read_to_string(&mut text)?;
    Ok(text)
}

impl Render<Dmq> for ClusterDocument {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        Format::Yaml.write(self, out)
    }
}

impl Render<Dmq> for Plan {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, "{self}")
    }
}
