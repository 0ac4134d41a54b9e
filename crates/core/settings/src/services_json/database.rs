//! Database URLs. They are validated, and never printed with their secrets.

use std::fmt;

use thiserror::Error;

/// The URL of a metadata node's database: `sqlite:<path>` or `postgres://...`.
///
/// It can contain a password, either literally or through a variable such as `${VAR}`. `Debug` and
/// `Display` omit the password and the parameters.
#[derive(Clone, PartialEq, Eq)]
pub struct DatabaseUrl(String);

/// The type of a database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseKind {
    /// A local file.
    Sqlite,
    /// A PostgreSQL server.
    Postgres,
}

/// The reason why a string is not a valid database URL. The message does not include the string,
/// which could contain a secret.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidDatabaseUrl {
    /// The scheme is unknown.
    #[error("the database URL must be `sqlite:<path>` or `postgres://<user>@<host>/<database>`")]
    Scheme,
    /// The path is missing.
    #[error("`sqlite:` must be followed by the path of a file")]
    SqlitePath,
    /// The database would be lost when the process ends.
    #[error("an in-memory SQLite database loses its Raft votes when the process ends; use a file")]
    InMemory,
    /// `${` is not followed by a name and `}`.
    #[error("`${{` must be followed by the name of an environment variable (A-Z a-z 0-9 _) and `}}`")]
    Variable,
}

/// A database URL references an environment variable that is not set.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("the database URL references the environment variable {name}, which is not set")]
pub struct MissingVariable {
    pub name: String,
}

/// A segment of a URL: either literal text or a variable.
enum Part<'a> {
    Text(&'a str),
    Variable(&'a str),
}

impl DatabaseUrl {
    /// Checks the form of the URL.
    pub fn parse(url: &str) -> Result<Self, InvalidDatabaseUrl> {
        split_variables(url)?;
        // `postgres:///db?host=/run/postgresql` (a socket) has no host between the slashes.
        let is_variable = url.starts_with("${");
        let postgres = url.starts_with("postgres://") || url.starts_with("postgresql://");
        match url.strip_prefix("sqlite:") {
            Some(path) if path.contains(":memory:") || path.contains("mode=memory") => {
                Err(InvalidDatabaseUrl::InMemory)
            }
            Some(path) if path.trim_start_matches('/').is_empty() => Err(InvalidDatabaseUrl::SqlitePath),
            Some(_) => Ok(Self(url.to_owned())),
            None if postgres || is_variable => Ok(Self(url.to_owned())),
            None => Err(InvalidDatabaseUrl::Scheme),
        }
    }

    /// Returns the URL of a SQLite file.
    pub fn sqlite(path: &str) -> Self {
        Self(format!("sqlite:{path}"))
    }

    /// Returns the type of the database, or `None` if the URL starts with a variable.
    pub fn kind(&self) -> Option<DatabaseKind> {
        if self.0.starts_with("sqlite:") {
            Some(DatabaseKind::Sqlite)
        } else if self.0.starts_with("postgres") {
            Some(DatabaseKind::Postgres)
        } else {
            None
        }
    }

    /// Replaces variables with their values. `lookup` returns the value of an environment variable.
    /// Variables inside a value are not expanded.
    ///
    /// # Errors
    /// Returns [`MissingVariable`] for the first variable that is not set.
    pub fn expand(&self, lookup: impl Fn(&str) -> Option<String>) -> Result<Self, MissingVariable> {
        let mut expanded = String::with_capacity(self.0.len());
        for part in split_variables(&self.0).unwrap_or_default() {
            match part {
                Part::Text(text) => expanded.push_str(text),
                Part::Variable(name) => {
                    let value = lookup(name).ok_or_else(|| MissingVariable { name: name.to_owned() })?;
                    expanded.push_str(&value);
                }
            }
        }
        Ok(Self(expanded))
    }

    /// Returns the path of a SQLite database, without parameters.
    pub fn sqlite_path(&self) -> Option<&str> {
        let path = self.0.strip_prefix("sqlite:")?;
        let path = path.strip_prefix("//").unwrap_or(path);
        path.split('?').next()
    }

    /// Resolves a relative SQLite path against `base`. Other URLs stay unchanged.
    #[must_use]
    pub fn with_sqlite_base(&self, base: &str) -> Self {
        let relative = self.0.strip_prefix("sqlite:").map(|path| path.strip_prefix("//").unwrap_or(path));
        match relative.filter(|path| !path.starts_with('/')) {
            Some(path) => Self(format!("sqlite:{}/{path}", base.trim_end_matches('/'))),
            None => self.clone(),
        }
    }

    /// Returns the whole URL, including secrets. Use it only to open the database.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&redact_url(&self.0))
    }
}

impl fmt::Debug for DatabaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DatabaseUrl({self})")
    }
}

