//! Named clusters in `$XDG_CONFIG_HOME/dmq/contexts.json`. One of them can be the current one.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{exit::Failure, security::ClientSecurity};

/// The addresses of a cluster, and how commands log in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context {
    /// Base URLs of the metadata nodes.
    pub metadata: Vec<String>,
    /// Kafka addresses of some brokers: `host:port,host:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<String>,
    /// Certificates and login.
    #[serde(flatten)]
    pub security: ClientSecurity,
}

/// All named clusters of a user.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contexts {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// The contexts by name.
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

impl Contexts {
    /// Reads the contexts. Returns an empty set if the file does not exist.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or is invalid.
    pub fn load() -> Result<Self, Failure> {
        file().map_or_else(|| Ok(Self::default()), |path| Self::read(&path))
    }

    fn read(path: &Path) -> Result<Self, Failure> {
        let text = match fs::read_to_string(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            text => {
                text.map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?
            }
        };
        serde_json::from_str(&text)
            .map_err(|error| Failure::usage(format!("invalid contexts file {}: {error}", path.display())))
    }

    /// Saves the contexts, replacing the file.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn save(&self) -> Result<(), Failure> {
        let path = file().ok_or_else(|| {
            Failure::usage("cannot find the configuration directory; set HOME or XDG_CONFIG_HOME")
        })?;
        self.write(&path)
            .map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))
    }

    /// Writes a temporary file and renames it, so that other commands never see a partially written
    /// file.
    fn write(&self, path: &Path) -> io::Result<()> {
        let directory = path.parent().unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        serde_json::to_writer_pretty(&mut file, self)?;
        writeln!(file)?;
        file.persist(path)?;
        Ok(())
    }

    /// Finds a context by its name.
    ///
    /// # Errors
    /// Returns an error if there is none with this name.
    pub fn find(&self, name: &str) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            let names: Vec<&str> = self.contexts.keys().map(String::as_str).collect();
            let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            let advice = format!("add it with `dmq context add {name} --metadata URL`");
            Failure::usage(format!("unknown context `{name}`; known: {known}\n     {advice}"))
        })
    }

    /// The current context, if one is selected.
    ///
    /// # Errors
    /// Returns an error if it no longer exists.
    pub fn current(&self) -> Result<Option<&Context>, Failure> {
        self.current.as_deref().map(|name| self.find(name)).transpose()
    }
}

/// The path of the file, according to the XDG Base Directory Specification. Relative paths in
/// `XDG_CONFIG_HOME` are invalid.
fn file() -> Option<PathBuf> {
    let absolute = |name| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let directory = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")))?;
    Some(directory.join("dmq/contexts.json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contexts_are_stored_and_found_by_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dmq/contexts.json");
        assert_eq!(Contexts::read(&path).unwrap(), Contexts::default());
        let security = ClientSecurity { user: Some("alice".into()), ..ClientSecurity::default() };
        let context =
            Context { metadata: vec!["http://a:9091".into()], bootstrap: Some("a:9092".into()), security };
        let mut contexts = Contexts::default();
        contexts.contexts.insert("prod".into(), context.clone());
        contexts.write(&path).unwrap();
        assert_eq!(Contexts::read(&path).unwrap(), contexts);
        assert_eq!(contexts.current().unwrap(), None);
        contexts.current = Some("prod".into());
        assert_eq!(contexts.current().unwrap(), Some(&context));
        contexts.current = Some("test".into());
        let message = contexts.current().unwrap_err().message;
        assert!(message.starts_with("unknown context `test`; known: prod\n"), "{message}");
        fs::write(&path, "{").unwrap();
        assert!(Contexts::read(&path).unwrap_err().message.contains("invalid contexts"));
    }
}
