//! TLS and logins for another schema registry, with the settings of Confluent's clients.

use std::path::{Path, PathBuf};

use common::CollectTree;
use runtime::blocking;
use transport::{PasswordLogin, WebConnector};

use super::{
    UserCredentials,
    properties::{self, Properties, read_file},
    settings::read_tls,
};

/// The prefix of the settings for a registry. It is optional for the login.
const PREFIX: &str = "schema.registry.";

/// How to connect to a registry and log in. It has no `Debug`, because it contains secrets.
#[derive(Default)]
pub struct RegistrySettings {
    pub login: Option<UserCredentials>,
    /// `None` if the file has no TLS settings for the registry.
    pub tls: Option<WebConnector>,
}

impl RegistrySettings {
    /// Reads a file with client properties. If it has settings for a registry, it must list each of
    /// the comma-separated `urls` in `schema.registry.url`, so that its secrets cannot be directed
    /// to other hosts.
    ///
    /// # Errors
    /// Returns the file and its problem. It quotes no value.
    pub async fn read(file: PathBuf, urls: String) -> Result<Self, String> {
        blocking::run(move || {
            let content = read_file(&file)?;
            Self::parse(&String::from_utf8_lossy(&content), &urls, file.parent().unwrap_or(&file))
                .map_err(|problem| format!("{}: {problem}", file.display()))
        })
        .await
    }

    fn parse(text: &str, urls: &str, directory: &Path) -> Result<Self, String> {
        let is_login = |name: &str| name.starts_with("basic.auth.") || name.starts_with("bearer.auth.");
        let all = properties::parse(text)?.into_iter();
        let selected = all.filter_map(|(name, value)| match name.strip_prefix(PREFIX) {
            Some(rest) => Some((rest.to_owned(), value)),
            None => is_login(&name).then_some((name, value)),
        });
        let mut settings: Properties = selected.collect_tree();
        let listed = settings.remove("url").unwrap_or_default();
        if !settings.is_empty() && !split(urls).all(|url| split(&listed).any(|it| it == url)) {
            return Err(format!(
                "`{PREFIX}url` does not list this registry; add it if this file belongs to it"
            ));
        }
        let basic = settings.get("basic.auth.user.info").map(|login| login.split_once(':'));
        let login = match (basic, settings.get("bearer.auth.token")) {
            (Some(Some((user, password))), None) => Some(UserCredentials::Password(PasswordLogin {
                user: user.to_owned(),
                password: password.to_owned(),
            })),
            (None, Some(token)) => Some(UserCredentials::Bearer(token.clone())),
            _ if !settings.keys().any(|name| is_login(name)) => None,
            _ => {
                return Err(
                    "set either `basic.auth.user.info=USER:PASSWORD` or `bearer.auth.token`".to_owned()
                );
            }
        };
        let tls = settings.keys().any(|name| name.starts_with("ssl.")).then(|| read_tls(settings, directory));
        Ok(Self { login, tls: tls.transpose().map_err(|problem| format!("in `{PREFIX}ssl.*`: {problem}"))? })
    }
}

fn split(urls: &str) -> impl Iterator<Item = &str> {
    urls.split(',').map(|url| url.trim().trim_end_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(text: &str) -> Result<String, String> {
        Ok(match RegistrySettings::parse(text, "https://r:8081", Path::new("."))?.login {
            Some(UserCredentials::Password(login)) => format!("{} {}", login.user, login.password),
            Some(UserCredentials::Bearer(token)) => token,
            None => String::new(),
        })
    }

    #[test]
    fn a_login_goes_only_to_a_listed_registry() {
        let listed = "schema.registry.url=https://other, https://r:8081/\n";
        assert_eq!(login(&format!("{listed}basic.auth.user.info=a:b:c")).unwrap(), "a b:c");
        assert_eq!(login(&format!("{listed}schema.registry.basic.auth.user.info=a:b")).unwrap(), "a b");
        assert_eq!(login(&format!("{listed}bearer.auth.token=t")).unwrap(), "t");
        assert_eq!(login("sasl.password=secret\nssl.ca.location=kafka.crt").unwrap(), "");
        for text in [
            "basic.auth.user.info=a:secret".to_owned(),
            "schema.registry.url=http://r:8081\nbearer.auth.token=secret".to_owned(),
            "schema.registry.ssl.key.password=secret".to_owned(),
            format!("{listed}basic.auth.user.info=secret"),
            format!("{listed}bearer.auth.client.secret=secret"),
        ] {
            assert!(!login(&text).unwrap_err().contains("secret"), "{text}");
        }
    }
}
