//! Adds the tests and their programs to the release build, which they share with `cargo install`.

use std::{fs, path::PathBuf, process::Command};

use serde::Deserialize;

use super::process;
use crate::workspace::Workspace;

/// The options of each cargo command that uses the build. Without `cli`, cargo would enable fewer
/// features for a part of the workspace, and compile most libraries again.
pub(super) const OPTIONS: &str = "--locked --release --package cli";

/// The settings of cargo for [`Scope::incremental`], relative to the root of the workspace.
const INCREMENTAL_CONFIG: &str = "target/incremental.toml";

/// The tests to compile, and how. The default is all of them, with the program that users run.
#[derive(Debug, Default, clap::Args)]
pub(super) struct Scope {
    /// Compile and run only the tests of this crate
    #[arg(short, long, value_name = "CRATE")]
    pub(super) package: Option<String>,
    /// Compile our crates incrementally and without optimization, to try small changes quickly
    #[arg(short, long)]
    pub(super) incremental: bool,
}

/// A finished build.
pub(super) struct Build {
    /// The output of `cargo metadata`.
    pub(super) metadata: Vec<u8>,
    /// The directory with the programs.
    pub(super) directory: PathBuf,
    /// The arguments of cargo that select the compiled targets.
    pub(super) targets: String,
}

#[derive(Deserialize)]
struct Metadata {
    target_directory: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    /// `None` for the crates of the workspace.
    source: Option<String>,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
    test: bool,
}

impl Metadata {
    /// Selects the tests of one crate by their names, because `--tests` would add those of `cli`.
    fn tests_of(&self, name: &str) -> Result<String, String> {
        let package = self.packages.iter().find(|package| package.name == name && package.source.is_none());
        let package = package.ok_or_else(|| format!("the workspace has no crate `{name}`"))?;
        let mut words = format!("--package {name}");
        for target in package.targets.iter().filter(|target| target.test) {
            match target.kind.concat().as_str() {
                "lib" => words += " --lib",
                kind => words += &format!(" --{kind} {}", target.name),
            }
        }
        Ok(words)
    }

    /// Cargo includes these settings in its hashes, so the optimized crates stay next to the
    /// incremental ones, and both use the same libraries.
    fn incremental_config(&self) -> String {
        let own = self.packages.iter().filter(|package| package.source.is_none());
        let settings = "{ opt-level = 0, incremental = true, codegen-units = 256 }";
        let lines = own.map(|package| format!("{} = {settings}\n", package.name));
        format!("[profile.release.package]\n{}", lines.collect::<String>())
    }
}

impl Build {
    /// Compiles tests, and the programs that they start.
    pub(super) fn of_tests(scope: &Scope) -> Result<Self, String> {
        let Some(package) = &scope.package else {
            return Self::run("build", scope, |_| Ok("--workspace --bins --tests".to_owned()));
        };
        if package == "system-tests" {
            Self::run("build", scope, |_| Ok("--package lab --bins".to_owned()))?;
        }
        Self::run("test --no-run", scope, |metadata| metadata.tests_of(package))
    }

    /// Compiles `dmq` and the programs of a crate.
    pub(super) fn of_programs(package: &str) -> Result<Self, String> {
        Self::run("build", &Scope::default(), |_| Ok(format!("--package {package} --bins")))
    }

    fn run(
        subcommand: &str,
        scope: &Scope,
        select: impl FnOnce(&Metadata) -> Result<String, String>,
    ) -> Result<Self, String> {
        let metadata = process::output(&mut process::cargo("metadata --locked --format-version 1"))?;
        let parsed: Metadata = serde_json::from_slice(&metadata)
            .map_err(|error| format!("the output of `cargo metadata` is invalid: {error}"))?;
        let mut targets = select(&parsed)?;
        if scope.incremental {
            fs::create_dir_all(process::root().join("target"))
                .and_then(|()| {
                    fs::write(process::root().join(INCREMENTAL_CONFIG), parsed.incremental_config())
                })
                .map_err(|error| format!("cannot write {INCREMENTAL_CONFIG}: {error}"))?;
            targets += &format!(" --config {INCREMENTAL_CONFIG}");
        }
        process::run(&mut cargo(subcommand, &targets))?;
        Ok(Self { metadata, directory: parsed.target_directory.join("release"), targets })
    }

    pub(super) fn command(&self, program: &str) -> Command {
        process::command(self.directory.join(program))
    }
}

