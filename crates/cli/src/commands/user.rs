//! `dmq user` and `dmq token`: users with their passwords and API tokens.

use std::{
    fs::File,
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use clap::{Arg, Args, Subcommand, value_parser};
use http_api::users::{
    CreateTokenRequest, CreateTokenResponse, Password, SetPasswordRequest, SetPasswordResponse, UserInfo,
};
use metadata_client::api;
use serde::Serialize;
use settings::Quantity;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table, comma_separated, say},
    watch::WatchArgs,
};

/// The maximum length of a password, in bytes.
const PASSWORD_BYTES_MAX: u64 = 1024;

/// Commands for users.
#[derive(Debug, Subcommand)]
pub(crate) enum UserCommand {
    /// Create a user, or change an existing user's password
    #[command(visible_alias = "create", alias = "new")]
    Add(AddUserArgs),
    /// List users with a password, a token or a role
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Delete a user's password, tokens and roles
    #[command(visible_alias = "rm", alias = "remove")]
    Delete {
        /// Name of the user, without `User:`
        name: String,
    },
}

/// The arguments of `dmq user add`. Here, `--password-file` is for the new user.
#[derive(Debug, Args)]
#[command(arg(login_password_file()))]
pub(crate) struct AddUserArgs {
    /// Name of the user, without `User:`
    name: String,
    /// Read the password from standard input; without a password, one is generated
    #[arg(long, conflicts_with = "new_password_file")]
    password_stdin: bool,
    /// Read the new user's password from this file
    #[arg(long = "password-file", value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

/// Returns the global option `--password-file` under another name. It keeps the same argument id,
/// so it replaces the global option in this command.
fn login_password_file() -> Arg {
    Arg::new("password_file")
        .long("login-password-file")
        .value_name("FILE")
        .value_parser(value_parser!(PathBuf))
        .help("File containing the password or API token for --user, who runs this command")
        .help_heading("Connection and output")
}

/// Commands for API tokens.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token. Clients use it in place of a password
    #[command(visible_alias = "add", alias = "new")]
    Create {
        /// User that the token authenticates as, without `User:`
        user: String,
        /// Name of the token
        #[arg(default_value = "default")]
        name: String,
        /// Validity period, in days
        #[arg(long, default_value_t = 90, value_name = "DAYS")]
        #[arg(value_parser = Quantity::Days.parser::<u32>(1..=3650))]
        days: u32,
    },
    /// Delete a token. Connections that use it are closed within seconds
    #[command(visible_alias = "delete", aliases = ["remove", "rm"])]
    Revoke {
        /// User who owns the token, without `User:`
        user: String,
        /// Name of the token
        #[arg(default_value = "default")]
        name: String,
    },
}

impl UserCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::Add(args) => {
                let password = args.password()?;
                let name = args.name;
                if let Some(Password(password)) = &password {
                    warn(&name, password);
                }
                let request = SetPasswordRequest { password };
                let response = client.call(&api::set_password(&name, &request)).await?;
                connection.output.emit(&AddedUser { name, response })
            }
            Self::List { watch } => {
                let fetch = async || Ok::<_, Failure>(UserList(client.call(&api::users()).await?));
                watch.emit(connection.output, fetch).await
            }
            Self::Delete { name } => {
                client.call(&api::delete_user(&name)).await?;
                say!("Deleted user {name}. Its ACLs still exist.");
                Ok(())
            }
        }
    }
}

impl TokenCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        match self {
            Self::Create { user, name, days } => {
                let request = CreateTokenRequest { name, expires_in_days: days };
                let response = client.call(&api::create_token(&user, &request)).await?;
                connection.output.emit(&NewToken(response))
            }
            Self::Revoke { user, name } => {
                client.call(&api::delete_token(&user, &name)).await?;
                say!("Deleted token {name} of user {user}.");
                Ok(())
            }
        }
    }
}

impl AddUserArgs {
    /// Reads the password, or returns `None` to let the cluster generate one. It cannot be passed
    /// as an argument, because other users of the machine can see command lines.
    fn password(&self) -> Result<Option<Password>, Failure> {
        let password = match &self.new_password_file {
            Some(path) => open_password_file(path).and_then(|file| read_password(file, "the file"))?,
            None if self.password_stdin => read_password(io::stdin(), "standard input")?,
            None => return Ok(None),
        };
        Ok(Some(Password(password)))
    }
}

