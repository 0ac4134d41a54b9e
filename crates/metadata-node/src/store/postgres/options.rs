//! Parses the URL of a Postgres database without logging its secrets.

use sqlx::{ConnectOptions as _, postgres::PgConnectOptions};
use url::Url;

/// The parameters that sqlx knows, apart from `options[NAME]`.
const PARAMETERS: [&str; 18] = [
    "application_name",
    "dbname",
    "host",
    "hostaddr",
    "options",
    "password",
    "port",
    "ssl-ca",
    "ssl-cert",
    "ssl-key",
    "ssl-mode",
    "ssl-root-cert",
    "sslcert",
    "sslkey",
    "sslmode",
    "sslrootcert",
    "statement-cache-capacity",
    "user",
];

/// Parses a URL. Use this instead of `str::parse`, which logs the values of unknown parameters.
pub(in crate::store) fn parse_url(url: &str) -> Result<PgConnectOptions, sqlx::Error> {
    let url = Url::parse(url).map_err(|error| sqlx::Error::Configuration(Box::new(error)))?;
    if has_misplaced_password(&url) {
        let message = "`password=` is part of another value; put `?` before the first parameter, and `&` \
                       before the others";
        return Err(sqlx::Error::Configuration(message.into()));
    }
    PgConnectOptions::from_url(&without_unknown_parameters(&url))
}

/// Whether a wrong separator has made the password part of a value that sqlx or Postgres would
/// repeat in an error.
fn has_misplaced_password(url: &Url) -> bool {
    let values = url.query_pairs().filter(|(name, _)| !name.ends_with("password")).map(|(_, value)| value);
    let mut parts = values.chain([url.host_str().unwrap_or_default().into(), url.path().into()]);
    parts.any(|part| part.to_ascii_lowercase().contains("password="))
}

fn without_unknown_parameters(url: &Url) -> Url {
    let mut known = url.clone();
    known.set_query(None);
    for (index, (name, value)) in url.query_pairs().enumerate() {
        if PARAMETERS.contains(&&*name) || name.starts_with("options[") {
            known.query_pairs_mut().append_pair(&name, &value);
        } else {
            // The name is not logged, because it can be the rest of a password that contains `&`.
            tracing::warn!(
                event = "store_parameter_ignored",
                "parameter {} of the database URL is not supported and is ignored",
                index + 1
            );
        }
    }
    known
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_parameters_do_not_reach_sqlx() {
        let url = Url::parse("postgres://u@h/d?sslpassword=secret&sslmode=require&secret").unwrap();
        assert_eq!(without_unknown_parameters(&url).as_str(), "postgres://u@h/d?sslmode=require");
    }

    #[test]
    fn a_password_after_a_wrong_separator_is_refused_and_not_repeated() {
        for rest in ["&password=secret", "?user=u;Password=secret", "?sslmode=require?password=secret"] {
            let error = parse_url(&format!("postgres://h/d{rest}")).unwrap_err().to_string();
            assert!(error.contains("part of another value") && !error.contains("secret"), "{error}");
        }
        for url in ["postgres://u:password=@h/d", "postgres://h/d?password=password="] {
            assert!(parse_url(url).is_ok(), "{url}");
        }
    }

    #[test]
    fn known_parameters_keep_their_values() {
        let url =
            "postgres:///d?host=/run/postgresql&x=y&application_name=a%26b%2B%20c&options[search_path]=s";
        let options = parse_url(url).unwrap();
        assert_eq!(options.get_socket().and_then(|path| path.to_str()), Some("/run/postgresql"));
        assert_eq!(options.get_application_name(), Some("a&b+ c"));
        assert!(options.get_options().unwrap().contains("search_path=s"));
    }
}
