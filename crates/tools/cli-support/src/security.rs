//! Finds the certificates and the login that a command uses to connect to a cluster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use settings::services_json::{SecurityConfig, SecurityMode};
use transport::{CertificateError, PasswordLogin, Tls};

use crate::{
    connection::{ConfiguredCluster, ConnectionArgs},
    exit::Failure,
    services::{CLUSTER_DIRECTORY, DEFAULT_FILE, SERVICES_FILE, ServicesFile},
};

/// The security options of a named cluster. They contain no secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientSecurity {
    /// Directory containing the CA certificate. Without it, connections are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub security_directory: Option<PathBuf>,
    /// User to log in as.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// File containing the user's password or API token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
}

impl ClientSecurity {
    /// Finds the options with which this command connects to its cluster, for a new context. The
    /// paths are absolute.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or is invalid.
    pub fn find(connection: &ConnectionArgs) -> Result<Self, Failure> {
        let context = context_options(connection)?;
        let certificates = find_certificates(connection, context.as_ref())?;
        let Self { user, password_file, .. } = context.unwrap_or_default().with_options(connection);
        let absolute = |path: Option<PathBuf>| {
            let path = path.map(std::path::absolute).transpose();
            path.map_err(|error| Failure::usage(format!("cannot find the working directory: {error}")))
        };
        Ok(Self {
            security_directory: absolute(certificates.map(|(_, directory)| directory))?,
            user,
            password_file: absolute(password_file)?,
        })
    }

    /// Overrides the context's options with those given on the command line.
    fn with_options(self, connection: &ConnectionArgs) -> Self {
        let ConnectionArgs { security_directory, login_user, password_file, .. } = connection;
        // The context's password file belongs to the context's user, so ignore it if `--user` is
        // given.
        let own_file = self.password_file.filter(|_| login_user.is_none());
        Self {
            security_directory: security_directory.clone().or(self.security_directory),
            user: login_user.clone().or(self.user),
            password_file: password_file.clone().or(own_file),
        }
    }
}

/// Encrypts the connections of this command if the cluster requires or supports it, and logs in.
///
/// The CA certificate is taken from `--security-directory`, from the directory named by the context
/// or the services file, or from the cluster that `dmq up` started here.
///
/// # Errors
/// Returns an error if a file cannot be read or is invalid.
pub fn encrypt_connections(connection: &ConnectionArgs) -> Result<(), Failure> {
    let context = context_options(connection)?;
    let certificates = find_certificates(connection, context.as_ref())?;
    let login = context.unwrap_or_default().with_options(connection);
    match login.user {
        Some(user) => {
            let password = password(login.password_file.as_deref())?;
            transport::log_in_as(PasswordLogin { user, password });
        }
        None => {
            let variable = std::env::var_os("DMQ_PASSWORD_FILE").map(PathBuf::from);
            refuse_unused_password(connection.password_file.as_ref(), variable.as_ref())?;
        }
    }
    certificates.map_or(Ok(()), |(mode, directory)| install(mode, &directory))
}

/// Finds the certificates with which the console verifies the processes of its cluster. `None` if
/// connections are not encrypted. Its connections do not log in, see [`Tls::load_anonymous`].
///
/// # Errors
/// Returns an error if a file cannot be read or is invalid.
pub fn anonymous_tls(connection: &ConnectionArgs) -> Result<Option<Arc<Tls>>, Failure> {
    let context = context_options(connection)?;
    let certificates = find_certificates(connection, context.as_ref())?;
    let load = |(mode, directory): (SecurityMode, PathBuf)| load_anonymous(mode, &directory);
    certificates.map(load).transpose()
}

/// Loads the certificates in `directory`, see [`anonymous_tls`].
///
/// # Errors
/// Returns an error if a file cannot be read or is invalid.
pub fn load_anonymous(mode: SecurityMode, directory: &Path) -> Result<Arc<Tls>, Failure> {
    Tls::load_anonymous(mode, directory).map(Arc::new).map_err(|error| missing_certificates(&error))
}

/// The security options of the context that contains the addresses of the cluster, if any.
fn context_options(connection: &ConnectionArgs) -> Result<Option<ClientSecurity>, Failure> {
    // The nodes given by `--metadata` might not belong to the current context's cluster.
    if connection.context.is_none() && !connection.metadata.is_empty() {
        return Ok(None);
    }
    Ok(match connection.cluster()? {
        ConfiguredCluster::Context(context) => Some(context.security),
        ConfiguredCluster::Services(_) | ConfiguredCluster::Default => None,
    })
}

/// Finds the directory containing the CA certificate. Returns `None` if connections are not
/// encrypted.
fn find_certificates(
    connection: &ConnectionArgs,
    context: Option<&ClientSecurity>,
) -> Result<Option<(SecurityMode, PathBuf)>, Failure> {
    let required = |directory: &PathBuf| (SecurityMode::Required, directory.clone());
    if let Some(directory) = &connection.security_directory {
        return Ok(Some(required(directory)));
    }
    if let Some(context) = context {
        return Ok(context.security_directory.as_ref().map(required));
    }
    let mut file = connection.services.as_deref();
    if file.is_none() && !connection.metadata.is_empty() {
        // These nodes might not belong to the cluster that `dmq up` runs here.
        file = Some(Path::new(DEFAULT_FILE)).filter(|file| file.exists());
        if file.is_none() {
            return Ok(None);
        }
    }
    let certificates = certificates_of(file)?;
    if certificates.is_none() && connection.metadata.is_empty() && connection.services.is_none() {
        return certificates_of_local_cluster(Path::new(CLUSTER_DIRECTORY));
    }
    Ok(certificates)
}

