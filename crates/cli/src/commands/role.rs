//! `dmq role`: named sets of users. ACLs for `Role:NAME` apply to all of them.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use access::RoleName;
use clap::Subcommand;
use http_api::users::UserInfo;
use metadata_client::api;
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, say},
    watch::WatchArgs,
};

/// Commands for roles.
#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// Assign a role to users. Use `dmq allow Role:NAME ..` to grant permissions to the role
    #[command(alias = "create")]
    Add {
        /// Name of the role, without `Role:`
        role: String,
        /// Names of the users, without `User:`
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// Remove a role from users
    #[command(visible_alias = "rm", alias = "delete")]
    Remove {
        /// Name of the role, without `Role:`
        role: String,
        /// Names of the users, without `User:`
        #[arg(required = true)]
        users: Vec<String>,
    },
    /// List roles and their users, excluding roles from OIDC tokens
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        watch: WatchArgs,
    },
}

impl RoleCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::Add { role, users } => {
                for user in users {
                    client.call(&api::add_role(&user, &role)).await?;
                    say!("User {user} has the role {role}.");
                }
                Ok(())
            }
            Self::Remove { role, users } => {
                for user in users {
                    client.call(&api::remove_role(&user, &role)).await?;
                    say!("User {user} no longer has the role {role}.");
                }
                Ok(())
            }
            Self::List { watch } => {
                let fetch = async || Ok::<_, Failure>(RoleList::new(client.call(&api::users()).await?));
                watch.emit(connection.output, fetch).await
            }
        }
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct RoleList(BTreeMap<RoleName, Vec<String>>);

impl RoleList {
    fn new(users: Vec<UserInfo>) -> Self {
        let mut roles: BTreeMap<RoleName, Vec<String>> = BTreeMap::new();
        for user in users {
            for role in user.roles {
                roles.entry(role).or_default().push(user.name.user().to_owned());
            }
        }
        Self(roles)
    }
}

impl Render for RoleList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ROLE", "USERS"]);
        for (role, users) in &self.0 {
            table.row([role.to_string(), comma_separated(users)]);
        }
        table.write(out)
    }
}
