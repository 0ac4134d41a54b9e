//! Installs programs that Debian does not have in `target/tools`, from conda-forge or crates.io.

use std::{fs, path::PathBuf};

use super::process;

/// Programs that install packages from conda-forge. They all accept the same options.
const CONDA_INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// A file that marks a complete installation. It contains the version.
const COMPLETE: &str = "complete";

/// A program in a fixed version.
pub(super) struct Tool {
    program: &'static str,
    /// The name in conda-forge.
    package: &'static str,
    version: &'static str,
    /// Whether crates.io has a package with the same name and version.
    is_crate: bool,
}

pub(super) const NEXTEST: Tool = Tool::of_crate("cargo-nextest", "0.9.132");
pub(super) const DENY: Tool = Tool::of_crate("cargo-deny", "0.19.0");
pub(super) const MACHETE: Tool = Tool::of_crate("cargo-machete", "0.9.1");
pub(super) const MDBOOK: Tool = Tool::of_crate("mdbook", "0.5.2");

/// The S3 server. `testkit` knows its directory.
pub(super) const MINIO: Tool = Tool::of_conda("minio", "minio-server", "2025.01.20.14.49.07");

/// The newest release. The long tier tests it in addition to Debian's.
pub(super) const POSTGRES: Tool = Tool::of_conda("postgres", "postgresql", "18");

/// Debian's version is too old for franz-go.
pub(super) const GO: Tool = Tool::of_conda("go", "go-nocgo", "1.27");

/// Debian's version is too old for the guides.
pub(super) const JAVA: Tool = Tool::of_conda("javac", "openjdk", "25");

pub(super) const ACTIONLINT: Tool = Tool::of_conda("actionlint", "actionlint", "1.7.12");
pub(super) const GORELEASER: Tool = Tool::of_conda("goreleaser", "goreleaser", "2.11.2");
pub(super) const COMPOSE: Tool = Tool::of_conda("docker-compose", "docker-compose", "5.5.1");
pub(super) const BUILDX: Tool = Tool::of_conda("docker-buildx", "docker-buildx", "0.34.1");
pub(super) const HELM: Tool = Tool::of_conda("helm", "kubernetes-helm", "4.2.0");

/// Also contains the scheduler, the controller manager, the kubelet and kube-proxy.
pub(super) const KUBERNETES: Tool = Tool::of_conda("kube-apiserver", "kubernetes-server", "1.34.3");
pub(super) const KUBECTL: Tool = Tool::of_conda("kubectl", "kubernetes-client", "1.34.3");
pub(super) const ETCD: Tool = Tool::of_conda("etcd", "etcd", "3.4.16");
pub(super) const COREDNS: Tool = Tool::of_conda("coredns", "coredns", "1.8.4");

impl Tool {
    const fn of_crate(name: &'static str, version: &'static str) -> Self {
        Self { program: name, package: name, version, is_crate: true }
    }

    const fn of_conda(program: &'static str, package: &'static str, version: &'static str) -> Self {
        Self { program, package, version, is_crate: false }
    }

    fn prefix(&self) -> PathBuf {
        process::root().join("target/tools").join(self.program)
    }

    /// Returns the directory of the program, also if it is not installed.
    pub(super) fn directory(&self) -> PathBuf {
        self.prefix().join("bin")
    }

    /// Installs the program if this version is missing. Returns its path.
    pub(super) fn install(&self) -> Result<PathBuf, String> {
        let marker = self.prefix().join(COMPLETE);
        if !fs::read_to_string(&marker).is_ok_and(|version| version == self.version) {
            match self.install_from_conda_forge() {
                Err(reason) if self.is_crate => {
                    eprintln!("xtask: compiling {}, which takes some minutes: {reason}", self.package);
                    self.compile()?;
                }
                result => result?,
            }
            fs::write(&marker, self.version)
                .map_err(|error| format!("cannot write {}: {error}", marker.display()))?;
        }
        Ok(self.directory().join(self.program))
    }

    fn install_from_conda_forge(&self) -> Result<(), String> {
        let installer = CONDA_INSTALLERS.into_iter().find_map(process::find);
        let installer = installer.ok_or("none of micromamba, mamba and conda is installed")?;
        eprintln!("xtask: installing {} {} from conda-forge", self.package, self.version);
        // An interrupted installation leaves files, which the installer would refuse to replace.
        let _ = fs::remove_dir_all(self.prefix());
        let mut create = process::command(installer);
        create.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
        create.arg("--prefix").arg(self.prefix()).arg(format!("{}={}", self.package, self.version));
        process::run_quietly(&mut create).map(drop)
    }

    /// Compiles without optimization, which is three times faster. These tools mostly wait.
    fn compile(&self) -> Result<(), String> {
        let mut install = process::cargo("install --quiet --locked --debug --force");
        install.args([self.package, "--version", self.version, "--root"]).arg(self.prefix());
        // With the target directory of the workspace, it would wait for the build of the tests.
        install.env_remove("CARGO_TARGET_DIR").env("CARGO_PROFILE_DEV_DEBUG", "false");
        process::run_quietly(&mut install).map(drop)
    }
}
