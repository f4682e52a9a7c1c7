//! `rediss://` in a build without TLS: it is refused.

use std::{io, net::TcpStream, path::Path};

use super::connection::Socket;

/// Cannot be made.
pub(super) enum Tls {}

impl Tls {
    pub(super) fn new(_host: &str, _tls_ca: Option<&Path>) -> io::Result<Self> {
        Err(io::Error::other("rediss:// needs the feature `tls` of dacapo-service"))
    }

    pub(super) fn connect(&self, _tcp: impl Fn() -> io::Result<TcpStream>) -> io::Result<Box<dyn Socket>> {
        match *self {}
    }
}
