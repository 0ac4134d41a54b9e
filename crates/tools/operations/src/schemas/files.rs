//! Reads a schema from a file, together with the files that it imports.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use cli_support::exit::Failure;
use common::schemas::{REFERENCES_MAX, SCHEMA_BYTES_MAX, SchemaFormat, SchemaReference};
use itertools::Itertools as _;
use registry::{ContextName, SchemaRequest, SchemaVersion, Subject, VersionSelector};
use schema_formats::{ReferencedSchema, Schema};
use serde_json::Value;

use super::registry::{Registry, VersionArg};

/// How to read a schema file.
#[derive(Debug)]
pub struct FileOptions {
    /// `None` derives it from the name or the contents of the file.
    pub format: Option<SchemaFormat>,
    /// Further directories with imported files.
    pub include: Vec<PathBuf>,
    /// The imports that are registered versions instead of files.
    pub references: Vec<(String, VersionArg)>,
}

/// A valid schema from a file.
#[derive(Debug)]
pub struct SchemaFile {
    pub subject: Subject,
    /// The name under which other files import it. Empty for the file on the command line.
    name: String,
    text: Arc<str>,
    /// The names of its direct imports.
    imports: Vec<String>,
    pub schema: Schema,
}

/// The registered version for each name that a file imports.
#[derive(Debug, Default)]
pub struct References(BTreeMap<String, SchemaReference>);

impl References {
    /// Notes that a file is this version of its subject.
    pub fn add_file(&mut self, file: &SchemaFile, version: i32) {
        self.add(&file.name, &file.subject, version);
    }

    fn add(&mut self, name: &str, subject: &Subject, version: i32) {
        let reference = SchemaReference { name: name.to_owned(), subject: subject.to_string(), version };
        self.0.insert(name.to_owned(), reference);
    }

    /// Returns the request for a file, or `None` if one of its imports is not registered.
    pub fn request(&self, file: &SchemaFile) -> Option<SchemaRequest> {
        let references = file.imports.iter().map(|name| self.0.get(name).cloned()).collect::<Option<_>>()?;
        let schema = file.text.to_string();
        let schema_type = file.schema.format();
        Some(SchemaRequest { schema, schema_type, references, ..SchemaRequest::default() })
    }
}

/// A schema file with all files that it imports.
#[derive(Debug)]
pub struct SchemaFiles {
    /// Each file comes after those that it imports.
    pub imported: Vec<SchemaFile>,
    pub main: SchemaFile,
    /// The imports that are registered versions instead of files.
    pub references: References,
}

impl FileOptions {
    /// Reads and parses `path`, where `-` is standard input, as a version of `subject`.
    pub async fn load(
        &self,
        registry: &Registry,
        subject: &Subject,
        path: &Path,
    ) -> Result<SchemaFiles, Failure> {
        let text = read(path)?;
        let format = self.format.or_else(|| guess_format(path, &text)).ok_or_else(|| {
            let advice = "add --format avro, --format protobuf or --format json";
            Failure::usage(format!("the format of {} is unknown; {advice}", describe(path)))
        })?;
        let mut loader = Loader {
            registry,
            options: self,
            format,
            context: subject.context(),
            files: Vec::new(),
            references: References::default(),
            texts: BTreeMap::new(),
            paths: BTreeMap::new(),
        };
        let (main, _) = loader.parse(subject.clone(), "", path, text).await?;
        Ok(SchemaFiles { imported: loader.files, main, references: loader.references })
    }
}

/// Names and texts of schemas, each after those that it uses.
type Texts = Vec<(String, Arc<str>)>;

struct Loader<'a> {
    registry: &'a Registry,
    options: &'a FileOptions,
    format: SchemaFormat,
    context: &'a ContextName,
    files: Vec<SchemaFile>,
    references: References,
    /// For each finished import, all that it uses and then itself.
    texts: BTreeMap<String, Texts>,
    /// The file of each import, from the time at which it is first read.
    paths: BTreeMap<String, PathBuf>,
}

