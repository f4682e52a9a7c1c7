//! Readers of what programs send each other.
//!
//! `conversation` recognises the protocol of a connection, and has one reader for each. Each returns a typed `message`. `http`
//! frames the messages of `web`, and `mail` reads SMTP.

pub(crate) mod conversation;
pub(crate) mod http;
mod lines;
pub(crate) mod mail;
pub(crate) mod message;
pub(crate) mod multipart;
mod mysql;
mod postgres;
pub(super) mod redis;
pub(crate) mod web;

pub(crate) use dacapo_harness::secrets;
