//! Which certificates of a server are trusted.
//!
//! Rustls trusts a certificate that a trusted one has signed. A self-signed one from `openssl req -x509` is both a CA's and a
//! server's certificate, which rustls refuses even if the user has named it as trusted. Here, a server that presents exactly
//! a certificate that the user has named is trusted, if it has the server's name and has not expired. That is the only
//! exception: certificates that a named one has signed get the usual checks.

use std::{path::Path, sync::Arc};

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{CryptoProvider, ring},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use webpki::EndEntityCert;

/// The attribute `commonName` of a subject, as DER.
const COMMON_NAME: &[u8] = &[0x06, 0x03, 0x55, 0x04, 0x03];

/// Where systems keep the certificates that they trust.
const SYSTEM_ROOTS: &[&str] =
    &["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"];

/// The file of the certificates that this system trusts.
pub fn system_roots() -> Option<&'static Path> {
    SYSTEM_ROOTS.iter().map(Path::new).find(|path| path.exists())
}

/// The crypto provider that all clients use.
#[expect(
    deprecated,
    reason = "the provider with post-quantum ciphers is a large build in C, which every user's test would compile"
)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Trusts what the system's root certificates have signed. Roots that are too old to be parsed are left out.
pub fn by_system(certificates: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    Ok(webpki_verifier(roots)?)
}

/// Trusts what these certificates have signed, and also these certificates themselves.
pub fn named(certificates: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in &certificates {
        roots.add(certificate.clone())?;
    }
    Ok(Arc::new(NamedCertVerifier { inner: webpki_verifier(roots)?, certificates }))
}

fn webpki_verifier(roots: RootCertStore) -> Result<Arc<WebPkiServerVerifier>, Error> {
    let built = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
    built.map_err(|error| Error::General(error.to_string()))
}

#[derive(Debug)]
struct NamedCertVerifier {
    inner: Arc<WebPkiServerVerifier>,
    certificates: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for NamedCertVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.inner.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        let is_named = self.certificates.iter().any(|named| named == certificate);
        match &verified {
            Err(Error::InvalidCertificate(error)) if is_named && is_harmless_if_named(error) => {
                verify_name(certificate, name)
            }
            _ => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

/// Whether an error is harmless for a certificate that the user has named: its issuer is unknown, it is also a CA's
/// certificate, or it has no list of names. Rustls checks expiry first, so these errors imply that it has not expired.
fn is_harmless_if_named(error: &CertificateError) -> bool {
    match error {
        CertificateError::UnknownIssuer => true,
        CertificateError::NotValidForNameContext { presented, .. } => presented.is_empty(),
        CertificateError::Other(other) => {
            matches!(other.0.downcast_ref::<webpki::Error>(), Some(webpki::Error::CaUsedAsEndEntity))
        }
        _ => false,
    }
}

/// Checks that a certificate has the server's name: in its list of names or, if it has no such list, as its subject,
/// which is all that `-subj /CN=localhost` sets.
fn verify_name(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<ServerCertVerified, Error> {
    let refused = match verify_server_name(&ParsedCertificate::try_from(certificate)?, name) {
        Ok(()) => return Ok(ServerCertVerified::assertion()),
        Err(refused) => refused,
    };
    let Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) = refused else {
        return Err(refused);
    };
    let subject = common_name(certificate).filter(|_| presented.is_empty());
    if subject.as_ref().is_some_and(|subject| subject.eq_ignore_ascii_case(&expected.to_str())) {
        return Ok(ServerCertVerified::assertion());
    }
    let presented = if presented.is_empty() { subject.into_iter().collect() } else { presented };
    Err(CertificateError::NotValidForNameContext { expected, presented }.into())
}

/// The common name of the certificate's subject. In DER, the attribute's id is followed by a byte for the kind of string,
/// a byte for its length, and the text.
fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    let subject = certificate.subject();
    let at = subject.windows(COMMON_NAME.len()).position(|part| part == COMMON_NAME)? + COMMON_NAME.len();
    let (length, text) = subject.get(at + 1..)?.split_first()?;
    String::from_utf8(text.get(..usize::from(*length))?.to_vec()).ok()
}