impl Loader<'_> {
    /// Loads the imports of a file and parses it. Also returns all texts that it uses.
    async fn parse(
        &mut self,
        subject: Subject,
        name: &str,
        path: &Path,
        text: String,
    ) -> Result<(SchemaFile, Texts), Failure> {
        let invalid = |error| format!("{} is not a valid schema: {error}", describe(path));
        let names =
            schema_formats::imports(self.format, &text).map_err(|error| Failure::failed(invalid(error)))?;
        let mut imports = Vec::new();
        let mut missing = Vec::new();
        for import in names {
            let is_found = Box::pin(self.import(&import, path)).await?;
            if is_found { imports.push(import) } else { missing.push(import) }
        }
        let texts = imports.iter().filter_map(|name| self.texts.get(name)).flatten();
        let texts: Texts = texts.unique_by(|(name, _)| name).cloned().collect();
        let referenced = texts.iter().map(|(name, text)| ReferencedSchema { name, text }).collect_vec();
        // A missing Avro type is not an error if another import defines it.
        let schema = Schema::parse(self.format, &text, &referenced).map_err(|error| {
            let advice = missing.first().map(|name| {
                format!(
                    "\n     no file or subject was found for `{name}`; add -I DIRECTORY, or \
                     --reference {name}=SUBJECT"
                )
            });
            Failure::failed(invalid(error) + &advice.unwrap_or_default())
        })?;
        Ok((SchemaFile { subject, name: name.to_owned(), text: text.into(), imports, schema }, texts))
    }

    /// Loads an import from `--reference`, a file, or the subject with its name, in this order.
    /// Returns whether it was found.
    async fn import(&mut self, name: &str, importer: &Path) -> Result<bool, Failure> {
        if let Some((_, named)) = self.options.references.iter().find(|(it, _)| it == name) {
            // As in the registry, a reference without a context is in that of its schema.
            let context = Some(named.subject.context()).filter(|it| !it.is_default()).unwrap_or(self.context);
            let subject = named.subject.in_context(context.clone());
            let version = self.registry.version(&subject, named.selector()).await?;
            return self.import_version(name, &version).await.map(|()| true);
        }
        let path = self.find_file(name, importer);
        let subject = Subject::new(self.context.clone(), name).map_err(Failure::failed)?;
        match path {
            Some(path) => self.import_file(subject, name, &path).await?,
            None if self.texts.contains_key(name) => {}
            None if self.registry.numbers(&subject, false).await.unwrap_or_default().is_empty() => {
                return Ok(false);
            }
            None => {
                let latest = self.registry.version(&subject, VersionSelector::Latest).await?;
                self.import_version(name, &latest).await?;
            }
        }
        Ok(true)
    }

    async fn import_version(&mut self, name: &str, version: &SchemaVersion) -> Result<(), Failure> {
        let details = self.registry.details_of(version).await?;
        let texts = details.referenced.into_iter().map(|it| (it.name, it.schema.into()));
        self.texts.insert(
            name.to_owned(),
            texts.chain([(name.to_owned(), details.schema.schema.into())]).collect(),
        );
        self.references.add(name, &version.subject, version.version);
        Ok(())
    }

    async fn import_file(&mut self, subject: Subject, name: &str, path: &Path) -> Result<(), Failure> {
        let canonical = fs::canonicalize(path)?;
        let problem = match self.paths.insert(name.to_owned(), canonical.clone()) {
            Some(other) if other != canonical => {
                format!("`{name}` refers to both {} and {}", other.display(), canonical.display())
            }
            _ if self.texts.contains_key(name) => return Ok(()),
            Some(_) => format!("`{name}` imports itself through other files; define their types in one file"),
            None if self.paths.len() > REFERENCES_MAX => {
                format!("the schema imports more than the maximum of {REFERENCES_MAX} files")
            }
            None => {
                let (file, mut texts) = self.parse(subject, name, path, read(path)?).await?;
                texts.push((name.to_owned(), Arc::clone(&file.text)));
                self.texts.insert(name.to_owned(), texts);
                self.files.push(file);
                return Ok(());
            }
        };
        Err(Failure::failed(problem))
    }

    fn find_file(&self, name: &str, importer: &Path) -> Option<PathBuf> {
        // `shop/order.proto` imports its neighbor as `shop/money.proto`, so the parents count, too.
        let parents = importer.ancestors().skip(1).map(|it| Path::new(".").join(it));
        let parents = parents.take(if self.format == SchemaFormat::Protobuf { usize::MAX } else { 1 });
        let mut directories = self.options.include.iter().cloned().chain(parents);
        directories.find_map(|directory| {
            let found = match self.format {
                SchemaFormat::Avro => find_avro_type(&directory, name),
                SchemaFormat::Json if name.contains("://") => {
                    name.rsplit('/').next().map(|it| directory.join(it))
                }
                SchemaFormat::Json | SchemaFormat::Protobuf => Some(directory.join(name)),
            };
            found.filter(|path| path.is_file())
        })
    }
}