fn open_password_file(path: &Path) -> Result<File, Failure> {
    File::open(path)
        .map_err(|error| Failure::usage(format!("cannot open --password-file {}: {error}", path.display())))
}

/// Reads a password and strips the line terminator.
fn read_password(input: impl Read, origin: &str) -> Result<String, Failure> {
    let mut text = String::new();
    let read = input.take(PASSWORD_BYTES_MAX + 1).read_to_string(&mut text);
    read.map_err(|error| Failure::usage(format!("cannot read the password from {origin}: {error}")))?;
    let password = text.trim_end_matches(['\r', '\n']);
    if password.is_empty() || text.len() as u64 > PASSWORD_BYTES_MAX {
        return Err(Failure::usage(format!(
            "the password from {origin} is {} bytes long; it must be 1 to {PASSWORD_BYTES_MAX} bytes",
            password.len()
        )));
    }
    Ok(password.to_owned())
}

/// Warns about characters that some clients send incorrectly.
fn warn(name: &str, password: &str) {
    let is_special = |text: &str| !text.bytes().all(|byte| byte.is_ascii_graphic() && !b",=".contains(&byte));
    if is_special(password) {
        say!("Some Kafka clients cannot log in with this password. Use only letters and digits.");
    }
    if is_special(name) {
        say!("Some Kafka clients cannot log in with the name `{name}`. Use only letters and digits.");
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AddedUser {
    name: String,
    #[serde(flatten)]
    response: SetPasswordResponse,
}

impl Render for AddedUser {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        match &self.response.password {
            Some(Password(password)) => {
                writeln!(out, "Password of {} (shown only once): {password}", self.name)
            }
            None => writeln!(out, "User {} can log in with this password.", self.name),
        }
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct UserList(Vec<UserInfo>);

impl Render for UserList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["USER", "PASSWORD FOR", "TOKENS", "ROLES"]);
        for user in &self.0 {
            table.row([
                user.name.user().to_owned(),
                comma_separated(user.credentials.iter().map(|it| it.mechanism)),
                comma_separated(
                    user.tokens.iter().map(|it| format!("{} until {}", it.name, super::utc(it.expires_at))),
                ),
                comma_separated(&user.roles),
            ]);
        }
        table.write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct NewToken(CreateTokenResponse);

impl Render for NewToken {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Password(token) = &self.0.token;
        writeln!(out, "Token (shown only once, valid until {}): {token}", super::utc(self.0.expires_at))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    /// The user commands with the global options.
    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        connection: ConnectionArgs,
        #[command(subcommand)]
        command: UserCommand,
    }

    #[test]
    fn the_password_file_of_a_new_user_is_not_that_of_the_login() {
        let parse = |args: &[&str]| {
            let Arguments { connection, command } = Arguments::try_parse_from(args).unwrap();
            let UserCommand::Add(args) = command else { panic!("another command") };
            (args.new_password_file, connection.password_file)
        };
        let path = |name: &str| Some(PathBuf::from(name));
        let add = ["dmq", "add", "carol", "--password-file", "carol.txt"];
        assert_eq!(parse(&add).0, path("carol.txt"));
        let after = [&add[..], &["--user", "admin", "--login-password-file", "admin.txt"]].concat();
        assert_eq!(parse(&after), (path("carol.txt"), path("admin.txt")));
        let before = [&["dmq", "--password-file", "admin.txt"][..], &add[1..]].concat();
        assert_eq!(parse(&before), (path("carol.txt"), path("admin.txt")));
    }

    #[test]
    fn a_password_is_one_short_line() {
        let read = |text: &str| read_password(text.as_bytes(), "a test").map_err(|error| error.message);
        assert_eq!(read("pencil\r\n"), Ok("pencil".to_owned()));
        assert!(read("\n").unwrap_err().contains("is 0 bytes long"));
        assert!(read(&"x".repeat(1025)).is_err());
    }
}
