//! The crates of the workspace as `cargo metadata` describes them, and their source files.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;

/// Crates and files of the workspace.
pub struct Workspace {
    /// The directory with the workspace's `Cargo.toml`.
    pub root: PathBuf,
    /// The crates, by name.
    pub crates: BTreeMap<String, CrateInfo>,
}

/// A crate of the workspace.
pub struct CrateInfo {
    pub dir: PathBuf,
    /// Names of all direct and indirect dependencies, except development dependencies.
    pub all_dependencies: BTreeSet<String>,
    /// Direct dependencies in this workspace, except development dependencies.
    pub workspace_dependencies: BTreeSet<String>,
    pub files: Vec<SourceFile>,
}

/// A Rust file.
pub struct SourceFile {
    /// Relative to the workspace's root.
    pub path: PathBuf,
    pub text: String,
}

impl SourceFile {
    /// Parses the file. This takes much longer than reading it, so a rule first checks whether the
    /// text might violate the rule.
    pub fn syntax(&self) -> Result<syn::File, String> {
        syn::parse_file(&self.text).map_err(|error| format!("cannot be parsed: {error}"))
    }

    /// Whether the file only contains tests, benchmarks or examples.
    pub fn is_test_only(&self) -> bool {
        let in_test_tree =
            self.path.iter().any(|part| part == "tests" || part == "benches" || part == "examples");
        let name = self.path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        in_test_tree || name == "tests.rs" || name.ends_with("_test.rs") || name.ends_with("_tests.rs")
    }
}

/// `cargo metadata` lists these optional dependencies although no feature enables them: it treats
/// `ring?/alloc` like `ring/alloc` (rust-lang/cargo#15784).
const UNUSED_DEPENDENCIES: &[(&str, &str)] =
    &[("croner", "chrono"), ("reqwest", "quinn"), ("rustls-webpki", "ring")];

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_members: BTreeSet<String>,
    workspace_root: PathBuf,
    resolve: Resolve,
}

#[derive(Deserialize)]
struct Package {
    id: String,
    name: String,
    manifest_path: PathBuf,
}

#[derive(Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    deps: Vec<NodeDependency>,
}

#[derive(Deserialize)]
struct NodeDependency {
    pkg: String,
    dep_kinds: Vec<DependencyKind>,
}

#[derive(Deserialize)]
struct DependencyKind {
    kind: Option<String>,
}

impl Workspace {
    /// Runs `cargo metadata` and reads all Rust files.
    pub fn load() -> Result<Self, String> {
        let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
            .args(["metadata", "--format-version", "1", "--locked", "--filter-platform", "host-tuple"])
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .output()
            .map_err(|error| format!("cannot start `cargo metadata`: {error}"))?;
        if !output.status.success() {
            return Err(format!("`cargo metadata` failed: {}", String::from_utf8_lossy(&output.stderr)));
        }
        let metadata: Metadata = serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())?;
        Self::from_metadata(&metadata)
    }

    fn from_metadata(metadata: &Metadata) -> Result<Self, String> {
        let names: BTreeMap<&str, &str> =
            metadata.packages.iter().map(|package| (package.id.as_str(), package.name.as_str())).collect();
        let name_of = |id: &str| names.get(id).copied().unwrap_or_default().to_owned();
        let is_used = |from: &str, to: &str| {
            let from = name_of(from);
            let to = name_of(to);
            !UNUSED_DEPENDENCIES.contains(&(from.as_str(), to.as_str()))
        };
        let edges: BTreeMap<&str, Vec<&str>> = metadata
            .resolve
            .nodes
            .iter()
            .map(|node| {
                let shipped = node.deps.iter().filter(|dep| dep.is_shipped()).map(|dep| dep.pkg.as_str());
                (node.id.as_str(), shipped.filter(|dep| is_used(&node.id, dep)).collect())
            })
            .collect();
        let mut crates = BTreeMap::new();
        for package in
            metadata.packages.iter().filter(|package| metadata.workspace_members.contains(&package.id))
        {
            let dir = package.manifest_path.parent().unwrap_or_else(|| Path::new("")).to_owned();
            let direct = edges.get(package.id.as_str()).cloned().unwrap_or_default();
            let info = CrateInfo {
                all_dependencies: reachable(&edges, &package.id).into_iter().map(name_of).collect(),
                workspace_dependencies: direct
                    .into_iter()
                    .filter(|id| metadata.workspace_members.contains(*id))
                    .map(name_of)
                    .collect(),
                files: read_files(&metadata.workspace_root, &dir)?,
                dir: dir.strip_prefix(&metadata.workspace_root).unwrap_or(&dir).to_owned(),
            };
            crates.insert(package.name.clone(), info);
        }
        Ok(Self { root: metadata.workspace_root.clone(), crates })
    }

    /// All Rust files with the names of their crates.
    pub fn files(&self) -> impl Iterator<Item = (&str, &SourceFile)> {
        self.crates.iter().flat_map(|(name, info)| info.files.iter().map(move |file| (name.as_str(), file)))
    }
}

impl NodeDependency {
    /// Whether this is a normal or build dependency, rather than only a development dependency.
    fn is_shipped(&self) -> bool {
        self.dep_kinds.iter().any(|kind| kind.kind.as_deref() != Some("dev"))
    }
}

fn reachable<'a>(edges: &BTreeMap<&'a str, Vec<&'a str>>, from: &str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut remaining: Vec<&str> = edges.get(from).cloned().unwrap_or_default();
    while let Some(id) = remaining.pop() {
        if let Some((&known, next)) = edges.get_key_value(id)
            && found.insert(known)
        {
            remaining.extend(next);
        }
    }
    found
}

fn read_files(root: &Path, dir: &Path) -> Result<Vec<SourceFile>, String> {
    let mut files = Vec::new();
    let mut remaining = vec![dir.to_owned()];
    while let Some(dir) = remaining.pop() {
        let entries =
            std::fs::read_dir(&dir).map_err(|error| format!("cannot read {}: {error}", dir.display()))?;
        for entry in entries.flatten() {
            let path = entry.path();
            if path.is_dir() {
                remaining.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = std::fs::read_to_string(&path)
                    .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
                let relative = path.strip_prefix(root).unwrap_or(&path).to_owned();
                files.push(SourceFile { path: relative, text });
            }
        }
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(files)
}
