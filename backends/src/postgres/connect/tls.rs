//! TLS for the database: `sslmode`, `sslrootcert`, `sslcert` and `sslkey`, with the meanings that libpq gives them.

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
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    version::{TLS12, TLS13},
};
use tokio_postgres::config::SslMode;
use tokio_postgres_rustls::MakeRustlsConnect;
use x509_cert::der::{Decode as _, Encode as _};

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
        let is = |name, value: &str| address.parameter(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
        let named = match (address.parameter("sslmode"), trusts_system(address)) {
            (Some("verify-full"), _) | (None, true) => Self::VerifyFull,
            (_, true) => {
                return Err("anybody can get a certificate that sslrootcert=system trusts; use sslmode=verify-full");
            }
            (Some("disable"), _) => Self::Disable,
            (None | Some("allow" | "prefer"), _) => Self::Prefer,
            (Some("require"), _) => Self::Require,
            (Some("verify-ca"), _) => Self::VerifyCa,
            _ => return Err("sslmode is unknown; use disable, allow, prefer, require, verify-ca or verify-full"),
        };
        // In libpq these replace an earlier `sslmode`, or its variable. Here they never weaken it.
        if is("ssl", "true") || is("requiressl", "1") {
            Ok(named.max(Self::Require))
        } else if is("requiressl", "0") {
            Ok(named.max(Self::Prefer))
        } else {
            Ok(named)
        }
    }
}

fn trusts_system(address: &Address) -> bool {
    address.parameter("sslrootcert") == Some("system")
}

/// Reads the files as they are now, so that a renewed certificate needs no restart.
pub(super) fn connector(address: &Address) -> Result<(SslMode, MakeRustlsConnect), StoreError> {
    let mode = Mode::of(address).map_err(mistake)?;
    // The file that a parameter names, or else the default one in `~/.postgresql` if it exists. None without TLS.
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
    if signers.is_some() && !trusts_system(address) && file("sslcrl", "root.crl").is_some() {
        return Err(mistake(
            "~/.postgresql/root.crl demands that revocations are checked, which Dacapo cannot do; move it away",
        ));
    }
    let is = |name, value: &str| address.parameter(name).is_some_and(|it| it.eq_ignore_ascii_case(value));
    let versions =
        [(&TLS12, is("ssl_min_protocol_version", "TLSv1.3")), (&TLS13, is("ssl_max_protocol_version", "TLSv1.2"))];
    let versions: Vec<_> = versions.into_iter().filter(|(_, is_excluded)| !is_excluded).map(|(it, _)| it).collect();
    let provider = trust::provider();
    let verifier = Verifier { signers, mode, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions)
        .map_err(mistake)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let client_cert = file("sslcert", "postgresql.crt").filter(|_| !is("sslcertmode", "disable"));
    let mut config = match (client_cert, file("sslkey", "postgresql.key")) {
        (Some(client_cert), Some(key)) => builder
            .with_client_auth_cert(certificates(&client_cert)?, tls::private_key(&key).map_err(mistake)?)
            .map_err(mistake)?,
        (Some(_), None) => return Err(mistake("the client's certificate has no key; add sslkey=FILE")),
        (None, _) => builder.with_no_client_auth(),
    };
    config.enable_sni = !is("sslsni", "0");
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

/// The key of an X.509 version 1 certificate, as PostgreSQL's manual creates them. `rustls` reads only version 3.
fn v1_public_key(certificate: &CertificateDer<'_>) -> Option<SubjectPublicKeyInfoDer<'static>> {
    let read = x509_cert::Certificate::from_der(certificate).ok()?.tbs_certificate;
    (read.version == x509_cert::Version::V1).then(|| read.subject_public_key_info.to_der().ok().map(Into::into))?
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
            // The name is checked last, so this error means that everything else is valid.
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
        let Some(key) = v1_public_key(certificate) else {
            return crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms);
        };
        let key = webpki::RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signature.scheme);
        let is_signed = schemes
            .flat_map(|(_, all)| *all)
            .any(|it| key.verify_signature(*it, message, signature.signature()).is_ok());
        if is_signed { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match v1_public_key(certificate) {
            Some(key) => crypto::verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms),
            None => crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
