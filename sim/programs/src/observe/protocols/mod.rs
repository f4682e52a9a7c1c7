//! Readers of what programs send each other.
//!
//! `conversation` recognises the protocol of a connection, and has one reader for each. `http` frames the messages that `web`
//! puts into words. `tables` and `keys` say what a `command` uses, and `mail` reads SMTP.

pub(crate) mod command;
pub(crate) mod conversation;
pub(crate) mod http;
mod keys;
mod lines;
pub(crate) mod mail;
pub(crate) mod multipart;
mod mysql;
mod postgres;
mod redis;
pub(crate) mod sql;
mod tables;
#[cfg(test)]
mod tests;
pub(crate) mod web;

pub(crate) use dacapo_harness::secrets;
