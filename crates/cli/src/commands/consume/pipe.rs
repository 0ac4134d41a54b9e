//! Detects that the program that reads standard output has exited.

use std::{
    fs::File,
    future::pending,
    io,
    os::{fd::AsFd, unix::fs::FileTypeExt as _},
    time::Duration,
};

use tokio::{io::Interest, net::unix::pipe::Sender, time::timeout};

/// Watches the write end of a pipe. Other kinds of output always count as open.
pub(super) struct OutputPipe(Option<Sender>);

impl OutputPipe {
    /// Starts to watch `output`.
    pub(super) fn watch(output: impl AsFd) -> Self {
        let file = output.as_fd().try_clone_to_owned().ok().map(File::from);
        let pipe = file.filter(|file| file.metadata().is_ok_and(|found| found.file_type().is_fifo()));
        // The checked constructor would make the output non-blocking.
        Self(pipe.and_then(|pipe| Sender::from_file_unchecked(pipe).ok()))
    }

    /// Waits until the read end is closed. The future can be canceled.
    pub(super) async fn closed(&self) {
        let Some(pipe) = &self.0 else { return pending().await };
        while let Ok(ready) = pipe.ready(Interest::WRITABLE).await {
            if ready.is_write_closed() {
                return;
            }
            // Clear the readiness, so that the next iteration waits for a new event.
            let _ = pipe.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
        }
        pending().await
    }

    /// Whether the read end is closed now or within `limit`.
    pub(super) async fn closes_within(&self, limit: Duration) -> bool {
        self.0.is_some() && timeout(limit, self.closed()).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[tokio::test]
    async fn a_pipe_is_open_until_its_reader_exits() {
        let (reader, mut writer) = io::pipe().unwrap();
        let pipe = OutputPipe::watch(&writer);
        writer.write_all(b"unread\n").unwrap();
        assert!(!pipe.closes_within(Duration::from_millis(1)).await);
        drop(reader);
        assert!(pipe.closes_within(Duration::from_secs(60)).await);
    }
}
