//! Which certificates of a server are trusted.
//!
//! The library trusts those that a trusted certificate has signed. What `openssl req -x509` makes is its own signer and
//! its own server at once, and no authority's certificate may be a server's, so the library refuses it even when it was
//! named. Here, a server that shows exactly a certificate that a person has named is trusted, if it bears the server's name
//! and its time is not over. Nothing else is: what such a certificate has signed must be in order as ever.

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

/// The cryptography of all clients.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Trusts what these have signed. A system trusts some that are too old for us; they are left out.
pub fn by_system(certificates: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    Ok(signed_by(roots)?)
}

/// Trusts what these have signed, and these themselves.
pub fn named(certificates: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let mut roots = RootCertStore::empty();
    for certificate in &certificates {
        roots.add(certificate.clone())?;
    }
    Ok(Arc::new(NamedCertVerifier { signed: signed_by(roots)?, certificates }))
}

fn signed_by(roots: RootCertStore) -> Result<Arc<WebPkiServerVerifier>, Error> {
    let built = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
    built.map_err(|error| Error::General(error.to_string()))
}

#[derive(Debug)]
struct NamedCertVerifier {
    signed: Arc<WebPkiServerVerifier>,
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
        let verified = self.signed.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        let is_named = self.certificates.iter().any(|named| named == certificate);
        match &verified {
            Err(Error::InvalidCertificate(error)) if is_named && is_settled_by_naming(error) => {
                bears(certificate, name)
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
        self.signed.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.signed.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.signed.supported_verify_schemes()
    }
}

/// Whether nothing is wrong but who has signed it (nobody who is trusted, or an authority that is a server as well), or
/// that it has no list of names. The library says so only of certificates whose time is not over: that is what it looks
/// at first.
fn is_settled_by_naming(error: &CertificateError) -> bool {
    match error {
        CertificateError::UnknownIssuer => true,
        CertificateError::NotValidForNameContext { presented, .. } => presented.is_empty(),
        CertificateError::Other(other) => {
            matches!(other.0.downcast_ref::<webpki::Error>(), Some(webpki::Error::CaUsedAsEndEntity))
        }
        _ => false,
    }
}

/// Whether a certificate bears the server's name: in its list of names or, where it has no such list, as its subject,
/// which is all that `-subj /CN=localhost` says.
fn bears(certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<ServerCertVerified, Error> {
    let refused = match verify_server_name(&ParsedCertificate::try_from(certificate)?, name) {
        Ok(()) => return Ok(ServerCertVerified::assertion()),
        Err(refused) => refused,
    };
    let Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) = refused else {
        return Err(refused);
    };
    let subject = subject(certificate).filter(|_| presented.is_empty());
    if subject.as_ref().is_some_and(|subject| subject.eq_ignore_ascii_case(&expected.to_str())) {
        return Ok(ServerCertVerified::assertion());
    }
    let presented = if presented.is_empty() { subject.into_iter().collect() } else { presented };
    Err(CertificateError::NotValidForNameContext { expected, presented }.into())
}

/// The common name of the certificate's subject. In DER, it follows its attribute's number: a byte that says which kind
/// of text it is, its length, the text.
fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = EndEntityCert::try_from(certificate).ok()?;
    let subject = certificate.subject();
    let at = subject.windows(COMMON_NAME.len()).position(|part| part == COMMON_NAME)? + COMMON_NAME.len();
    let (length, text) = subject.get(at + 1..)?.split_first()?;
    String::from_utf8(text.get(..usize::from(*length))?.to_vec()).ok()
}
