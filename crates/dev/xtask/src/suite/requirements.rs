//! The tests of each tier, and what they need from the machine.
//!
//! A test never skips itself: it fails if something is missing. The table here decides which tests
//! cannot run, so that the summary can name each skip, and CI can refuse it.

use std::{env, fs, net::TcpListener, path::Path};

use super::{debian, process, tools};

/// A set of tests. Each tier includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tier {
    /// Tests that start no other program.
    Quick,
    /// Also clusters of real processes, Postgres and the drills.
    Standard,
    /// Also Kafka clients in other languages, a browser, an S3 server, and the exhaustive tests.
    Full,
}

impl Tier {
    /// Returns the tests of this tier as a filterset of nextest.
    pub(super) fn filterset(self) -> String {
        match self {
            Self::Full => self.runnable(),
            Self::Quick | Self::Standard => format!("{} & not ({EXHAUSTIVE})", self.runnable()),
        }
    }

    /// Returns the tests whose requirements this tier installs. A user can select them by name.
    pub(super) fn runnable(self) -> String {
        let later = REQUIREMENTS.iter().filter(|requirement| requirement.tier > self);
        let excluded: Vec<&str> = later.map(|requirement| requirement.tests).collect();
        let system_tests = if self == Self::Quick { "package(=system-tests)" } else { "none()" };
        format!("not ({})", [&[system_tests, LONG_GUIDES], excluded.as_slice()].concat().join(" | "))
    }
}

/// Something that only some machines have.
struct Requirement {
    /// Completes the sentence "The test needs ...".
    name: &'static str,
    /// The first tier that runs these tests.
    tier: Tier,
    /// A filterset of nextest.
    tests: &'static str,
    packages: &'static [Package],
    /// Installs and checks what the packages do not cover.
    prepare: fn() -> Result<(), String>,
}

