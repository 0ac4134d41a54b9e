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

/// The URL of a database, which can list several hosts as in libpq: `HOST:PORT,HOST:PORT`.
#[derive(Clone)]
pub(in crate::store) struct PostgresUrl(Vec<Url>);

impl PostgresUrl {
    /// Use this instead of sqlx's parser, which logs the values of unknown parameters.
    pub(in crate::store) fn parse(url: &str) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").ok_or("it has no scheme")?;
        let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
        if rest.split('?').next().is_some_and(|path| path.contains('@')) {
            return Err(ESCAPE_ADVICE.to_owned());
        }
        let parse = |host| {
            let url = Url::parse(&format!("{scheme}://{user}{host}{rest}"))
                .map_err(|error| format!("{error}; {ESCAPE_ADVICE}"))?;
            check_parameters(&url)?;
            Ok(without_unknown_parameters(&url))
        };
        let url = Self(hosts.split(',').map(parse).collect::<Result<_, String>>()?);
        url.hosts().map_err(|error| error.to_string())?;
        Ok(url)
    }

    /// Returns the options for each host. Each call reads the password file again.
    pub(in crate::store) fn hosts(&self) -> Result<Vec<PgConnectOptions>, sqlx::Error> {
        let options = |url| {
            // By default, PgBouncer refuses `extra_float_digits`.
            let options = PgConnectOptions::from_url(url)?.extra_float_digits(None);
            Ok(options.statement_cache_capacity(64).disable_statement_logging())
        };
        self.0.iter().map(options).collect()
    }
}

impl std::fmt::Debug for PostgresUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PostgresUrl").finish_non_exhaustive()
    }
}

const ESCAPE_ADVICE: &str = "in a password, escape `/` as %2F, `?` as %3F and `#` as %23";

fn check_parameters(url: &Url) -> Result<(), &'static str> {
    if has_misplaced_password(url) {
        return Err("`password=` is part of another value; put `?` before the first parameter, and `&` \
                    before the others");
    }
    url.query_pairs().try_for_each(|(name, value)| match (&*name, &*value) {
        ("target_session_attrs", "any" | "read-write" | "primary") => Ok(()),
        ("target_session_attrs", _) => Err("`target_session_attrs` must be `read-write`"),
        ("host" | "hostaddr" | "port", list) if list.contains(',') => {
            Err("list several hosts before the database, as `HOST:PORT,HOST:PORT`, not in a parameter")
        }
        _ => Ok(()),
    })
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
        } else if name != "target_session_attrs" {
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
            let error = PostgresUrl::parse(&format!("postgres://h/d{rest}")).unwrap_err();
            assert!(error.contains("part of another value") && !error.contains("secret"), "{error}");
        }
        for url in ["postgres://u:password=@h/d", "postgres://h/d?password=password="] {
            assert!(PostgresUrl::parse(url).is_ok(), "{url}");
        }
    }

    #[test]
    fn each_host_has_the_user_and_the_database() {
        let url = PostgresUrl::parse("postgres://u:a,b@one:1,two:2/d?target_session_attrs=read-write");
        let describe = |it: &PgConnectOptions| {
            format!(
                "{}@{}:{}/{}",
                it.get_username(),
                it.get_host(),
                it.get_port(),
                it.get_database().unwrap()
            )
        };
        let hosts: Vec<String> = url.unwrap().hosts().unwrap().iter().map(describe).collect();
        assert_eq!(hosts, ["u@one:1/d", "u@two:2/d"]);
    }

    #[test]
    fn an_unescaped_password_is_refused_and_not_repeated() {
        for password in ["a/secret", "12/secret", "a#secret", "a?secret"] {
            let error = PostgresUrl::parse(&format!("postgres://u:{password}@h/d")).unwrap_err();
            assert!(error.contains("%2F") && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn known_parameters_keep_their_values() {
        let url =
            "postgres:///d?host=/run/postgresql&x=y&application_name=a%26b%2B%20c&options[search_path]=s";
        let options = PostgresUrl::parse(url).unwrap().hosts().unwrap().remove(0);
        assert_eq!(options.get_socket().and_then(|path| path.to_str()), Some("/run/postgresql"));
        assert_eq!(options.get_application_name(), Some("a&b+ c"));
        assert!(options.get_options().unwrap().contains("search_path=s"));
    }
}
