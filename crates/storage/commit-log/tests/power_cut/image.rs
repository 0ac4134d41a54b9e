//! An ext4 file system in an image file, whose power can be cut.

use std::{
    fs::{self, File},
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    process::Command,
};

/// Size of the image, which is a sparse file.
const BYTES: u64 = 192 << 20;

/// `EXT4_IOC_SHUTDOWN`, and the flag that prevents ext4 from writing its journal.
const SHUTDOWN: u64 = 0x8004_587d;
const NOLOGFLUSH: u32 = 2;

nix::ioctl_write_ptr_bad!(
    /// Stops a file system.
    shut_down,
    SHUTDOWN,
    u32
);

/// A mounted image. It is unmounted when it is dropped.
pub(crate) struct Image {
    file: PathBuf,
    mount_point: PathBuf,
}

impl Image {
    /// Creates and mounts an image in `dir`. The error explains why this is not possible.
    pub(crate) fn create(dir: &Path) -> Result<Self, String> {
        let image = Self { file: dir.join("ext4.img"), mount_point: dir.join("mounted") };
        let create = || {
            fs::create_dir(&image.mount_point)?;
            File::create(&image.file)?.set_len(BYTES)
        };
        create().map_err(|error| format!("cannot create an image in {}: {error}", dir.display()))?;
        run("mkfs.ext4", &["-q", "-F", text(&image.file)])?;
        image.mount()?;
        Ok(image)
    }

    /// Returns the mount point.
    pub(crate) fn path(&self) -> &Path {
        &self.mount_point
    }

    /// Stops the file system. Unsynced data is lost.
    pub(crate) fn cut_power(&self) -> Result<(), String> {
        let root = File::open(&self.mount_point).map_err(|error| error.to_string())?;
        #[allow(unsafe_code, reason = "an ioctl with an open descriptor and a flag that outlives the call")]
        let result = unsafe { shut_down(root.as_raw_fd(), &NOLOGFLUSH) };
        result.map(drop).map_err(|error| format!("EXT4_IOC_SHUTDOWN: {error}"))
    }

    /// Mounts the image again with an empty page cache, like a restart of the machine.
    pub(crate) fn restart(&self) -> Result<(), String> {
        run("umount", &[text(&self.mount_point)])?;
        self.mount()
    }

    fn mount(&self) -> Result<(), String> {
        run("mount", &["-t", "ext4", "-o", "loop", text(&self.file), text(&self.mount_point)])
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        // Errors are ignored because they cannot be reported here.
        let _ = Command::new("umount").arg("--quiet").arg(&self.mount_point).output();
    }
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap_or_default()
}

fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(args).output().map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{program} {}: {}", args.join(" "), String::from_utf8_lossy(&output.stderr).trim()))
}
