//! How to connect to a bus: address, certificates, token.

use dacapo_core::access::{Secret, SecretError};

use crate::driver::{BusAddress, BusAddressError, buses::Buses};
#[cfg(feature = "tls")]
use crate::driver::{BusConnect, TlsError, TlsRoots};

/// The environment variable with the token, for programs that are not given one explicitly.
pub const TOKEN_VARIABLE: &str = "DACAPO_TOKEN";

/// Opens connections to a bus.
#[cfg(feature = "tls")]
pub(crate) type Connector = BusConnect;
/// Opens connections to a bus.
#[cfg(not(feature = "tls"))]
pub(crate) type Connector = crate::driver::TcpConnect;

/// Why no connection to a bus is even attempted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReachError {
    /// The address is not valid.
    #[error(transparent)]
    Address(#[from] BusAddressError),
    /// The token is not valid.
    #[error("invalid token {source_name}: {error}")]
    Token {
        /// Where it came from.
        source_name: &'static str,
        /// What is wrong.
        #[source]
        error: SecretError,
    },
    /// The address requires TLS, and this program was built without it.
    #[error(
        "cannot use TLS for {authority}: this program was built without it; enable the feature `tls` of dacapo-service"
    )]
    NoTls {
        /// The bus, as `host:port`.
        authority: String,
    },
    /// TLS cannot be set up.
    #[cfg(feature = "tls")]
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// The settings that [`ServiceRunner`](crate::ServiceRunner) and [`Client`](crate::Client) share. They are checked when
/// these start.
#[derive(Clone, Default)]
pub(crate) struct ConnectOptions {
    pub(crate) url: String,
    pub(crate) token: Option<String>,
    #[cfg(feature = "tls")]
    pub(crate) roots: TlsRoots,
}

impl ConnectOptions {
    pub(crate) fn new(url: &str) -> Self {
        Self { url: url.to_owned(), ..Self::default() }
    }

    pub(crate) fn connector(&self) -> Result<Connector, ReachError> {
        self.connector_at(&self.url.parse()?)
    }

    /// Builds a connector for each bus, since the URL may name several.
    pub(crate) fn buses(&self) -> Result<Buses<Connector>, ReachError> {
        BusAddress::list(&self.url)?.iter().map(|at| self.connector_at(at)).collect::<Result<_, _>>().map(Buses::new)
    }

    #[cfg_attr(not(feature = "tls"), expect(clippy::unused_self, reason = "only TLS has settings"))]
    fn connector_at(&self, address: &BusAddress) -> Result<Connector, ReachError> {
        #[cfg(feature = "tls")]
        let connector = BusConnect::at(address, &self.roots)?;
        #[cfg(not(feature = "tls"))]
        let connector = if address.is_tls() {
            return Err(ReachError::NoTls { authority: address.authority().to_owned() });
        } else {
            Connector::new(address.authority())
        };
        Ok(connector)
    }

    /// The token, if there is one.
    pub(crate) fn secret(&self) -> Result<Option<Secret>, ReachError> {
        let (text, source_name) = match &self.token {
            Some(text) => (text.clone(), "from the program"),
            None => match std::env::var(TOKEN_VARIABLE) {
                Ok(text) if !text.trim().is_empty() => (text, "in DACAPO_TOKEN"),
                _ => return Ok(None),
            },
        };
        text.trim().parse().map(Some).map_err(|error| ReachError::Token { source_name, error })
    }
}
