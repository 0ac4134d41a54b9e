//! Runs other programs in the root of the workspace.

use std::{
    env,
    ffi::{OsStr, OsString},
    io::{self, Read as _},
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
};

/// Returns the directory with the workspace's `Cargo.toml`.
pub(super) fn root() -> &'static Path {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.ancestors().nth(3).unwrap_or(manifest)
}

/// Returns a command without the variables that `cargo run` sets for this crate. Some build scripts
/// read them, so cargo would compile their crates again for each other caller.
pub(super) fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root()).stdin(Stdio::null());
    for (name, _) in env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command
}

/// Returns a command for the cargo that started this program. `words` are separated by spaces.
pub(crate) fn cargo(words: &str) -> Command {
    let mut cargo = command(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(words.split_whitespace());
    cargo
}

/// Lets cargo compile tests with lints and without optimization. A wrapper of the user, such as
/// sccache, still compiles everything else.
pub(super) fn with_rustc_wrapper(command: &mut Command) -> &mut Command {
    let wrapper = root().join(".cargo/rustc-for-tests.sh");
    if let Some(of_user) = env::var_os("RUSTC_WRAPPER").filter(|path| *path != wrapper) {
        command.env("DMQ_RUSTC_WRAPPER", of_user);
    }
    command.env("RUSTC_WRAPPER", wrapper)
}

/// Returns the path of a program in the directories of `PATH`.
pub(super) fn find(program: &str) -> Option<PathBuf> {
    let directories = env::var_os("PATH")?;
    env::split_paths(&directories).map(|directory| directory.join(program)).find(|path| path.is_file())
}

/// Returns `PATH` with these directories at its start.
pub(super) fn path_with(directories: impl IntoIterator<Item = PathBuf>) -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    env::join_paths(directories.into_iter().chain(env::split_paths(&path))).unwrap_or(path)
}

/// Runs a command with the output of this process.
pub(super) fn run(command: &mut Command) -> Result<(), String> {
    let status = command.status();
    check(command, status)
}

/// Runs a command and returns its standard output. It writes errors to those of this process.
pub(crate) fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    match command.stderr(Stdio::inherit()).output() {
        Ok(output) => check(command, Ok(output.status)).map(|()| output.stdout),
        Err(error) => check(command, Err(error)).map(|()| Vec::new()),
    }
}

/// Runs a command without disturbing the output of another one. Returns all that it has printed,
/// which is also part of an error.
pub(super) fn run_quietly(command: &mut Command) -> Result<String, String> {
    let mut printed = Vec::new();
    let status = io::pipe().and_then(|(mut reader, writer)| {
        let child = command.stdout(writer.try_clone()?).stderr(writer).spawn();
        // The pipe ends only if the command no longer holds it.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let mut child = child?;
        reader.read_to_end(&mut printed)?;
        child.wait()
    });
    let printed = String::from_utf8_lossy(&printed).trim_end().to_owned();
    match check(command, status) {
        Ok(()) => Ok(printed),
        Err(failure) if printed.is_empty() => Err(failure),
        Err(failure) => Err(format!("{failure}:\n{printed}")),
    }
}

/// Returns a copy of a command that gets a core only if no other process needs it.
pub(super) fn when_idle(original: &Command) -> Command {
    let mut idle = command("chrt");
    idle.args(["--idle", "0"]);
    if run_quietly(command("chrt").args(["--idle", "0", "true"])).is_err() {
        idle = command("nice");
        idle.args(["-n", "19"]);
    }
    idle.arg(original.get_program()).args(original.get_args());
    idle.envs(original.get_envs().filter_map(|(name, value)| Some((name, value?))));
    idle
}

fn check(command: &Command, status: io::Result<ExitStatus>) -> Result<(), String> {
    let words = [command.get_program()].into_iter().chain(command.get_args());
    let line = words.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{line}` ended with {status}")),
        Err(error) => Err(format!("cannot run `{line}`: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_in_the_directories_of_path() {
        assert!(find("sh").is_some_and(|path| path.is_absolute() && path.ends_with("sh")));
        assert_eq!(find("no-such-program"), None);
    }

    #[test]
    fn a_quiet_command_returns_its_output_also_after_a_failure() {
        let shell = |script: &str| run_quietly(command("/bin/sh").args(["-c", script]));
        assert_eq!(shell("echo a; echo b >&2").unwrap(), "a\nb");
        assert_eq!(
            shell("echo a; exit 3").unwrap_err(),
            "`/bin/sh -c echo a; exit 3` ended with exit status: 3:\na"
        );
        let missing = run_quietly(&mut command("no-such-program")).unwrap_err();
        assert!(missing.starts_with("cannot run `no-such-program`"), "{missing}");
    }
}
