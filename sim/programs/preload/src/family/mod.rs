//! The process tree of a host. Each process is a real one, and a child of the supervisor. The ids, parents, groups and users
//! that programs see exist only in the [`Life`](crate::life::Life).

pub(crate) mod command;
pub(crate) mod ends;
pub(crate) mod exec;
pub(crate) mod fork;
pub(crate) mod groups;
pub(crate) mod users;
