//! Parsers for the protocols that programs speak to each other. A `way` is a direction: 0 from the caller, and 1 to it.
//!
//! `conversation` recognises the protocol of a connection, and picks its reader. Every reader returns a typed `message`.
//! `http` splits the byte stream into messages for `web`, and `mail` reads SMTP.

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

pub(crate) use dacapo_harness::plans::secrets;