/// Finds the file whose outermost type has this full name. It can be in the directory of its
/// namespace.
fn find_avro_type(directory: &Path, name: &str) -> Option<PathBuf> {
    let namespace = name.rsplit_once('.').map(|(namespace, _)| directory.join(namespace.replace('.', "/")));
    let directories = [directory.to_owned()].into_iter().chain(namespace);
    let paths =
        directories.filter_map(|it| fs::read_dir(it).ok()).flatten().flatten().map(|entry| entry.path());
    let paths = paths.filter(|path| path.extension().is_some_and(|it| it == "avsc") && path.is_file());
    paths.sorted().find(|path| read(path).ok().and_then(|text| avro_name(&text)).as_deref() == Some(name))
}

fn avro_name(text: &str) -> Option<String> {
    let schema: Value = serde_json::from_str(text).ok()?;
    let name = schema.get("name")?.as_str()?;
    let namespace =
        schema.get("namespace").and_then(Value::as_str).filter(|it| !it.is_empty() && !name.contains('.'));
    Some(namespace.map_or_else(|| name.to_owned(), |namespace| format!("{namespace}.{name}")))
}

/// Chooses the format by the file name. The contents decide if they can have only one format,
/// because Avro schemas are often in `.json` files.
fn guess_format(path: &Path, text: &str) -> Option<SchemaFormat> {
    let json = || serde_json::from_str::<Value>(text).ok();
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("avsc" | "avro") => Some(SchemaFormat::Avro),
        Some("proto") => Some(SchemaFormat::Protobuf),
        _ if json().is_some_and(|it| it.get("type").is_some_and(|it| it == "record")) => {
            Some(SchemaFormat::Avro)
        }
        Some("json") => Some(SchemaFormat::Json),
        _ if json().is_some_and(|it| it.get("$schema").or_else(|| it.get("properties")).is_some()) => {
            Some(SchemaFormat::Json)
        }
        _ => text.lines().any(|line| line.starts_with("syntax")).then_some(SchemaFormat::Protobuf),
    }
}

fn describe(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

fn read(path: &Path) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let limit = SCHEMA_BYTES_MAX as u64 + 1;
    let read = if path == Path::new("-") {
        io::stdin().take(limit).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes))
    };
    let text = match read {
        Err(error) => Err(error.to_string()),
        Ok(length) if length > SCHEMA_BYTES_MAX => {
            Err(format!("a schema has at most {SCHEMA_BYTES_MAX} bytes"))
        }
        Ok(_) => String::from_utf8(bytes).map_err(|_| "it is not UTF-8 text".to_owned()),
    };
    text.map_err(|reason| Failure::usage(format!("cannot read {}: {reason}", describe(path))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_comes_from_the_name_or_from_unambiguous_contents() {
        let record = r#"{"type": "record", "name": "A", "fields": []}"#;
        for (path, text, format) in [
            ("a.avsc", r#""string""#, Some(SchemaFormat::Avro)),
            ("a.proto", "", Some(SchemaFormat::Protobuf)),
            ("a.json", r#"{"type": "string"}"#, Some(SchemaFormat::Json)),
            ("a.json", record, Some(SchemaFormat::Avro)),
            ("-", record, Some(SchemaFormat::Avro)),
            ("-", r#"{"properties": {}}"#, Some(SchemaFormat::Json)),
            ("-", "// A.\nsyntax = \"proto3\";", Some(SchemaFormat::Protobuf)),
            ("-", r#"{"type": "string"}"#, None),
        ] {
            assert_eq!(guess_format(Path::new(path), text), format, "{path}: {text}");
        }
    }

    #[test]
    fn an_avro_type_is_found_by_its_full_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir_all(path("shop/pay")).unwrap();
        fs::write(path("a.avsc"), r#"{"name": "Money", "namespace": "bank"}"#).unwrap();
        fs::write(path("b.avsc"), r#"{"name": "shop.Money", "namespace": "bank"}"#).unwrap();
        fs::write(path("shop/pay/c.avsc"), r#"{"name": "Card", "namespace": "shop.pay"}"#).unwrap();
        let find = |name| find_avro_type(directory.path(), name);
        assert_eq!((find("bank.Money"), find("shop.Money")), (Some(path("a.avsc")), Some(path("b.avsc"))));
        assert_eq!((find("shop.pay.Card"), find("Money")), (Some(path("shop/pay/c.avsc")), None));
    }
}
