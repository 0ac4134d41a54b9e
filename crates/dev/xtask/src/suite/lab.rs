//! Tests with a real Docker engine or Kubernetes cluster, which `scripts/lab/lab.sh` starts.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use super::{
    debian, process,
    requirements::{
        self, Package,
        Probe::{Dpkg, Function, Program},
    },
    summary::Summary,
    tools::{self, Tool},
};

/// The exit code with which `lab.sh` refuses a machine.
const UNSUPPORTED: i32 = 77;

/// A script that starts a lab and runs tests in it.
pub(super) struct LabTests {
    phase: &'static str,
    script: &'static str,
    /// In addition to [`LAB_PACKAGES`].
    packages: &'static [Package],
    tools: &'static [Tool],
}

/// Both scripts build the image with Docker.
const LAB_PACKAGES: &[Package] = &[
    ("docker.io", Program("dockerd")),
    ("containerd", Program("containerd")),
    ("runc", Program("runc")),
    ("iptables", Dpkg),
    ("iproute2", Dpkg),
    ("busybox-static", Dpkg),
    ("binutils", Program("strip")),
    ("postgresql", Dpkg),
    ("curl", Program("curl")),
    ("jq", Program("jq")),
    ("kcat", Program("kcat")),
    ("openssl", Program("openssl")),
    ("python3-venv", Function(requirements::has_venv)),
];

pub(super) const KUBERNETES: LabTests = LabTests {
    phase: "Kubernetes",
    script: "scripts/lab/kubernetes.sh",
    packages: &[("containernetworking-plugins", Dpkg)],
    tools: &[tools::KUBERNETES, tools::KUBECTL, tools::ETCD, tools::COREDNS, tools::HELM, tools::BUILDX],
};

pub(super) const CONTAINERS: LabTests = LabTests {
    phase: "the image and Compose",
    script: "scripts/lab/containers.sh",
    packages: &[
        ("default-jdk-headless", Program("javac")),
        ("maven", Program("mvn")),
        ("npm", Program("npm")),
    ],
    tools: &[tools::COMPOSE, tools::BUILDX, tools::GO],
};

impl LabTests {
    /// Installs what the tests need and runs them with this `dmq`, or reports why they are skipped.
    pub(super) fn run(&self, summary: &Summary, dmq: &Path) {
        summary.check(self.phase, || {
            let installed = match refusal(process::command("scripts/lab/lab.sh").arg("check"))? {
                Some(reason) => Err(reason),
                None => self.install(),
            };
            let directories = match installed {
                Ok(directories) => directories,
                Err(reason) => {
                    summary.add_skipped(&format!("a lab ({reason})"), vec![self.script.to_owned()]);
                    return Ok(());
                }
            };
            let mut script = process::command(self.script);
            script.env("DMQ", dmq).env("PATH", process::path_with(directories));
            process::run(script.env("LAB_LOGS", process::root().join("target/lab/logs")))
        });
    }

    /// Returns the directories of the programs.
    fn install(&self) -> Result<Vec<PathBuf>, String> {
        let missing = requirements::missing(LAB_PACKAGES.iter().chain(self.packages));
        let has_daemon = missing.iter().any(|package| ["docker.io", "containerd"].contains(package));
        if has_daemon && Path::new("/run/systemd/system").exists() {
            return Err(format!(
                "Docker's packages would start daemons that change the firewall of this machine; \
                 to accept that, run `apt-get install {}`",
                missing.join(" ")
            ));
        }
        if !missing.is_empty() {
            debian::install(&missing)?;
        }
        let mut directories = vec![install_python_packages()?];
        for tool in self.tools {
            tool.install()?;
            directories.push(tool.directory());
        }
        Ok(directories)
    }
}

/// Returns why the machine cannot run a lab. Any other failure of the check is an error.
fn refusal(check: &mut Command) -> Result<Option<String>, String> {
    let output = check.output().map_err(|error| format!("cannot run lab.sh: {error}"))?;
    let printed = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.code() {
        Some(0) => Ok(None),
        Some(UNSUPPORTED) => Ok(Some(printed(&output.stdout))),
        _ => Err(format!("`lab.sh check` ended with {}: {}", output.status, printed(&output.stderr))),
    }
}

/// Returns the directory with `python3` and `pytest`.
fn install_python_packages() -> Result<PathBuf, String> {
    let requirements = process::root().join("scripts/lab/requirements.txt");
    let venv = process::root().join("target/lab/venv");
    let installed = venv.join("requirements.txt");
    if !installed.exists() || fs::read(&installed).ok() != fs::read(&requirements).ok() {
        process::run_quietly(process::command("python3").args(["-m", "venv", "--clear"]).arg(&venv))?;
        let mut pip = process::command(venv.join("bin/pip"));
        process::run_quietly(pip.args(["install", "--quiet", "--requirement"]).arg(&requirements))?;
        fs::copy(&requirements, &installed)
            .map_err(|error| format!("cannot write {}: {error}", installed.display()))?;
    }
    Ok(venv.join("bin"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_of_the_machine_is_a_reason_to_skip() {
        let check = |script: &str| refusal(process::command("/bin/sh").args(["-c", script]));
        assert_eq!(check("true"), Ok(None));
        assert_eq!(check("echo the lab needs root; exit 77"), Ok(Some("the lab needs root".to_owned())));
        let failure = check("echo syntax error >&2; exit 2").unwrap_err();
        assert!(failure.ends_with("exit status: 2: syntax error"), "{failure}");
    }
}