/// Removes everything that could be a secret from `url`: the password and the parameters.
///
/// `postgres://dmq:secret@db/raft?password=x` becomes `postgres://dmq:***@db/raft`. If the
/// password has no clear bounds, as in `host=db password=x`, at most the scheme remains.
pub fn redact_url(url: &str) -> String {
    if url.starts_with("sqlite:") {
        return url.split('?').next().unwrap_or_default().to_owned();
    }
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| !scheme.contains(' ')) else {
        return if url.contains(['=', '@']) { "***" } else { url }.to_owned();
    };
    // The value of a parameter can also contain `@`.
    let parameter = rest.to_ascii_lowercase().find("password=");
    if parameter.is_some_and(|at| rest.find('?').is_none_or(|query| at < query)) {
        return format!("{scheme}://***");
    }
    let rest = parameter.and_then(|at| rest.get(..at)).unwrap_or(rest);
    // The last `@` ends the user part, because an unescaped password can contain `@`, `/` and `?`.
    let (user, host) = rest.rsplit_once('@').map_or((None, rest), |(user, host)| (Some(user), host));
    let host = host.split(['?', '#']).next().unwrap_or_default();
    match user.map(|user| user.split_once(':').map_or((user, false), |(name, _)| (name, true))) {
        Some((name, true)) => format!("{scheme}://{name}:***@{host}"),
        Some((name, false)) => format!("{scheme}://{name}@{host}"),
        None => format!("{scheme}://{host}"),
    }
}

fn split_variables(url: &str) -> Result<Vec<Part<'_>>, InvalidDatabaseUrl> {
    let mut parts = Vec::new();
    let mut rest = url;
    while let Some((text, after)) = rest.split_once("${") {
        let (name, after) = after.split_once('}').ok_or(InvalidDatabaseUrl::Variable)?;
        let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if name.is_empty() || !is_name {
            return Err(InvalidDatabaseUrl::Variable);
        }
        parts.extend([Part::Text(text), Part::Variable(name)]);
        rest = after;
    }
    parts.push(Part::Text(rest));
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sqlite_files_and_postgres_are_accepted() {
        for url in
            ["sqlite:data/raft.db", "sqlite:///var/raft.db", "postgres://a:b@h/d", "postgresql:///d", "${DB}"]
        {
            assert!(DatabaseUrl::parse(url).is_ok(), "{url}");
        }
        let invalid = [
            ("", InvalidDatabaseUrl::Scheme),
            ("mysql://x", InvalidDatabaseUrl::Scheme),
            ("sqlite:", InvalidDatabaseUrl::SqlitePath),
            ("sqlite://", InvalidDatabaseUrl::SqlitePath),
            ("sqlite::memory:", InvalidDatabaseUrl::InMemory),
            ("sqlite:x?mode=memory", InvalidDatabaseUrl::InMemory),
            ("postgres://a:${}@h/d", InvalidDatabaseUrl::Variable),
            ("postgres://a:${PASS WORD}@h/d", InvalidDatabaseUrl::Variable),
            ("postgres://a:${PASSWORD@h/d", InvalidDatabaseUrl::Variable),
        ];
        for (url, expected) in invalid {
            assert_eq!(DatabaseUrl::parse(url), Err(expected), "{url}");
        }
    }

    #[test]
    fn variables_are_expanded_and_a_missing_one_is_reported() {
        let url = DatabaseUrl::parse("postgres://dmq:${PW}@${HOST}/raft").unwrap();
        let lookup = |name: &str| match name {
            "PW" => Some("a${HOST}".to_owned()),
            "HOST" => Some("db".to_owned()),
            _ => None,
        };
        assert_eq!(url.expand(lookup).unwrap().expose(), "postgres://dmq:a${HOST}@db/raft");
        let missing = url.expand(|name| (name == "PW").then(String::new)).unwrap_err();
        assert_eq!(
            missing.to_string(),
            "the database URL references the environment variable HOST, which is not set"
        );
    }

    #[test]
    fn relative_paths_are_resolved_and_keep_their_parameters() {
        let resolved = |url: &str| DatabaseUrl::parse(url).unwrap().with_sqlite_base("/var/dmq/");
        assert_eq!(resolved("sqlite:data/raft.db?x=1").expose(), "sqlite:/var/dmq/data/raft.db?x=1");
        assert_eq!(resolved("sqlite://data/raft.db").sqlite_path(), Some("/var/dmq/data/raft.db"));
        assert_eq!(resolved("sqlite:///srv/raft.db").expose(), "sqlite:///srv/raft.db");
        assert_eq!(resolved("postgres://db/raft").expose(), "postgres://db/raft");
    }

    #[test]
    fn malformed_urls_do_not_reveal_their_passwords() {
        for (url, expected) in [
            ("postgres://db/raft&password=a@b", "postgres://***"),
            ("postgres://db/raft;Password=x?sslmode=require", "postgres://***"),
            ("host=db password = x", "***"),
            ("host=db password=a://b", "***"),
            ("postgres:/dmq:secret@db/raft", "***"),
            ("db:5432", "db:5432"),
            ("${DATABASE}", "${DATABASE}"),
        ] {
            assert_eq!(redact_url(url), expected);
        }
    }

    #[test]
    fn secrets_are_never_printed() {
        let cases = [
            ("postgres://dmq:secret@db:5432/raft?password=x", "postgres://dmq:***@db:5432/raft"),
            ("postgres://dmq:a@b/c@db/raft", "postgres://dmq:***@db/raft"),
            ("postgres://dmq:a?b@db/raft", "postgres://dmq:***@db/raft"),
            ("postgres://dmq@db/raft?sslpassword=a@b&password=c@d", "postgres://dmq@db/raft"),
            ("postgres://dmq@db/raft", "postgres://dmq@db/raft"),
            ("postgres:///raft?host=/run&password=x", "postgres:///raft"),
            ("sqlite:data/raft.db?key=x", "sqlite:data/raft.db"),
        ];
        for (url, expected) in cases {
            let url = DatabaseUrl::parse(url).unwrap();
            assert_eq!(url.to_string(), expected);
            assert_eq!(format!("{url:?}"), format!("DatabaseUrl({expected})"));
        }
    }
}