/// Returns a cargo command that uses the build. `words` are separated by spaces.
pub(super) fn cargo(subcommand: &str, words: &str) -> Command {
    let mut cargo = process::cargo(&format!("{subcommand} {OPTIONS} {words}"));
    process::with_rustc_wrapper(&mut cargo);
    cargo
}

/// Fails if rustc, Clippy or rustdoc warns about a target of a cargo command with `--quiet`. Cargo
/// repeats the warnings of the targets that it has already compiled, and otherwise prints nothing.
pub(super) fn check_lints(cargo: &mut Command) -> Result<(), String> {
    let printed = process::run_quietly(cargo)?;
    if printed.is_empty() { Ok(()) } else { Err(printed) }
}

/// Runs the examples in doc comments, which nextest does not run. rustdoc takes seconds to find out
/// that a crate has none, so those crates are left out.
pub(super) fn test_examples() -> Result<(), String> {
    let workspace = Workspace::load()?;
    let crates =
        workspace.crates.iter().filter(|(_, info)| info.files.iter().any(|it| has_example(&it.text)));
    let packages: String = crates.map(|(name, _)| format!(" --package {name}")).collect();
    process::run_quietly(&mut cargo("test", &format!("--doc --quiet{packages}"))).map(drop)
}

/// Whether the docs in a source file include a page, or have a block of code that may be Rust.
fn has_example(source: &str) -> bool {
    let lines = || source.lines().map(str::trim_start);
    let docs = lines().filter_map(|line| line.strip_prefix("///").or_else(|| line.strip_prefix("//!")));
    let mut languages = docs.filter_map(|line| line.trim_start().strip_prefix("```")).step_by(2);
    languages.any(|language| !["text", "json", "sh"].contains(&language))
        || lines().any(|line| line.starts_with("#![doc =") || line.starts_with("#[doc = include_str!"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compiles a function with a lint of Clippy, and returns the messages.
    fn compile(arguments: &str) -> String {
        let source = "pub fn f(bytes: &[u8]) -> bool { bytes.len() == 0 }";
        let compile = format!("echo '{source}' | \"$RUSTC_WRAPPER\" rustc {arguments} --emit=mir=- -");
        let mut shell = process::command("sh");
        shell.args(["-c", &compile]).env("CARGO_PRIMARY_PACKAGE", "1");
        process::run_quietly(process::with_rustc_wrapper(&mut shell)).unwrap()
    }

    #[test]
    fn clippy_compiles_tests_but_not_the_libraries_of_the_product() {
        assert!(compile("--test").contains("clippy::len_zero"));
        assert!(!compile("--crate-type=lib").contains("clippy::len_zero"));
    }

    #[test]
    fn the_docs_of_a_library_and_the_code_of_a_benchmark_are_checked() {
        let out = tempfile::tempdir().unwrap();
        let check = |file: &str, arguments: &[&str]| {
            let source = out.path().join(file);
            fs::create_dir_all(source.parent().unwrap()).unwrap();
            fs::write(&source, "/// See [`Absent`].\npub fn main() { _ = [0].len() == 0; }").unwrap();
            let mut wrapper = process::command(process::root().join(".cargo/rustc-for-tests.sh"));
            wrapper.env("CARGO_PRIMARY_PACKAGE", "1").arg("rustc").arg(source).args(arguments);
            process::run_quietly(wrapper.arg("--out-dir").arg(out.path())).unwrap()
        };
        let printed = check("src/lib.rs", &["--test", "--emit=metadata"]);
        assert!(printed.contains("unresolved link") && !printed.contains("error"), "{printed}");
        assert!(check("benches/speed.rs", &["--emit=link"]).contains("clippy::len_zero"));
        assert!(!out.path().join("speed").exists());
    }

    #[test]
    fn a_block_of_text_is_not_an_example() {
        let block = |language: &str| format!("/// ```{language}\n/// a\n/// ```\n");
        assert!(!has_example(&block("text").repeat(2)));
        assert!(has_example(&(block("text") + &block(""))));
        assert!(has_example(&block("compile_fail")));
    }

    #[test]
    fn the_tests_of_one_crate_are_selected_by_name() {
        let metadata = r#"{"target_directory": "target", "packages": [{"name": "sim", "targets": [
            {"name": "sim", "kind": ["lib"], "test": true},
            {"name": "replay", "kind": ["test"], "test": true},
            {"name": "speed", "kind": ["bench"], "test": false}
        ]}]}"#;
        let metadata: Metadata = serde_json::from_str(metadata).unwrap();
        assert_eq!(metadata.tests_of("sim").unwrap(), "--package sim --lib --test replay");
        assert!(metadata.tests_of("simulator").is_err());
    }
}
