//! Passes fetched records and their schemas to the output.

use std::io::{self, IsTerminal as _};

use common::Offset;
use kafka_client::{Cluster, FetchedRecords};
use operations::schemas::resolver::SchemaResolver;
use record_io::output::{PrintVisitor, SelectedOutput};

use crate::{connection::ConnectionArgs, exit::Failure, kafka::BootstrapArgs, output::say};

/// Why reading stopped early.
pub(super) enum Stop {
    Failed(Failure),
    /// Standard output cannot be written to.
    Output(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Prints the selected records to standard output.
pub(super) struct Printer<'a> {
    pub(super) schemas: SchemaResolver<'a>,
    pub(super) output: SelectedOutput<'a>,
}

impl Printer<'_> {
    /// Handles all records below `end`, or fewer if the printer becomes full. Returns the offset of
    /// the next record to handle.
    pub(super) async fn print(&mut self, fetched: &mut FetchedRecords, end: Offset) -> Result<Offset, Stop> {
        let mut visitor = PrintVisitor::new(&mut self.output, fetched, end);
        let read = self.schemas.for_each_record(fetched, &mut visitor).await;
        let next = visitor.finish()?;
        read?;
        Ok(next)
    }

    /// Flushes buffered output and returns the result of the command.
    pub(super) fn finish(mut self, result: Result<(), Stop>) -> Result<(), Failure> {
        let written = match result {
            Ok(()) => self.output.finish(),
            Err(Stop::Output(error)) => Err(error),
            Err(Stop::Failed(failure)) => {
                // Records that were read before the error are still printed.
                let _ = self.output.flush();
                return Err(failure);
            }
        };
        match written {
            // The reader of standard output may have exited.
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Failure::failed(format!("cannot write to standard output: {error}")))
            }
            _ => Ok(()),
        }
    }
}

/// Creates a resolver for the records of `cluster`, whose brokers `bootstrap` has selected.
pub(crate) fn schema_resolver<'a>(
    bootstrap: &BootstrapArgs,
    cluster: &Cluster,
    connection: &'a ConnectionArgs,
) -> SchemaResolver<'a> {
    let advise = || {
        if io::stderr().is_terminal() {
            say!(
                "if these records have a schema, add `--metadata HOST:9091` of their cluster to decode them"
            );
        }
    };
    SchemaResolver::new(connection).verifying(bootstrap.unverified(cluster, connection), advise)
}