/// A Debian package, with a function that finds it also on other systems.
pub(super) type Package = (&'static str, Probe);

#[derive(Clone, Copy)]
pub(super) enum Probe {
    /// A program in the directories of `PATH`.
    Program(&'static str),
    Function(fn() -> bool),
    /// The scripts that need the package work only on Debian.
    Dpkg,
}

use Probe::{Dpkg, Function, Program};

/// The guides that download Kafka Connect and Flink. They belong to the long tier only.
pub(super) const LONG_GUIDES: &str = "test(/^pages::programs::.*_with_java$/)";

/// Tests that repeat a check for each API, command or SQL statement, and take up to a minute. The
/// standard tier has their short forms: the drill `noisy-neighbor`, the unit tests of the
/// suggestions, and the same tests of the store on SQLite.
const EXHAUSTIVE: &str = "test(/^(permissions::worst_requests|first_guesses::first|store::tests::crash::postgres)/) | \
     test(/_in_a_cgroup$/) | test(=store::tests::conformance::postgres_passes_openrafts_storage_tests)";

pub(super) const S3_TESTS: &str = "test(/_on_s3$/)";

const REQUIREMENTS: &[Requirement] = &[
    Requirement {
        name: "Postgres",
        tier: Tier::Standard,
        tests: "test(postgres) | test(store::tests::reconnect::)",
        packages: &[("postgresql", Function(has_postgres))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "the commands of the documentation",
        tier: Tier::Standard,
        tests: "package(=system-tests) & test(/^(up|pages|scripts|encryption|moves|packages|releases)::/)",
        packages: &[
            ("curl", Program("curl")),
            ("jq", Program("jq")),
            ("kcat", Program("kcat")),
            ("sqlite3", Program("sqlite3")),
            ("procps", Program("kill")),
        ],
        prepare: || Ok(()),
    },
    Requirement {
        name: "Python",
        tier: Tier::Standard,
        tests: "test(/_with_python$/)",
        packages: &[("python3", Program("python3"))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "Prometheus",
        tier: Tier::Full,
        tests: "test(/_with_prometheus$/)",
        packages: &[("prometheus", Program("promtool"))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "OpenSSL",
        tier: Tier::Standard,
        tests: "package(=transport) & test(/^tests::company_files::/)",
        packages: &[("openssl", Program("openssl"))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "libfaketime",
        tier: Tier::Standard,
        tests: "binary(=hostile) & test(/^clocks::/)",
        packages: &[("libfaketime", Function(has_faketime))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "a file system on a loop device",
        tier: Tier::Standard,
        tests: "test(/_as_root$/)",
        packages: &[("e2fsprogs", Function(|| process::find("mkfs.ext4").is_some() || !debian::is_root()))],
        prepare: check_loop_devices,
    },
    Requirement {
        name: "IPv6",
        tier: Tier::Standard,
        tests: "test(/_with_ipv6$/)",
        packages: &[],
        prepare: || {
            TcpListener::bind("[::1]:0").map(drop).map_err(|error| format!("cannot listen on ::1: {error}"))
        },
    },
    Requirement {
        name: "a cgroup with a memory limit",
        tier: Tier::Standard,
        tests: "test(/_in_a_cgroup$/)",
        packages: &[],
        prepare: check_memory_cgroups,
    },
    Requirement {
        name: "an S3 server",
        tier: Tier::Full,
        tests: S3_TESTS,
        packages: &[],
        prepare: || if process::find("minio").is_some() { Ok(()) } else { tools::MINIO.install().map(drop) },
    },
    Requirement {
        name: "the tools for packages",
        tier: Tier::Full,
        tests: "package(=system-tests) & test(/^packages::/)",
        packages: &[("dpkg", Program("dpkg-deb")), ("binutils", Program("strip")), ("file", Program("file"))],
        prepare: || tools::GORELEASER.install().map(drop),
    },
    Requirement {
        name: "actionlint",
        tier: Tier::Full,
        tests: "test(/_with_actionlint$/)",
        packages: &[("shellcheck", Program("shellcheck"))],
        prepare: || tools::ACTIONLINT.install().map(drop),
    },
    Requirement {
        name: "mdBook",
        tier: Tier::Full,
        tests: "test(/_with_mdbook$/)",
        packages: &[],
        prepare: || tools::MDBOOK.install().map(drop),
    },
    Requirement {
        name: "Helm",
        tier: Tier::Full,
        tests: "test(/_with_helm$/)",
        packages: &[],
        prepare: || tools::HELM.install().map(drop),
    },
    Requirement {
        name: "Docker Compose",
        tier: Tier::Full,
        tests: "test(/_with_compose$/)",
        packages: &[],
        prepare: || tools::COMPOSE.install().map(drop),
    },
    Requirement {
        name: "Node.js",
        tier: Tier::Full,
        tests: "test(/_with_node$/)",
        packages: &[("nodejs", Program("node"))],
        prepare: || Ok(()),
    },
    Requirement {
        name: "Kafka's tools",
        tier: Tier::Full,
        tests: "test(/_with_java$/)",
        packages: &[("default-jdk-headless", Program("javac")), ("maven", Program("mvn"))],
        prepare: install_java,
    },
    Requirement {
        name: "a secured Apache Kafka",
        tier: Tier::Full,
        tests: "test(/_secured_kafka$/)",
        packages: &[
            ("default-jdk-headless", Program("javac")),
            ("maven", Program("mvn")),
            ("openssl", Program("openssl")),
            ("python3", Program("python3")),
        ],
        prepare: || run_script("scripts/compat/mirror-secured/run.py --install"),
    },
    Requirement {
        name: "Chromium",
        tier: Tier::Full,
        tests: "package(=system-tests) & test(/^browser::/)",
        packages: &[
            ("nodejs", Program("node")),
            ("npm", Program("npm")),
            ("chromium-headless-shell", Program("chromium-headless-shell")),
            ("curl", Program("curl")),
            ("jq", Program("jq")),
            ("kcat", Program("kcat")),
        ],
        prepare: || run_script("scripts/console/run.sh --install"),
    },
    Requirement {
        name: "Kafka clients in five languages",
        tier: Tier::Full,
        tests: "binary_id(=system-tests::scenarios) & test(/^clients::|_with_clients$/)",
        packages: &[
            ("kcat", Program("kcat")),
            ("python3-venv", Function(has_venv)),
            ("default-jdk-headless", Program("javac")),
            ("maven", Program("mvn")),
            ("nodejs", Program("node")),
            ("npm", Program("npm")),
            ("g++", Program("c++")),
            ("make", Program("make")),
            ("openssl", Program("openssl")),
            ("libssl-dev", Dpkg),
            ("zlib1g-dev", Dpkg),
            ("libzstd-dev", Dpkg),
            ("rapidjson-dev", Dpkg),
            ("libcurl4-openssl-dev", Dpkg),
            ("json-schema-test-suite", Dpkg),
        ],
        prepare: install_clients,
    },
];

/// A requirement that this machine does not meet.
#[derive(Debug)]
pub(super) struct Unmet {
    /// Completes the sentence "The test needs ...", and says why it is missing.
    pub(super) reason: String,
    /// A filterset of nextest.
    pub(super) tests: &'static str,
}

/// Installs what the tests of a tier need. Returns what is still missing.
pub(super) fn install(tier: Tier) -> Vec<Unmet> {
    let needed = || REQUIREMENTS.iter().filter(move |requirement| requirement.tier <= tier);
    let mut packages = missing(needed().flat_map(|requirement| requirement.packages));
    packages.sort_unstable();
    packages.dedup();
    let installed = if packages.is_empty() { Ok(()) } else { debian::install(&packages) };
    let unmet = |requirement: &Requirement| {
        let missing = missing(requirement.packages).join(", ");
        let problem = match &installed {
            _ if missing.is_empty() => (requirement.prepare)().err()?,
            Ok(()) => format!("{missing} cannot be found after the installation"),
            Err(reason) => format!("missing: {missing}; {reason}"),
        };
        let reason = format!("{} ({problem})", requirement.name);
        eprintln!("xtask: tests will be skipped that need {reason}");
        Some(Unmet { reason, tests: requirement.tests })
    };
    needed().filter_map(unmet).collect()
}

/// Returns the names of the packages that are not installed.
pub(super) fn missing(packages: impl IntoIterator<Item = &'static Package>) -> Vec<&'static str> {
    let is_present = |package: &str, probe: Probe| match probe {
        Program(program) => process::find(program).is_some(),
        Function(is_present) => is_present(),
        Dpkg => debian::has_package(package),
    };
    let missing = packages.into_iter().filter(|(package, probe)| !is_present(package, *probe));
    missing.map(|(package, _)| *package).collect()
}

/// Returns `PATH` with the programs that were installed for the scripts.
pub(super) fn path() -> std::ffi::OsString {
    let tools = [
        tools::GO,
        tools::JAVA,
        tools::GORELEASER,
        tools::ACTIONLINT,
        tools::HELM,
        tools::COMPOSE,
        tools::MDBOOK,
    ];
    process::path_with(tools.map(|tool| tool.directory()))
}

fn run_script(line: &str) -> Result<(), String> {
    let mut script = process::command("bash");
    if env::var_os("MAVEN_OPTS").is_none() {
        // Maven ends before Java's optimizing compiler has any effect.
        script.env("MAVEN_OPTS", "-XX:TieredStopAtLevel=1");
    }
    // Python compiles the few modules that the tests import.
    script.env("PIP_COMPILE", "false");
    process::run_quietly(script.args(["-c", line]).env("PATH", path())).map(drop)
}

fn install_java() -> Result<(), String> {
    if run_script("javac --release 25 --version >/dev/null").is_err() {
        tools::JAVA.install()?;
    }
    run_script("scripts/compat/kafka-tools.sh jars")
}

fn install_clients() -> Result<(), String> {
    // Since version 1.21, Go downloads the toolchain that a module needs.
    if run_script("cd scripts/compat/clients/franz-go && go env GOTOOLCHAIN | grep -q .").is_err() {
        tools::GO.install()?;
    }
    eprintln!("xtask: installing Kafka clients and their test suites");
    for format in ["avro", "protobuf", "json-schema"] {
        run_script(&format!("scripts/compat/schemas/{format}.sh --install"))?;
    }
    run_script("scripts/compat/clients/run.sh --install && scripts/compat/suites/run.sh --install --short")
}

fn check_loop_devices() -> Result<(), String> {
    if !debian::is_root() {
        return Err("only root can mount one".to_owned());
    }
    process::run_quietly(process::command("losetup").arg("--find")).map(drop)
}

/// Looks for both versions of cgroups, like `testkit::MemoryLimit`.
fn check_memory_cgroups() -> Result<(), String> {
    if !debian::is_root() {
        return Err("only root can create one".to_owned());
    }
    let check = "cd /sys/fs/cgroup && \
                 { test -w memory || { test -w . && grep -qw memory cgroup.subtree_control; }; }";
    run_script(check).map_err(|_| "/sys/fs/cgroup is read-only, or has no memory controller".to_owned())
}

/// Looks in the same places as `testkit::postgres`.
fn has_postgres() -> bool {
    env::var_os("PG_BIN").is_some()
        || process::find("initdb").is_some()
        || is_in_a_subdirectory("/usr/lib/postgresql", "bin/postgres")
}

fn has_faketime() -> bool {
    is_in_a_subdirectory("/usr/lib", "faketime/libfaketimeMT.so.1")
}

pub(super) fn has_venv() -> bool {
    process::run_quietly(process::command("python3").args(["-c", "import ensurepip"])).is_ok()
}

fn is_in_a_subdirectory(directory: &str, file: &str) -> bool {
    let entries = fs::read_dir(Path::new(directory)).into_iter().flatten().flatten();
    entries.into_iter().any(|entry| entry.path().join(file).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_tier_leaves_out_the_tests_of_later_tiers() {
        let quick = Tier::Quick.filterset();
        let standard = Tier::Standard.filterset();
        assert!(REQUIREMENTS.iter().all(|requirement| quick.contains(requirement.tests)), "{quick}");
        assert!(standard.contains("_on_s3") && !standard.contains("test(postgres)"), "{standard}");
        assert!(quick.contains(EXHAUSTIVE) && standard.contains(EXHAUSTIVE), "{standard}");
        assert!(!Tier::Standard.runnable().contains(EXHAUSTIVE));
        assert_eq!(Tier::Full.filterset(), format!("not (none() | {LONG_GUIDES})"));
    }
}
