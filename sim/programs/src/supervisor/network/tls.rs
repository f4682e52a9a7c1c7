//! Terminates TLS for a mock that has a public name and speaks no TLS itself. TLS ends right at the caller's socket, so plain
//! bytes travel, with all faults, and the handshake takes no time. Nothing in it is random, so that runs repeat.

use std::{
    io::{Read as _, Write as _},
    sync::Arc,
};

use ring::agreement::{self, EphemeralPrivateKey, PublicKey, UnparsedPublicKey};
use rustls::{
    Error, NamedGroup, PeerMisbehaved, ServerConfig, ServerConnection, SignatureAlgorithm, SignatureScheme,
    crypto::{ActiveKeyExchange, CryptoProvider, GetRandomFailed, SecureRandom, SharedSecret, SupportedKxGroup},
    server::{ClientHello, NoServerSessionStorage, ResolvesServerCert},
    sign::{CertifiedKey, Signer, SigningKey},
};

use crate::authority::{self, Key};

static GROUPS: [Group; 2] =
    [Group(NamedGroup::X25519, &agreement::X25519), Group(NamedGroup::secp256r1, &agreement::ECDH_P256)];

/// The server's side of one connection.
#[derive(Debug)]
pub(super) struct Tls {
    session: ServerConnection,
    /// The caller has sent `close_notify`, or the session has failed.
    pub(super) is_over: bool,
    has_sent: bool,
}

impl Tls {
    /// A caller that sends no server name gets a certificate for `names`.
    pub(super) fn new(names: &[String]) -> Result<Self, Error> {
        let kx_groups = GROUPS.iter().map(|group| group as &dyn SupportedKxGroup).collect();
        #[expect(deprecated, reason = "a simulation needs handshakes that repeat, and none that are secure")]
        let provider =
            CryptoProvider { kx_groups, secure_random: &Constant, ..rustls::crypto::ring::default_provider() };
        let mut config = ServerConfig::builder_with_provider(provider.into())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(Names(names.to_vec())));
        (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        // Only a caller that offers nothing else, such as a gRPC client, gets HTTP/2.
        config.alpn_protocols = ["http/1.1", "http/1.0", "h2"].map(Vec::from).into();
        let mut session = ServerConnection::new(config.into())?;
        session.set_buffer_limit(None);
        Ok(Self { session, is_over: false, has_sent: false })
    }

    /// Decrypts what the caller has sent. The error continues a sentence that begins with the caller's name.
    pub(super) fn decrypt(&mut self, mut bytes: &[u8]) -> Result<Vec<u8>, String> {
        let mut plain = Vec::new();
        while !bytes.is_empty() && !self.is_over {
            let read = self.session.read_tls(&mut bytes).map_err(|error| Error::General(error.to_string()));
            let state = read.and_then(|_| self.session.process_new_packets());
            self.is_over = state.as_ref().map_or(true, rustls::IoState::peer_has_closed);
            state.map_err(|error| self.explain(&error))?;
            // It ends with `WouldBlock`, and keeps what it has read.
            let _ = self.session.reader().read_to_end(&mut plain);
        }
        self.has_sent |= !plain.is_empty();
        if self.is_over {
            self.close();
        }
        Ok(plain)
    }

    /// Returns all bytes to send to the caller, ending with `plain`, encrypted. `plain` is buffered until the handshake is over.
    pub(super) fn encrypt(&mut self, plain: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        // Its buffer has no limit.
        let _ = self.session.writer().write_all(plain);
        while self.session.wants_write() && self.session.write_tls(&mut bytes).is_ok() {}
        bytes
    }

    pub(super) fn close(&mut self) {
        self.session.send_close_notify();
    }

    fn explain(&self, error: &Error) -> String {
        let name = self.session.server_name().unwrap_or("a stand-in");
        if self.has_sent || !matches!(error, Error::AlertReceived(_) | Error::DecryptError) {
            return format!("fails in TLS with {name}: {error}");
        }
        format!(
            "does not trust the certificate of {name}; point it at {}, or name its list of authorities in `ca_files` under \
             its `x-dacapo`",
            authority::CA_FILE
        )
    }
}

#[derive(Debug)]
struct Names(Vec<String>);

impl ResolvesServerCert for Names {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let names = hello.server_name().map_or_else(|| self.0.clone(), |name| vec![name.to_owned()]);
        Some(CertifiedKey::new(vec![authority::certificate(&names).into()], Arc::new(Constant)).into())
    }
}

/// Random numbers and signatures that never vary.
#[derive(Debug)]
struct Constant;

impl SecureRandom for Constant {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        bytes.fill(1);
        Ok(())
    }
}

impl SigningKey for Constant {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(Self) as Box<dyn Signer>)
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for Constant {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        Key::for_server().signature(message).ok_or(Error::FailedToGetRandomBytes)
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP256_SHA256
    }
}

#[derive(Debug, Clone, Copy)]
struct Group(NamedGroup, &'static agreement::Algorithm);

struct Exchange(Group, EphemeralPrivateKey, PublicKey);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = EphemeralPrivateKey::generate(self.1, &authority::fixed_rng(3)).map_err(|_| GetRandomFailed)?;
        let public = private.compute_public_key().map_err(|_| GetRandomFailed)?;
        Ok(Box::new(Exchange(*self, private, public)))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let Self(Group(_, algorithm), private, _) = *self;
        agreement::agree_ephemeral(private, &UnparsedPublicKey::new(algorithm, peer), |secret| secret.into())
            .map_err(|_| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        self.2.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.0.0
    }
}
