//! `dmq schema config`: the compatibility level, the policy and the mode.

use std::io::{self, Write};

use clap::Args;
use common::schemas::{CompatibilityLevel, CompatibilityPolicy, RegistryMode};
use operations::schemas::registry::{Registry, unless_missing};
use registry::{ConfigUpdate, ContextName, RegistryConfig, Scope};
use serde::Serialize;

use crate::{
    exit::Failure,
    output::{Format, Render, Table, say},
};

/// The arguments of `dmq schema config`.
#[derive(Debug, Args)]
pub(crate) struct ConfigArgs {
    /// Subject, or `:.NAME:` for a context [default: all subjects without a context]
    #[arg(value_name = "SUBJECT")]
    scope: Option<Scope>,
    /// Rule for new versions: backward, forward or full, each also with `_transitive`; or none
    #[arg(long, alias = "level", value_name = "LEVEL", value_parser = parse_level)]
    compatibility: Option<CompatibilityLevel>,
    /// Comparison of JSON Schema objects: strict, or lenient to allow new optional properties
    #[arg(long)]
    policy: Option<CompatibilityPolicy>,
    /// Accepted changes: readwrite, readonly, or import for versions with given ids
    #[arg(long)]
    mode: Option<RegistryMode>,
    /// Set the mode `import` although there are schemas
    #[arg(long, requires = "mode")]
    force: bool,
    /// Remove the settings and the mode, so that the defaults apply
    #[arg(long, conflicts_with_all = ["compatibility", "policy", "mode"])]
    reset: bool,
}

fn parse_level(text: &str) -> Result<CompatibilityLevel, common::schemas::UnknownWord> {
    text.replace('-', "_").parse()
}

/// The settings that apply.
#[derive(Debug, Serialize)]
struct Settings {
    #[serde(flatten)]
    config: RegistryConfig,
    mode: RegistryMode,
}

impl Render for Settings {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let config = &self.config;
        let mut table = Table::new(["SETTING", "VALUE"]);
        table.row(["compatibility".to_owned(), config.compatibility_level.unwrap_or_default().to_string()]);
        table.row(["policy".to_owned(), config.compatibility_policy.unwrap_or_default().to_string()]);
        if let Some(group) = &config.compatibility_group {
            table.row(["compatibility group".to_owned(), group.clone()]);
        }
        table.row(["mode".to_owned(), self.mode.to_string()]);
        table.write(out)
    }
}

impl ConfigArgs {
    pub(super) async fn run(self, registry: &Registry, output: Format) -> Result<(), Failure> {
        let client = &registry.client;
        let scope = &self.scope.unwrap_or(Scope::Context(ContextName::DEFAULT));
        if self.reset {
            unless_missing(client.delete_mode(scope).await)?;
            unless_missing(client.delete_config(scope).await)?;
        }
        // READONLY also refuses settings, so it ends before they change and begins afterwards.
        if let Some(mode) = self.mode.filter(|mode| *mode != RegistryMode::ReadOnly) {
            client.set_mode(scope, mode, self.force).await?;
        }
        let compatibility = self.compatibility;
        let compatibility_policy = self.policy;
        let update = ConfigUpdate { compatibility, compatibility_policy, ..ConfigUpdate::default() };
        if update != ConfigUpdate::default() {
            client.set_config(scope, &update).await?;
        }
        if self.mode == Some(RegistryMode::ReadOnly) {
            client.set_mode(scope, RegistryMode::ReadOnly, self.force).await?;
        }
        if let Scope::Subject(subject) = scope
            && registry.numbers(subject, true).await.is_ok_and(|numbers| numbers.is_empty())
        {
            say!("`{subject}` has no versions yet; `dmq schema list` lists all subjects");
        }
        output.emit(&Settings {
            config: client.config(scope, true).await?,
            mode: client.mode(scope, true).await?,
        })
    }
}
