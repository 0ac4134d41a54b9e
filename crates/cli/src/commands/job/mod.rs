//! `dmq job`: job queues, schedules and delay topics. Any broker can serve these requests.

mod advice;
mod calls;
mod command;
mod lease;
mod redrive;
mod render;
mod wait;
mod worker;

pub(crate) use command::JobCommand;
