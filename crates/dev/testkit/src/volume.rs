//! Mounts a small file system, so that a test can fill or freeze its disk.

use std::{
    fs::{self, File},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// An ext4 file system in a file, mounted through a loop device. Dropping it unmounts it. Needs
/// root.
#[derive(Debug)]
pub struct SmallVolume {
    mount_point: PathBuf,
}

impl SmallVolume {
    /// Creates a file system of this size in `directory` and mounts it there.
    ///
    /// # Errors
    /// Returns an error if this machine does not support it. The error contains the reason.
    pub fn mount(directory: &Path, bytes: u64) -> Result<Self, String> {
        let image = directory.join("volume.img");
        let mount_point = directory.join("volume");
        let make = || {
            fs::create_dir(&mount_point)?;
            File::create(&image)?.set_len(bytes)
        };
        make().map_err(|error| format!("cannot create an image in {}: {error}", directory.display()))?;
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0"]).arg(&image))?;
        run(Command::new("mount").args(["-t", "ext4", "-o", "loop"]).arg(&image).arg(&mount_point))?;
        Ok(Self { mount_point })
    }

    /// The mount point.
    pub fn path(&self) -> &Path {
        &self.mount_point
    }

    /// Makes all writes wait until the result is dropped, or this process ends.
    ///
    /// # Errors
    /// Returns an error if this machine does not support it.
    pub fn freeze(&self) -> Result<FrozenVolume, String> {
        // A process that waits for the volume cannot be killed, so this one must outlive the test.
        let mut thaw = Command::new("sh");
        thaw.args(["-c", r#"read -r _; fsfreeze --unfreeze "$0""#]).arg(&self.mount_point);
        let frozen = FrozenVolume(
            thaw.stdin(Stdio::piped()).process_group(0).spawn().map_err(|error| format!("sh: {error}"))?,
        );
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.mount_point)).map(|()| frozen)
    }
}

/// The process that thaws a volume when its input ends.
#[derive(Debug)]
pub struct FrozenVolume(Child);

impl Drop for FrozenVolume {
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

impl Drop for SmallVolume {
    fn drop(&mut self) {
        // A lazy unmount also works while a process that is about to exit has open files. Errors
        // cannot be reported here.
        let _ = Command::new("umount").args(["--quiet", "--lazy"]).arg(&self.mount_point).output();
    }
}

fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{name}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
