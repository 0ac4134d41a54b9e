//! A private S3 server for tests: MinIO on a free port, with one bucket. It is stopped, and its
//! files are removed, when the test process ends for any reason.
//!
//! `cargo xtask verify` installs it in `target/tools`.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

/// The directory in which `cargo xtask verify` installs the server.
const INSTALLED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../target/tools/minio/bin/minio");

/// The only bucket. The server uses the directories in its data directory as buckets.
const BUCKET: &str = "tests";

const ACCESS_KEY: &str = "tests";
const SECRET_KEY: &str = "only-for-tests";

/// Starts the server and waits until its own standard input is closed. That happens when the test
/// process ends, even after SIGKILL. Then kills the server and removes its directory.
const SUPERVISOR: &str = r#"
exec 3<&0
"$1" server --quiet --address "127.0.0.1:$3" "$2/data" </dev/null >>"$2/server.log" 2>&1 3<&- &
server=$!
trap '' INT TERM HUP
cat <&3 >/dev/null
kill -KILL "$server" 2>/dev/null
wait "$server"
rm -rf "$2"
"#;

/// How long the server may take to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// The time limit for a request that checks whether the server is ready.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// An error that occurred while starting the server.
#[derive(Debug, thiserror::Error)]
pub enum S3ServerError {
    #[error("MinIO is not installed; `cargo xtask verify` installs it")]
    NotInstalled,
    #[error("MinIO did not become ready within {} s; its log: {log}", READY_TIMEOUT.as_secs())]
    NotReady { log: String },
    /// A file or a process cannot be created.
    #[error("MinIO cannot be started: {0}")]
    Io(#[from] io::Error),
}

/// See the [module](self).
#[derive(Debug)]
pub struct S3Server {
    directory: PathBuf,
    port: u16,
    supervisor: Child,
}

impl S3Server {
    /// Starts a server and waits until it is ready.
    pub fn start() -> Result<Self, S3ServerError> {
        let program = find_program().ok_or(S3ServerError::NotInstalled)?;
        // Another process may take the free port before the server binds it.
        let mut attempts = 0;
        loop {
            attempts += 1;
            let server = Self::launch(&program)?;
            match server.wait_until_ready() {
                Err(S3ServerError::NotReady { log }) if attempts < 5 && log.contains("already in use") => {}
                result => return result.map(|()| server),
            }
        }
    }

    fn launch(program: &Path) -> Result<Self, S3ServerError> {
        let directory = tempfile::Builder::new().prefix("dmq-s3-").tempdir()?.keep();
        fs::create_dir_all(directory.join("data").join(BUCKET))?;
        let port = TcpListener::bind(("127.0.0.1", 0))?.local_addr()?.port();
        let mut supervisor = Command::new("sh");
        supervisor
            .args(["-c", SUPERVISOR, "s3-supervisor"])
            .arg(program)
            .arg(&directory)
            .arg(port.to_string());
        supervisor.env("MINIO_ROOT_USER", ACCESS_KEY).env("MINIO_ROOT_PASSWORD", SECRET_KEY);
        supervisor.env("MINIO_BROWSER", "off").env("MINIO_UPDATE", "off").env("HOME", &directory);
        supervisor.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let supervisor = supervisor.current_dir(&directory).spawn()?;
        Ok(Self { directory, port, supervisor })
    }

