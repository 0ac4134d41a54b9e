//! `dmq quota`: quotas of users, client ids and addresses. `kafka-configs.sh` can show and change
//! them too.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use access::quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue};
use clap::{Args, Subcommand};
use http_api::quotas::{AlterQuotasRequest, QuotaInfo, parse_quota};
use metadata_client::api;
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, or_dash},
    watch::WatchArgs,
};

/// Commands for quotas.
#[derive(Debug, Subcommand)]
pub(crate) enum QuotaCommand {
    /// Set quotas: `dmq quota set --for alice producer_byte_rate=1MB/s`
    Set {
        #[command(flatten)]
        clients: ClientArgs,
        /// Kafka quota name and value; the value can have a unit: 1MB/s, 50%, 100/s
        #[arg(required = true, value_name = "NAME=VALUE", value_parser = parse_limit)]
        limits: Vec<(QuotaKey, QuotaValue)>,
    },
    /// List all quotas
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Delete quotas
    #[command(visible_alias = "rm")]
    Delete {
        #[command(flatten)]
        clients: ClientArgs,
        /// Kafka quota names [default: all quotas for these clients]
        #[arg(value_name = "NAME", value_parser = parse_key)]
        keys: Vec<QuotaKey>,
    },
}

/// The clients to which a quota applies.
#[derive(Debug, Args)]
pub(crate) struct ClientArgs {
    /// User, without `User:`; `<default>` means all users without a quota of their own
    #[arg(long = "for", value_name = "USER")]
    user: Option<String>,
    /// Client ID to which the quota applies, or `<default>`; with --for, only for that user
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// Client IP address to which the quota applies, or `<default>`
    #[arg(long, value_name = "ADDRESS")]
    ip: Option<String>,
}

impl ClientArgs {
    fn entity(self) -> Result<QuotaEntity, Failure> {
        let target = |name: Option<String>| name.map(QuotaTarget::from);
        let entity =
            QuotaEntity { user: target(self.user), client_id: target(self.client_id), ip: target(self.ip) };
        entity.validate().map_err(|error| {
            Failure::usage(format!("{error}; specify the clients with --for, --client-id or --ip"))
        })?;
        Ok(entity)
    }
}

impl QuotaCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let call = match self {
            Self::List { watch } => {
                let fetch = async || Ok::<_, Failure>(QuotaTable(client.call(&api::quotas()).await?.quotas));
                return watch.emit(connection.output, fetch).await;
            }
            Self::Set { clients, limits } => {
                let limits = limits.into_iter().map(|(key, value)| (key, Some(value))).collect();
                api::alter_quotas(&AlterQuotasRequest { entity: clients.entity()?, limits })
            }
            Self::Delete { clients, keys } => {
                let entity = clients.entity()?;
                let limits = deletions(&entity, keys);
                api::alter_quotas(&AlterQuotasRequest { entity, limits })
            }
        };
        let list = client.call(&call).await?;
        connection.output.emit(&QuotaTable(list.quotas))
    }
}

/// Returns the changes that delete the quotas `keys` of an entity, or all of its quotas if `keys`
/// is empty.
fn deletions(entity: &QuotaEntity, keys: Vec<QuotaKey>) -> BTreeMap<QuotaKey, Option<QuotaValue>> {
    let applies = |key: &QuotaKey| entity.check_keys([*key]).is_ok();
    let keys = if keys.is_empty() { QuotaKey::VALUES.into_iter().filter(applies).collect() } else { keys };
    keys.into_iter().map(|key| (key, None)).collect()
}

fn parse_key(text: &str) -> Result<QuotaKey, String> {
    QuotaKey::from_name(text).ok_or_else(|| {
        let names = QuotaKey::VALUES.map(QuotaKey::name);
        format!("expected one of {}", names.join(", "))
    })
}

fn parse_limit(text: &str) -> Result<(QuotaKey, QuotaValue), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, as in producer_byte_rate=1MB/s")?;
    let key = parse_key(name)?;
    Ok((key, parse_quota(key, value)?))
}

#[derive(Serialize)]
#[serde(transparent)]
struct QuotaTable(Vec<QuotaInfo>);

impl Render for QuotaTable {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["USER", "CLIENT ID", "ADDRESS", "QUOTAS"]);
        let name = |target: &Option<QuotaTarget>| or_dash(target.clone().map(String::from));
        for QuotaInfo { entity, limits } in &self.0 {
            table.row([
                name(&entity.user),
                name(&entity.client_id),
                name(&entity.ip),
                comma_separated(limits.iter().map(|(key, value)| format!("{}={}", key.name(), value.get()))),
            ]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_have_a_name_and_a_number() {
        let value = QuotaValue::new(12.5).unwrap();
        assert_eq!(parse_limit("request_percentage=12.5"), Ok((QuotaKey::RequestPercentage, value)));
        for invalid in ["request_percentage", "request_percentage=x", "request_percentage=0", "rate=1"] {
            assert!(parse_limit(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn all_quotas_of_the_clients_are_deleted_by_default() {
        let entity = |args: ClientArgs| args.entity().unwrap();
        let none = || ClientArgs { user: None, client_id: None, ip: None };
        let alice = entity(ClientArgs { user: Some("alice".to_owned()), ..none() });
        let address = entity(ClientArgs { ip: Some("<default>".to_owned()), ..none() });
        assert_eq!(deletions(&alice, Vec::new()).len(), 4);
        assert_eq!(deletions(&alice, vec![QuotaKey::ConsumerByteRate]).len(), 1);
        assert_eq!(
            deletions(&address, Vec::new()),
            BTreeMap::from([(QuotaKey::ConnectionCreationRate, None)])
        );
        assert!(none().entity().is_err());
    }
}
