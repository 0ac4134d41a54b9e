//! The settings of a container, from its `server.properties` and its environment variables.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use settings::Configs;

/// The end of all errors about security.
pub(super) const NO_SECURITY: &str =
    "the standalone broker has no TLS, logins or ACLs; use `dmq up --secure` for tests that need them";

/// The files that the image `apache/kafka` reads. The first one that exists is used.
const FILES: [&str; 2] = ["/mnt/shared/config/server.properties", "/etc/kafka/docker/server.properties"];

/// The settings that are not translated yet, by their names in Kafka.
#[derive(Default)]
pub(super) struct Properties {
    pub(super) values: Configs,
    /// The variable or the line from which each setting comes, for messages.
    origins: BTreeMap<String, String>,
    /// The variables that are not settings.
    variables: BTreeMap<String, String>,
}

impl Properties {
    /// Reads the file and the variables of this process.
    pub(super) fn of_process() -> Result<Self, String> {
        // A file in a directory that cannot be searched must cause an error.
        let path = FILES.into_iter().map(Path::new).find(|path| path.try_exists().unwrap_or(true));
        let file =
            path.map(|path| kafka_client::read_properties(path).map(|values| (path.to_owned(), values)));
        let variables = std::env::vars_os()
            .map(|(name, value)| (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned()));
        Ok(Self::new(file.transpose()?, variables))
    }

    /// Variables take precedence over the file.
    pub(super) fn new(
        file: Option<(PathBuf, Configs)>,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Self {
        let mut properties = Self::default();
        let variables: BTreeMap<_, _> = variables.into_iter().collect();
        if let Some((path, mut values)) = file {
            // Kafka's image derives a variable for the listeners from that for the advertised ones.
            if variables.get("KAFKA_ADVERTISED_LISTENERS").is_some_and(|value| !value.is_empty()) {
                values.remove("listeners");
            }
            for (name, value) in values {
                properties.set(format!("{name} in {}", path.display()), name, &value);
            }
        }
        for (variable, value) in variables {
            // The first prefix is that of Bitnami's image.
            match variable.strip_prefix("KAFKA_CFG_").or_else(|| variable.strip_prefix("KAFKA_")) {
                Some(rest) => {
                    let name = rest.to_lowercase().replace("___", "-").replace('_', ".").replace("..", "_");
                    properties.set(variable, name, &value);
                }
                None => drop(properties.variables.insert(variable, value)),
            }
        }
        properties
    }

    fn set(&mut self, origin: String, name: String, value: &str) {
        self.values.insert(name.clone(), value.trim().to_owned());
        self.origins.insert(name, origin);
    }

    /// Returns the place where a setting is set, or else the variable for it.
    pub(super) fn origin(&self, name: &str) -> String {
        let variable = || format!("KAFKA_{}", name.to_ascii_uppercase().replace('.', "_"));
        self.origins.get(name).cloned().unwrap_or_else(variable)
    }

    /// Returns a variable that is not a setting, unless it is empty.
    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Takes a setting. An empty one counts as unset.
    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.values.remove(name).filter(|value| !value.is_empty())
    }

    /// Takes a list that is separated by commas.
    pub(super) fn take_list(&mut self, name: &str) -> Vec<String> {
        let text = self.take(name).unwrap_or_default();
        text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }
}
