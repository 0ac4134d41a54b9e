//! Tests of the programs that users install: the static one, and the one for arm64.

use super::{
    debian,
    nextest::Nextest,
    process,
    requirements::{
        self,
        Probe::{Dpkg, Program},
        Unmet,
    },
    summary::Summary,
    tools,
};

const COMPILE: &str = "deploy/package/compile.sh";
const WITH_ARM64: &str = "deploy/package/with-arm64.sh";

/// The tests that depend on the allocator, which differs in the static program.
const MEMORY_TESTS: &str = "test(/_in_a_cgroup$/) | test(/^permissions::worst_requests::/)";

/// Installs the programs that `deploy/package/build.sh` needs.
pub(super) fn install_tools() -> Result<(), String> {
    install(&[("musl-tools", Program("musl-gcc")), ("file", Program("file"))])?;
    tools::GORELEASER.install().map(drop)
}

fn install(packages: &'static [requirements::Package]) -> Result<(), String> {
    let missing = requirements::missing(packages);
    if missing.is_empty() { Ok(()) } else { debian::install(&missing) }
}

/// Compiles a static program, and returns its path.
fn compile(arguments: &[&str]) -> Result<String, String> {
    let printed = process::output(process::command(COMPILE).args(arguments))?;
    Ok(String::from_utf8_lossy(&printed).trim().to_owned())
}

/// Installs `dmq` with cargo, starts servers from the Debian package, and compares the programs of
/// the image and of the package with the one that the other tests and the benchmarks use.
pub(super) fn test_static(summary: &Summary, nextest: &Nextest, unmet: &[Unmet]) {
    summary.check("packages", || {
        install_tools()?;
        process::run(&mut process::cargo("install --locked --path crates/cli --root target/install"))?;
        let script = "target/install/bin/dmq --version && rm -rf target/package && \
                      deploy/package/build.sh && deploy/package/test.sh target/package/*.deb";
        process::run(process::command("sh").args(["-c", script]).env("PATH", requirements::path()))
    });
    for profile in ["release", "dist"] {
        summary.check(&format!("the static program of the profile {profile}"), || {
            install(&[("wrk", Program("wrk"))])?;
            let program = compile(&[profile])?;
            nextest.run(summary, "its memory", MEMORY_TESTS, unmet, |it| it.env("DMQ", &program));
            let mut compare = process::command("scripts/bench/builds.py");
            compare.arg(nextest.build.directory.join("dmq")).args([&program, "--at-least", "0.9"]);
            process::run(compare.env("TMPDIR", "/dev/shm"))
        });
    }
}

/// Runs drills with the program for arm64 in an emulator, and opens the fixtures of amd64.
/// No cluster mixes both programs, because the controller would demote the emulated brokers.
pub(super) fn test_arm64(summary: &Summary, nextest: &Nextest, unmet: &[Unmet]) {
    summary.check("arm64", || {
        process::run(process::command("dpkg").args(["--add-architecture", "arm64"]))?;
        install(&[("gcc-aarch64-linux-gnu", Dpkg), ("musl-dev:arm64", Dpkg), ("qemu-user-static", Dpkg)])?;
        let program = compile(&["release", "arm64"])?;
        for drill in ["kill-partition-leader", "kill-controller", "kill-all-brokers"] {
            let arguments = [&program, "drill", "run", drill, "--ephemeral"];
            process::run(process::command(WITH_ARM64).args(arguments))?;
        }
        nextest.run(summary, "fixtures on arm64", "test(/^releases::/)", unmet, |command| {
            let runner = process::root().join(WITH_ARM64);
            command.env("CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER", runner).env("DMQ", &program)
        });
        Ok(())
    });
}