    fn wait_until_ready(&self) -> Result<(), S3ServerError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        while !self.is_ready().unwrap_or(false) {
            let log = fs::read_to_string(self.directory.join("server.log")).unwrap_or_default();
            if log.contains("FATAL") || log.contains("already in use") || Instant::now() > deadline {
                return Err(S3ServerError::NotReady { log });
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }

    fn is_ready(&self) -> io::Result<bool> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port))?;
        stream.set_read_timeout(Some(PROBE_TIMEOUT))?;
        stream.write_all(
            b"GET /minio/health/cluster HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n",
        )?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response.starts_with("HTTP/1.1 200"))
    }

    /// Returns the URL of a directory in the bucket.
    pub fn url(&self, directory: &str) -> String {
        format!("s3://{BUCKET}/{directory}")
    }

    /// Returns the environment variables that programs need to connect to the server.
    pub fn variables(&self) -> Vec<(String, String)> {
        let endpoint = format!("http://127.0.0.1:{}", self.port);
        let variables = [
            ("AWS_ENDPOINT", endpoint.as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_REGION", "us-east-1"),
            ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// Removes all unfinished multipart uploads, as a lifecycle rule of the bucket would. Returns
    /// the number of objects that had such uploads.
    ///
    /// # Errors
    /// Returns an error if their files cannot be removed.
    pub fn lose_uploads(&self) -> io::Result<usize> {
        let mut count = 0;
        for entry in fs::read_dir(self.directory.join("data/.minio.sys/multipart"))? {
            fs::remove_dir_all(entry?.path())?;
            count += 1;
        }
        Ok(count)
    }

    /// Stops the server with SIGSTOP. Its port still accepts connections and data.
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent.
    pub fn pause(&self) -> io::Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Resumes the server after [`Self::pause`].
    ///
    /// # Errors
    /// Returns an error if the signal cannot be sent.
    pub fn resume(&self) -> io::Result<()> {
        self.signal(Signal::SIGCONT)
    }

    /// Sends a signal to the supervisor and the server, which share a process group.
    fn signal(&self, signal: Signal) -> io::Result<()> {
        let group = i32::try_from(self.supervisor.id()).map_err(io::Error::other)?;
        killpg(Pid::from_raw(group), signal).map_err(io::Error::from)
    }

    /// Returns the largest number of unread bytes on any of the server's connections. While the
    /// server is paused, this shows which requests have been sent.
    ///
    /// # Errors
    /// Returns an error if `/proc/net/tcp` cannot be read.
    pub fn unread_bytes(&self) -> io::Result<u64> {
        let connections = fs::read_to_string("/proc/net/tcp")?;
        Ok(connections.lines().filter_map(|line| unread_bytes(line, self.port)).max().unwrap_or(0))
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        // A paused supervisor would not notice that its input is closed.
        self.resume().ok();
        drop(self.supervisor.stdin.take());
        self.supervisor.wait().ok();
    }
}

fn find_program() -> Option<PathBuf> {
    let in_path = std::env::var_os("PATH");
    let in_path = in_path.iter().flat_map(std::env::split_paths).map(|directory| directory.join("minio"));
    std::iter::once(PathBuf::from(INSTALLED)).chain(in_path).find(|program| program.is_file())
}

/// Returns the unread bytes of a line in `/proc/net/tcp` if it is a connection to this local port.
/// The columns are: number, local address, remote address, state, sent and received bytes in the
/// queues. All values are hexadecimal.
fn unread_bytes(line: &str, port: u16) -> Option<u64> {
    const ESTABLISHED: &str = "01";
    let mut columns = line.split_whitespace().skip(1);
    let (_, local_port) = columns.next()?.split_once(':')?;
    let state = columns.nth(1)?;
    let (_, received) = columns.next()?.split_once(':')?;
    let is_ours = u16::from_str_radix(local_port, 16) == Ok(port) && state == ESTABLISHED;
    is_ours.then(|| u64::from_str_radix(received, 16).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_bytes_belong_to_connections_of_the_port() {
        let line =
            "  12: 0100007F:B043 0100007F:9C40 01 00000000:00010002 00:00000000 00000000     0        0 1";
        assert_eq!(unread_bytes(line, 0xB043), Some(0x10002));
        assert_eq!(unread_bytes(line, 0x9C40), None);
        assert_eq!(unread_bytes(&line.replace(" 01 ", " 0A "), 0xB043), None);
        let head = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid";
        assert_eq!(unread_bytes(head, 0xB043), None);
    }
}
