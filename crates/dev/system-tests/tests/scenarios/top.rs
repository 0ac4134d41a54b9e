//! `dmq top` on a real terminal. The tests of the crate `cli` cover its screens and keys.

use std::{
    fs::File,
    io::{Read as _, Write as _},
    os::fd::OwnedFd,
};

use nix::sys::termios::{LocalFlags, tcgetattr};
use testkit::DEADLINE;
use tokio::{process::Command, time::timeout};

/// Both ends of a pseudo-terminal.
struct Terminal {
    window: File,
    device: OwnedFd,
}

impl Terminal {
    async fn resize(&self, columns: &str, rows: &str) {
        let mut stty = Command::new("stty");
        stty.args(["cols", columns, "rows", rows]).stdin(self.device.try_clone().unwrap());
        assert!(stty.status().await.unwrap().success());
    }

    /// Reads the output until it contains `text`.
    async fn wait_for(&self, text: &'static str) {
        let mut window = self.window.try_clone().unwrap();
        let read = tokio::task::spawn_blocking(move || {
            let mut output = Vec::new();
            let mut byte = [0];
            while !output.ends_with(text.as_bytes()) {
                window.read_exact(&mut byte).unwrap();
                output.extend(byte);
            }
        });
        timeout(DEADLINE, read).await.unwrap_or_else(|_| panic!("`{text}` is not shown")).unwrap();
    }

    fn is_line_buffered(&self) -> bool {
        tcgetattr(&self.device).unwrap().local_flags.contains(LocalFlags::ICANON)
    }
}

#[tokio::test]
async fn top_shows_details_follows_the_window_and_restores_the_terminal() {
    let ends = nix::pty::openpty(None, None).unwrap();
    let mut terminal = Terminal { window: ends.master.into(), device: ends.slave };
    terminal.resize("100", "30").await;
    let directory = tempfile::tempdir().unwrap();
    let script = r#""$0" topic create orders >/dev/null && exec "$0" top"#;
    let mut top = Command::new("setsid")
        .arg("--ctty")
        .arg(testkit::dmq())
        .args(["dev", "--", "sh", "-c", script])
        .arg(testkit::dmq())
        .current_dir(directory.path())
        .env("TMPDIR", directory.path())
        .stdin(terminal.device.try_clone().unwrap())
        .stdout(terminal.device.try_clone().unwrap())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    // Only changed characters are sent. Each of these words appears on an empty part of the screen.
    terminal.wait_for("orders").await;
    assert!(!terminal.is_line_buffered());
    // The row of the topic is the last one.
    terminal.window.write_all(b"jjjjjjjj\r").unwrap();
    terminal.wait_for("ELIGIBLE").await;
    // A new size sends the whole screen again.
    terminal.resize("120", "40").await;
    terminal.wait_for("quit").await;

    terminal.window.write_all(b"q").unwrap();
    assert!(timeout(DEADLINE, top.wait()).await.unwrap().unwrap().success());
    assert!(terminal.is_line_buffered());
}
