//! The partition counts and the assignor of streams groups, compared with Kafka's classes on
//! generated cases. `DMQ_STREAMS_CASES` sets the number of cases of each test.

mod assignments;
mod topologies;

use std::{
    io::{BufRead, BufReader, Write},
    ops::RangeInclusive,
    process::{Child, ChildStdout, Command, Stdio},
};

use serde_json::Value;

fn cases() -> u64 {
    std::env::var("DMQ_STREAMS_CASES").map_or(2_000, |count| count.parse().unwrap())
}

/// `StreamsJudge.java`, which describes the requests.
struct Judge {
    process: Child,
    answers: BufReader<ChildStdout>,
}

impl Judge {
    fn start() -> Self {
        let mut command = Command::new(crate::scripts::directory().join("compat/streams-judge/run.sh"));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Self { answers: BufReader::new(process.stdout.take().unwrap()), process }
    }

    fn ask(&mut self, request: &Value) -> Value {
        self.process.stdin.as_mut().unwrap().write_all(format!("{request}\n").as_bytes()).unwrap();
        let mut answer = String::new();
        self.answers.read_line(&mut answer).unwrap();
        serde_json::from_str(&answer).unwrap_or_else(|_| panic!("the answer to {request} is `{answer}`"))
    }

    fn stop(mut self) {
        assert!(self.process.wait().unwrap().success());
    }
}

/// SplitMix64. The cases of a seed must not change with the version of a library, because the tests
/// have thresholds.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn between(&mut self, range: RangeInclusive<i32>) -> i32 {
        range.start() + self.below(range.clone().count()) as i32
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}
