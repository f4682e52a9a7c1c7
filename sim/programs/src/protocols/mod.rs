//! Readers of what programs send each other.
//!
//! `conversation` recognises the protocol of a connection, and has one reader for each. `http` frames the messages that `web`
//! puts into words.

pub(crate) mod conversation;
pub(crate) mod http;
mod lines;
pub(crate) mod multipart;
mod mysql;
mod postgres;
mod redis;
pub(crate) mod secrets;
pub(crate) mod sql;
#[cfg(test)]
mod tests;
mod web;
