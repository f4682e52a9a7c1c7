//! The certificate authority of a simulation. It signs the certificates of the services that mock public host names.
//!
//! Keys and signatures are the same on every machine, so that runs repeat. So the keys are no secret, and only simulated
//! hosts ever trust them.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyUsagePurpose};
use ring::{
    rand::SecureRandom,
    signature::{ECDSA_P256_SHA256_ASN1_SIGNING as ALGORITHM, EcdsaKeyPair, KeyPair as _},
};

use crate::system::HostSpec;

/// Where each host has the authority's certificate.
pub(crate) const CA_FILE: &str = "/etc/dacapo/ca.pem";
const JAVA_FILE: &str = "/etc/dacapo/ca.jks";

/// The system's CA bundles. They are replaced, since no server in a simulation has a certificate from a real authority.
const BUNDLES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];

/// The environment variables that name a CA bundle, for libraries that may ship their own.
#[rustfmt::skip]
pub(crate) const VARIABLES: [&str; 8] = [
    "AWS_CA_BUNDLE", "CURL_CA_BUNDLE", "DENO_CERT", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "HTTPLIB2_CA_CERTS", "NODE_EXTRA_CA_CERTS",
    "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE",
];

/// The message of each `expect` here: the reason why it cannot fail.
const FIXED: &str = "the keys are constant, and names are checked when they are read";

/// Whether any of these hosts mocks a public name.
pub(crate) fn is_needed(hosts: &[HostSpec]) -> bool {
    hosts.iter().any(|host| !host.network.public_names.is_empty())
}

/// Makes a host trust the authority. A host that mocks public names also gets its certificate and key.
pub(crate) fn install_certificates(HostSpec { program, .. }: &mut HostSpec) {
    let ca = ca_params().self_signed(&Key::for_ca()).expect(FIXED);
    let bundles = [CA_FILE].iter().chain(&BUNDLES).map(PathBuf::from).chain(program.network.ca_files.clone());
    program.files.extend(bundles.map(|file| (file, pem("CERTIFICATE", ca.der()))));
    program.files.push((JAVA_FILE.into(), java_store(ca.der())));
    if !program.network.public_names.is_empty() {
        program
            .files
            .push(("/etc/dacapo/cert.pem".into(), pem("CERTIFICATE", &certificate(&program.network.public_names))));
        program.files.push(("/etc/dacapo/key.pem".into(), pem("PRIVATE KEY", &Key::for_server().pkcs8)));
    }
    for name in VARIABLES {
        if program.variables.iter().all(|(variable, _)| variable != name) {
            program.variables.push((name.to_owned(), CA_FILE.to_owned()));
        }
    }
    let (name, option) = ("JAVA_TOOL_OPTIONS", format!("-Djavax.net.ssl.trustStore={JAVA_FILE}"));
    match program.variables.iter_mut().find(|(variable, _)| variable == name) {
        Some((_, value)) => *value = format!("{option} {value}"),
        None => program.variables.push((name.to_owned(), option)),
    }
}

/// Returns a certificate for these names, in DER. It is valid at every date of a run.
pub(crate) fn certificate(names: &[String]) -> Vec<u8> {
    let mut leaf = CertificateParams::new(names).expect(FIXED);
    leaf.distinguished_name.push(DnType::CommonName, "Dacapo stand-in");
    leaf.use_authority_key_identifier_extension = true;
    leaf.is_ca = IsCa::ExplicitNoCa;
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    leaf.signed_by(&Key::for_server(), &Issuer::new(ca_params(), Key::for_ca())).expect(FIXED).der().to_vec()
}

fn ca_params() -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "Dacapo simulation: never trust elsewhere");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
}

/// Returns a "random" source that yields only this byte.
#[expect(deprecated, reason = "the trait is sealed, and `ring` has no other source that repeats")]
pub(crate) fn fixed_rng(byte: u8) -> impl SecureRandom {
    ring::test::rand::FixedByteRandom { byte }
}

/// An ECDSA key on P-256, which every client supports.
#[derive(Debug)]
pub(crate) struct Key {
    pair: EcdsaKeyPair,
    pkcs8: Vec<u8>,
}

impl Key {
    fn for_ca() -> Self {
        Self::from_seed(1)
    }

    pub(crate) fn for_server() -> Self {
        Self::from_seed(2)
    }

    fn from_seed(byte: u8) -> Self {
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ALGORITHM, &fixed_rng(byte)).expect(FIXED).as_ref().to_vec();
        Self { pair: EcdsaKeyPair::from_pkcs8(&ALGORITHM, &pkcs8, &fixed_rng(byte)).expect(FIXED), pkcs8 }
    }

    pub(crate) fn signature(&self, message: &[u8]) -> Option<Vec<u8>> {
        // Once in four billion times, a fixed nonce cannot sign a message, so up to three are tried.
        (1..4).find_map(|byte| self.pair.sign(&fixed_rng(byte), message).ok()).map(|it| it.as_ref().to_vec())
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signature(message).ok_or(rcgen::Error::RingUnspecified)
    }
}

fn pem(label: &str, der: &[u8]) -> Vec<u8> {
    let lines: Vec<String> = der.chunks(48).map(|line| BASE64_STANDARD.encode(line)).collect();
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n")).into()
}

/// Builds a JKS trust store with one certificate. Without a password, Java does not check the store's digest.
fn java_store(der: &[u8]) -> Vec<u8> {
    // The layout: magic, version, number of entries; the entry's tag (2 is a trusted certificate), alias, date, type and
    // certificate; the digest. A string has its length in two bytes before it, and the certificate in four.
    let (magic, version, entries, trusted, date, digest) = (0xfeed_feed, 2, 1, 2, [0; 8], [0; 20]);
    let head = [magic, version, entries, trusted].map(u32::to_be_bytes);
    [head.as_flattened(), b"\0\x06dacapo", &date, b"\0\x05X.509", &(der.len() as u32).to_be_bytes(), der, &digest]
        .concat()
}
