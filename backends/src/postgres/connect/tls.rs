//! `sslmode`, `sslrootcert`, `sslcert` and `sslkey`, with the meanings that libpq gives them.

use std::{
    env,
    fmt::Display,
    path::{Path, PathBuf},
    sync::Arc,
};

use dacapo_core::store::StoreError;
use dacapo_http::trust;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::{self, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, ServerName, UnixTime},
};
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::Address;
use crate::tls;

/// `sslmode`, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disable,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

impl Mode {
    pub(super) fn of(address: &Address) -> Result<Self, &'static str> {
        match (address.parameter("sslmode"), trusts_system(address)) {
            (Some("verify-full"), _) | (None, true) => Ok(Self::VerifyFull),
            (_, true) => Err("anybody can get a certificate that sslrootcert=system trusts; use sslmode=verify-full"),
            (Some("disable"), _) => Ok(Self::Disable),
            (None | Some("allow" | "prefer"), _) => Ok(Self::Prefer),
            (Some("require"), _) => Ok(Self::Require),
            (Some("verify-ca"), _) => Ok(Self::VerifyCa),
            _ => Err("sslmode is unknown; use disable, allow, prefer, require, verify-ca or verify-full"),
        }
    }
}

fn trusts_system(address: &Address) -> bool {
    address.parameter("sslrootcert") == Some("system")
}

/// Reads the files as they are now, so that a renewed certificate needs no restart.
pub(super) fn connector(address: &Address) -> Result<(SslMode, MakeRustlsConnect), StoreError> {
    let mode = Mode::of(address).map_err(mistake)?;
    let file = |parameter, default| {
        let default = || Some(env::home_dir()?.join(".postgresql").join(default)).filter(|path| path.exists());
        address.parameter(parameter).map(PathBuf::from).or_else(default).filter(|_| mode != Mode::Disable)
    };
    let certificates = |path: &Path| tls::certificates(path).map_err(mistake);
    let signers = match file("sslrootcert", "root.crt") {
        Some(_) if trusts_system(address) => {
            let path = trust::system_roots().ok_or_else(|| mistake("this system's certificates were not found"))?;
            Some(trust::by_system(certificates(path)?).map_err(mistake)?)
        }
        Some(path) => Some(trust::named(certificates(&path)?).map_err(mistake)?),
        None if mode >= Mode::VerifyCa => {
            return Err(mistake("no certificate is trusted; add sslrootcert=FILE or sslrootcert=system"));
        }
        None => None,
    };
    let provider = trust::provider();
    let verifier = Verifier { signers, mode, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(mistake)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match (file("sslcert", "postgresql.crt"), file("sslkey", "postgresql.key")) {
        (Some(own), Some(key)) => builder
            .with_client_auth_cert(certificates(&own)?, tls::private_key(&key).map_err(mistake)?)
            .map_err(mistake)?,
        (Some(_), None) => return Err(mistake("the client's certificate has no key; add sslkey=FILE")),
        (None, _) => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    let mode = match mode {
        Mode::Disable => SslMode::Disable,
        Mode::Prefer => SslMode::Prefer,
        _ => SslMode::Require,
    };
    Ok((mode, MakeRustlsConnect::new(config)))
}

fn mistake(why: impl Display) -> StoreError {
    StoreError::NotAStore(format!("TLS to the database cannot be set up: {why}"))
}

/// Checks as much of the server's certificate as the mode asks for.
#[derive(Debug)]
struct Verifier {
    signers: Option<Arc<dyn ServerCertVerifier>>,
    mode: Mode,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(signers) = &self.signers else { return Ok(ServerCertVerified::assertion()) };
        match signers.verify_server_cert(certificate, intermediates, name, ocsp_response, now) {
            // The name is looked at last, when all else is in order.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.mode < Mode::VerifyFull => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
