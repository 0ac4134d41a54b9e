//! `dmq-lab`: drills and benchmarks for the development of DistributedMQ.

fn main() -> std::process::ExitCode {
    runtime::parent::die_with_parent();
    lab::commands::run()
}
