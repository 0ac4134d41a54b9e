//! `dmq job`: job queues, schedules and delay topics. Any broker can serve these requests.

mod calls;
mod command;
mod lease;
mod redrive;
mod render;
mod worker;

pub(crate) use command::JobCommand;
