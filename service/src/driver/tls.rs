//! Connects to the bus with or without TLS, depending on the scheme of its address.

use std::{
    fmt, fs, io,
    path::PathBuf,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use dacapo_core::text_file;
use dacapo_http::trust;
use rustls::{
    CertificateError, ClientConfig,
    client::danger::ServerCertVerifier,
    pki_types::{
        CertificateDer, ServerName,
        pem::{self, PemObject as _},
    },
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

use super::{address::BusAddress, connect::Connect};

/// The first bytes of a certificate in DER instead of PEM: a sequence whose length takes two bytes.
const DER_PREFIX: &[u8] = &[0x30, 0x82];

/// Why a bus cannot be reached over TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificates that are to be trusted cannot be read.
    #[error("{path}: {why}; give a PEM file of the certificates that sign the bus's")]
    Roots {
        /// The path of the file.
        path: String,
        /// What is wrong.
        why: String,
    },
    /// The system's trusted certificates are in none of the usual places.
    #[error("this system's trusted certificates were not found; name a file of those that sign the bus's")]
    NoRoots,
    /// The host is not a valid name for a certificate.
    #[error("{host:?} cannot be the name of a certificate; use the name or the address that is in it")]
    Name {
        /// What was given.
        host: String,
    },
    /// `rustls` has rejected the configuration.
    #[error("TLS cannot be set up: {0}")]
    Setup(#[from] rustls::Error),
}

/// Whose signatures are trusted.
#[derive(Debug, Clone, Default)]
pub enum TlsRoots {
    /// Those that the system trusts.
    #[default]
    System,
    /// Those in this PEM file, and no others. A bus whose own certificate is in it is trusted, too.
    File(PathBuf),
}

impl TlsRoots {
    /// Builds the configuration of a client that trusts these certificates.
    pub(crate) fn client_config(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let config = ClientConfig::builder_with_provider(trust::provider())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(self.verifier()?)
            .with_no_client_auth();
        Ok(Arc::new(config))
    }

    fn read(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let path = match self {
            Self::File(path) => path.as_path(),
            Self::System => trust::system_roots().ok_or(TlsError::NoRoots)?,
        };
        let to_error = |why: String| TlsError::Roots { path: path.display().to_string(), why };
        let bytes = fs::read(path).map_err(|error| to_error(error.to_string()))?;
        // What Windows calls a .cer is often one certificate without any text around it.
        if bytes.starts_with(DER_PREFIX) {
            return Ok(vec![CertificateDer::from(bytes)]);
        }
        let text = text_file::decode(&bytes).map_err(|error| to_error(error.to_string()))?;
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        let certificates = certificates.map_err(|error| match error {
            // The library's own message would show a list of bytes.
            pem::Error::MissingSectionEnd { .. } => to_error("a section has no end; give -----END a line".to_owned()),
            other => to_error(other.to_string()),
        })?;
        if certificates.is_empty() { Err(to_error("it holds no certificate".to_owned())) } else { Ok(certificates) }
    }

    fn verifier(&self) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
        let certificates = self.read()?;
        let to_error = |error: rustls::Error| match self {
            Self::File(path) => TlsError::Roots { path: path.display().to_string(), why: error.to_string() },
            Self::System => error.into(),
        };
        match self {
            Self::File(_) => trust::named(certificates),
            Self::System => trust::by_system(certificates),
        }
        .map_err(to_error)
    }
}

/// Reaches the bus over TCP, with TLS or without.
#[derive(Clone)]
pub struct BusConnect {
    address: String,
    /// The `Host` header. It has no port if that is the scheme's default, as browsers write it.
    host: String,
    tls: Option<(ServerName<'static>, TlsConnector)>,
}

impl BusConnect {
    /// Connects to the bus at this address. The certificates are read only if the address asks for TLS.
    pub fn at(address: &BusAddress, roots: &TlsRoots) -> Result<Self, TlsError> {
        if address.is_tls() { Self::tls(address.authority(), roots) } else { Ok(Self::plain(address.authority())) }
    }

    /// The bus at this `host:port`, in plain text.
    pub fn plain(address: impl Into<String>) -> Self {
        let address = address.into();
        Self { host: without_port(&address, ":80"), address, tls: None }
    }

    /// The bus at this `host:port`, whose certificate bears the host and is signed by one of these.
    pub fn tls(address: impl Into<String>, roots: &TlsRoots) -> Result<Self, TlsError> {
        let address = address.into();
        let tls = Some((server_name(&address)?, TlsConnector::from(roots.client_config()?)));
        Ok(Self { host: without_port(&address, ":443"), address, tls })
    }
}

fn server_name(address: &str) -> Result<ServerName<'static>, TlsError> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').trim_end_matches('.').to_owned();
    ServerName::try_from(host.clone()).map_err(|_| TlsError::Name { host })
}

fn without_port(address: &str, port: &str) -> String {
    address.strip_suffix(port).unwrap_or(address).to_owned()
}

/// Adds advice to the error of a failed handshake, if there is any for that error.
fn with_advice(error: io::Error) -> io::Error {
    let help = match error.get_ref().and_then(|error| error.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::NotValidForNameContext { .. })) => {
            "reach the bus by a name that is in its certificate"
        }
        Some(rustls::Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => "give the bus a new one",
        Some(rustls::Error::InvalidCertificate(_)) => {
            "to trust the bus, name its certificate, or the one that signed it (`--tls-ca FILE`, or `tls_ca` in Rust)"
        }
        Some(rustls::Error::InvalidMessage(_)) => "no TLS is spoken there; try http:// instead of https://",
        _ => return error,
    };
    io::Error::new(error.kind(), format!("{error}; {help}"))
}

impl fmt::Debug for BusConnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BusConnect")
            .field("address", &self.address)
            .field("tls", &self.tls.is_some())
            .finish_non_exhaustive()
    }
}

impl Connect for BusConnect {
    type Io = BusStream;

    async fn connect(&self) -> io::Result<BusStream> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        match &self.tls {
            None => Ok(BusStream::Plain(stream)),
            Some((name, connector)) => {
                let stream = connector.connect(name.clone(), stream).await.map_err(with_advice)?;
                Ok(BusStream::Tls(Box::new(stream)))
            }
        }
    }

    fn host(&self) -> &str {
        &self.host
    }

    fn redirected(&self, to: &BusAddress) -> io::Result<Self> {
        to.check_redirect(self.tls.is_some())?;
        let address = to.authority().to_owned();
        let Some((_, connector)) = &self.tls else { return Ok(Self::plain(address)) };
        let tls = Some((server_name(&address).map_err(io::Error::other)?, connector.clone()));
        Ok(Self { host: without_port(&address, ":443"), address, tls })
    }
}

/// A connection to the bus.
#[derive(Debug)]
pub enum BusStream {
    /// In plain text.
    Plain(TcpStream),
    /// In TLS.
    Tls(Box<TlsStream<TcpStream>>),
}

/// Makes the same call on the plain or the TLS stream.
macro_rules! whichever {
    ($self:ident, $stream:ident => $call:expr) => {
        match $self.get_mut() {
            BusStream::Plain($stream) => $call,
            BusStream::Tls($stream) => $call,
        }
    };
}

impl AsyncRead for BusStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        whichever!(self, stream => Pin::new(stream).poll_read(context, buffer))
    }
}

impl AsyncWrite for BusStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        whichever!(self, stream => Pin::new(stream).poll_write(context, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        whichever!(self, stream => Pin::new(stream).poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        whichever!(self, stream => Pin::new(stream).poll_shutdown(context))
    }
}
