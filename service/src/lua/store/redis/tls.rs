//! TLS for `rediss://`.

use std::{
    io,
    net::TcpStream,
    path::{Path, PathBuf},
    sync::Arc,
};

use rustls::{ClientConfig, ClientConnection, StreamOwned, pki_types::ServerName};

use super::connection::Socket;
use crate::driver::TlsRoots;

/// Names the certificates to trust instead of the system's, as for programs that use OpenSSL.
const ROOTS_VARIABLE: &str = "SSL_CERT_FILE";

/// The name that the server's certificate must bear, and who may have signed it.
pub(super) struct Tls {
    name: ServerName<'static>,
    /// One for each source of trust, since the file of `--tls-ca` may be meant only for the bus.
    configs: Vec<Arc<ClientConfig>>,
}

impl Tls {
    pub(super) fn new(host: &str, tls_ca: Option<&Path>) -> io::Result<Self> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let usual = std::env::var_os(ROOTS_VARIABLE).map(PathBuf::from).map_or(TlsRoots::System, TlsRoots::File);
        let first = tls_ca.map_or_else(|| usual.clone(), |path| TlsRoots::File(path.to_owned()));
        let mut configs = vec![first.client_config().map_err(io::Error::other)?];
        configs.extend(tls_ca.and_then(|_| usual.client_config().ok()));
        Ok(Self { name, configs })
    }

    pub(super) fn connect(&self, tcp: impl Fn() -> io::Result<TcpStream>) -> io::Result<Box<dyn Socket>> {
        let mut refusal = None;
        for config in &self.configs {
            let mut tcp = tcp()?;
            let mut tls = ClientConnection::new(Arc::clone(config), self.name.clone()).map_err(io::Error::other)?;
            let Err(error) = tls.complete_io(&mut tcp) else { return Ok(Box::new(StreamOwned::new(tls, tcp))) };
            match error.get_ref().and_then(|error| error.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(_)) => refusal.get_or_insert(error.to_string()),
                _ => return Err(error),
            };
        }
        Err(io::Error::other(format!(
            "{}; its certificate must bear its host name, and be trusted by the system, --tls-ca FILE or {ROOTS_VARIABLE}",
            refusal.unwrap_or_default()
        )))
    }
}