/// Reads the `security` section of the given services file, or of the default one.
fn certificates_of(file: Option<&Path>) -> Result<Option<(SecurityMode, PathBuf)>, Failure> {
    let security = ServicesFile::find(file)?.map(|file| file.security()).filter(is_encrypted);
    Ok(security.map(|security| (security.mode, PathBuf::from(security.directory))))
}

fn certificates_of_local_cluster(directory: &Path) -> Result<Option<(SecurityMode, PathBuf)>, Failure> {
    let file = directory.join(SERVICES_FILE);
    if file.exists() { certificates_of(Some(&file)) } else { Ok(None) }
}

/// Refuses `--password-file` without a user. The environment variable is accepted, because it may
/// be set for other commands.
fn refuse_unused_password(file: Option<&PathBuf>, variable: Option<&PathBuf>) -> Result<(), Failure> {
    match file.filter(|_| file != variable) {
        Some(file) => {
            let file = file.display();
            Err(Failure::usage(format!(
                "`{file}` contains a login password, but no user was specified; add --user NAME"
            )))
        }
        None => Ok(()),
    }
}

/// Returns the password for `--user`. It cannot be passed as an argument, because other users of
/// the machine can see command lines.
fn password(file: Option<&Path>) -> Result<String, Failure> {
    let Some(file) = file else {
        let missing = "set DMQ_PASSWORD or --password-file to the password or API token of --user (in \
                       `dmq user add`, the option is --login-password-file)";
        return std::env::var("DMQ_PASSWORD").map_err(|_| Failure::usage(missing));
    };
    let text = std::fs::read_to_string(file).map_err(|error| {
        Failure::usage(format!("cannot read --password-file {}: {error}", file.display()))
    })?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Refuses `--security-directory` for a server, which uses the certificates that services.json
/// names. Accepts the environment variable, because it may be set for other commands.
///
/// # Errors
/// Returns an error if the option is present.
pub fn refuse_directory_of_server(connection: &ConnectionArgs) -> Result<(), Failure> {
    let variable = std::env::var_os("DMQ_SECURITY_DIRECTORY").map(PathBuf::from);
    if connection.security_directory.is_none() || connection.security_directory == variable {
        return Ok(());
    }
    Err(Failure::usage(
        "servers do not use --security-directory; set `security.directory` in services.json instead",
    ))
}

/// Encrypts the connections of this command if `dmq up` has started an encrypted cluster whose
/// files are in `directory`.
///
/// # Errors
/// Returns an error if a file cannot be read or is invalid.
pub fn use_local_cluster(directory: &Path) -> Result<(), Failure> {
    let certificates = certificates_of_local_cluster(directory)?;
    certificates.map_or(Ok(()), |(mode, directory)| install(mode, &directory))
}

/// Enables TLS for this process's client connections.
///
/// # Errors
/// Returns an error if the CA certificate cannot be read or is invalid.
pub fn install(mode: SecurityMode, directory: &Path) -> Result<(), Failure> {
    let tls = Tls::load(mode, directory, None).map_err(|error| missing_certificates(&error))?;
    transport::install(Arc::new(tls));
    Ok(())
}

fn missing_certificates(error: &CertificateError) -> Failure {
    Failure::usage(format!("the cluster uses TLS: {error}; specify the directory with --security-directory"))
}

fn is_encrypted(security: &SecurityConfig) -> bool {
    security.mode != SecurityMode::Off
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        connection: ConnectionArgs,
    }

    #[test]
    fn a_password_without_a_user_is_refused() {
        let file = PathBuf::from("password");
        let other = PathBuf::from("other");
        assert!(refuse_unused_password(None, None).is_ok());
        assert!(refuse_unused_password(Some(&file), Some(&file)).is_ok());
        for variable in [None, Some(&other)] {
            let error = refuse_unused_password(Some(&file), variable).unwrap_err();
            assert!(error.message.contains("--user NAME"), "{error}");
        }
    }

    #[test]
    fn options_replace_those_of_the_context() {
        let context = ClientSecurity {
            security_directory: Some("/ca".into()),
            user: Some("alice".into()),
            password_file: Some("/alice".into()),
        };
        let with = |args: &[&str]| {
            let arguments = Arguments::try_parse_from([&["dmq"][..], args].concat()).unwrap();
            context.clone().with_options(&arguments.connection)
        };
        assert_eq!(with(&[]), context);
        let token = with(&["--password-file", "token"]);
        assert_eq!(token, ClientSecurity { password_file: Some("token".into()), ..context.clone() });
        // The password of one user is never sent for another.
        let bob = with(&["--user", "bob"]);
        assert_eq!(bob, ClientSecurity { user: Some("bob".into()), password_file: None, ..context.clone() });
    }
}
