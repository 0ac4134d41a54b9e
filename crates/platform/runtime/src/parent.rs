//! Child processes that exit when their parent dies, even if it crashes.
//!
//! The parent sets [`PARENT_PID_VAR`] for the child. The child calls [`die_with_parent`] at the
//! start of `main`. On Linux, the kernel then sends SIGKILL to the child when the parent dies
//! (`PR_SET_PDEATHSIG`). This also ends a child that SIGSTOP has stopped. If the parent died before
//! the call, the child detects that its parent has changed.
//!
//! For the kernel, the parent is the *thread* that forked. Start such children from a thread that
//! lives as long as the process. `local_cluster` has one for this purpose.

/// The environment variable that contains the process id of the parent.
pub const PARENT_PID_VAR: &str = "DMQ_PARENT_PID";

/// Arranges for this process to exit when its parent dies, if the parent requested that. Exits
/// immediately if the parent has already died.
pub fn die_with_parent() {
    let Some(parent) = std::env::var(PARENT_PID_VAR).ok().and_then(|pid| pid.parse::<i32>().ok()) else {
        return;
    };
    #[cfg(target_os = "linux")]
    if let Err(error) = nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGKILL) {
        eprintln!("cannot watch for the exit of parent process {parent}: {error}");
    }
    #[cfg(not(target_os = "linux"))]
    poll_parent(parent);
    if nix::unistd::getppid().as_raw() != parent {
        std::process::exit(1);
    }
}

/// Checks once a second whether the parent has changed, on systems without `PR_SET_PDEATHSIG`.
#[cfg(not(target_os = "linux"))]
fn poll_parent(parent: i32) {
    std::thread::spawn(move || {
        while nix::unistd::getppid().as_raw() == parent {
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
        std::process::exit(1);
    });
}
