//! Arguments and output of `dmq node profile`.

use std::{
    fs,
    io::{self, Write},
    path::PathBuf,
    str::FromStr,
};

use clap::Args;
use common::ClusterMember;
use local_cluster::process_search::find_started;
use operations::profiler::{FunctionShare, Profile, sample_stacks};
use settings::Quantity;

use crate::{
    Dmq,
    exit::Failure,
    output::{Format, Render, Table, say},
};

/// The options of `dmq node profile`.
#[derive(Debug, Args)]
pub(crate) struct ProfileArgs {
    /// The process on this machine: `broker-101`, `metadata-1` or a process id
    #[arg(value_name = "PROCESS")]
    target: Target,
    /// Duration in seconds
    #[arg(long, default_value_t = 10, value_name = "TIME")]
    #[arg(value_parser = Quantity::Seconds.parser::<u16>(1..=60))]
    seconds: u16,
    /// Also write all stacks to this file, for flame graph viewers such as speedscope.app
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The process to profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    Member(ClusterMember),
    Pid(u32),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(pid) => Ok(Self::Pid(pid)),
            Err(_) => text.parse().map(Self::Member).map_err(|_| {
                format!("`{text}` is not a process; use `broker-<id>`, `metadata-<id>` or a process id")
            }),
        }
    }
}

impl Target {
    fn pid(self) -> Result<u32, Failure> {
        let member = match self {
            Self::Pid(pid) => return Ok(pid),
            Self::Member(member) => member,
        };
        let found = find_started(member);
        match found.as_slice() {
            [pid] => Ok(*pid),
            [] => Err(Failure::failed(format!("{member} is not running on this machine"))),
            _ => Err(Failure::usage(format!(
                "{member} matches {} processes on this machine; use one of the process ids {found:?}",
                found.len()
            ))),
        }
    }
}

impl ProfileArgs {
    pub(crate) async fn run(self, output: Format) -> Result<(), Failure> {
        let pid = self.target.pid()?;
        say!("profiling process {pid} for {} s", self.seconds);
        let stacks = sample_stacks(pid, self.seconds).await?;
        if let Some(path) = &self.out {
            let lines: String = stacks.iter().map(|(stack, count)| format!("{stack} {count}\n")).collect();
            let written = fs::write(path, lines);
            written.map_err(|error| Failure::failed(format!("cannot write {}: {error}", path.display())))?;
        }
        output.emit(&Profile::new(&stacks))
    }
}

impl Render<Dmq> for Profile {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        if self.samples == 0 {
            return writeln!(out, "The process did not use the CPU.");
        }
        let mut table = Table::new(["SELF", "TOTAL", "FUNCTION"]);
        for FunctionShare { function, self_percent, total_percent } in &self.functions {
            table.row([format!("{self_percent:.1} %"), format!("{total_percent:.1} %"), function.clone()]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use common::BrokerId;

    use super::*;

    #[test]
    fn functions_are_listed_by_their_own_time() {
        let stacks =
            [("log;read", 1), ("worker;main;broker::append", 1), ("worker;main;broker::append;memcpy", 2)];
        let stacks = BTreeMap::from(stacks.map(|(stack, count)| (stack.to_owned(), count)));
        let mut out = Vec::new();
        Profile::new(&stacks).render(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[1], "50.0 %  50.0 %  memcpy");
        assert_eq!(lines[2], "25.0 %  75.0 %  broker::append");
        assert_eq!(lines[4], "0.0 %   75.0 %  main");
    }

    #[test]
    fn processes_have_names_or_ids() {
        assert_eq!("broker-101".parse::<Target>(), Ok(Target::Member(ClusterMember::Broker(BrokerId(101)))));
        assert_eq!("4711".parse::<Target>(), Ok(Target::Pid(4711)));
        assert!("broker".parse::<Target>().is_err());
    }
}
