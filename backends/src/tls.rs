//! TLS in front of the server: handshakes with a deadline, and certificates that can be renewed while it runs.
//!
//! `TlsListener` wraps another listener. Each handshake has its own task, so that a client that connects and sends
//! nothing delays nobody. The number of concurrent handshakes is limited. Not supported: client
//! certificates (use tokens), and anything older than TLS 1.2.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    time::{Duration, SystemTime},
};

use axum::serve::Listener;
use chrono::NaiveDateTime;
use dacapo_core::text_file;
use rustls::{
    ServerConfig,
    crypto::{CryptoProvider, ring},
    pki_types::{
        CertificateDer, PrivateKeyDer,
        pem::{self, PemObject as _},
    },
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

/// How long a handshake may take: as long as a peer may take for the headers of a request.
const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(10);

/// The maximum number of concurrent handshakes. Each costs a task and some KiB. Further ones wait in the listener's queue.
const HANDSHAKES_MAX: usize = 1_024;

/// How often the certificate's files are checked for changes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

/// Why a certificate could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read as PEM.
    #[error("{path}: {why}; give a PEM file of {what}")]
    File {
        /// The file's path.
        path: String,
        /// What it should hold.
        what: &'static str,
        /// What is wrong.
        why: String,
    },
    /// The certificate and the key cannot be used together.
    #[error("the certificate and its key cannot be used: {0}; make sure that they belong together")]
    Pair(#[from] rustls::Error),
}

/// A certificate and its key, read from files, and read again when they change.
#[derive(Debug)]
pub struct Certificate {
    chain: PathBuf,
    key: PathBuf,
    current: RwLock<(Arc<CertifiedKey>, FileTimes)>,
}

/// The modification times of the chain's file and the key's file.
type FileTimes = (Option<SystemTime>, Option<SystemTime>);

impl Certificate {
    /// Reads the certificate chain and its private key from PEM files.
    pub fn read(chain: &Path, key: &Path) -> Result<Arc<Self>, TlsError> {
        let times = file_times(chain, key);
        let current = RwLock::new((load(chain, key)?, times));
        Ok(Arc::new(Self { chain: chain.to_owned(), key: key.to_owned(), current }))
    }

    /// Reloads the files if they have changed, and returns whether they had. After an error the previous certificate stays in use.
    pub(crate) fn refresh(&self) -> Result<bool, TlsError> {
        let times = file_times(&self.chain, &self.key);
        let known = self.current.read().unwrap_or_else(PoisonError::into_inner).1;
        if times == known {
            return Ok(false);
        }
        let loaded = load(&self.chain, &self.key);
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let (key_in_use, known_times) = &mut *current;
        // The times are stored even after an error, so that unusable files are reported once, not at each check.
        *known_times = times;
        *key_in_use = loaded?;
        Ok(true)
    }

    /// Reloads the files whenever they change. Never returns.
    pub async fn follow(&self) {
        loop {
            sleep(REFRESH_INTERVAL).await;
            match self.refresh() {
                Ok(true) => tracing::info!("the certificate has changed; the new one is in use"),
                Ok(false) => {}
                Err(error) => {
                    tracing::error!(%error, "the changed certificate cannot be used; the former one stays in use");
                }
            }
        }
    }
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).0))
    }
}

fn file_times(chain: &Path, key: &Path) -> FileTimes {
    let modified = |path| fs::metadata(path).and_then(|metadata| metadata.modified()).ok();
    (modified(chain), modified(key))
}

fn load(chain: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    Ok(Arc::new(CertifiedKey::from_der(certificates(chain)?, private_key(key)?, &provider())?))
}

/// The key in a PEM file.
pub(crate) fn private_key(key: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let to_error = |why: String| TlsError::File { path: key.display().to_string(), what: "a private key", why };
    let text = read_text(key).map_err(to_error)?;
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| to_error(describe(&error, &text)))
}

/// The certificates in a PEM file, at least one.
pub fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let to_error = |why: String| TlsError::File { path: path.display().to_string(), what: "certificates", why };
    let text = read_text(path).map_err(to_error)?;
    let all: Vec<_> = CertificateDer::pem_slice_iter(&text)
        .collect::<Result<_, _>>()
        .map_err(|error| to_error(describe(&error, &text)))?;
    if all.is_empty() { Err(to_error("it holds no certificate".to_owned())) } else { Ok(all) }
}

/// Describes what is wrong with a PEM file. The library's own errors show lists of bytes, and it silently skips keys
/// that have a password.
fn describe(error: &pem::Error, text: &[u8]) -> String {
    match error {
        _ if String::from_utf8_lossy(text).contains("ENCRYPTED") => {
            "it has a password, which a bus cannot type; `openssl pkey -in FILE -out bus.key` takes it off".to_owned()
        }
        pem::Error::NoItemsFound => "it holds none".to_owned(),
        pem::Error::MissingSectionEnd { .. } => "a section has no end; give -----END a line".to_owned(),
        other => other.to_string(),
    }
}

/// Reads a text file in any encoding that an editor may have saved it in.
fn read_text(path: &Path) -> Result<Vec<u8>, String> {
    let text = fs::read(path).map_err(|error| error.to_string())?;
    // These bytes start a DER sequence with a two-byte length. Windows saves a `.cer` file in that format.
    if text.starts_with(&[0x30, 0x82]) {
        return Err("it is in DER, not in PEM; `openssl` converts it".to_owned());
    }
    text_file::decode(&text).map(String::into_bytes).map_err(|error| error.to_string())
}

#[expect(
    deprecated,
    reason = "the provider with post-quantum ciphers is a large build in C, which every user's test would compile"
)]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// A listener that yields connections after their TLS handshake.
pub struct TlsListener<L: Listener> {
    listener: L,
    acceptor: TlsAcceptor,
    #[expect(clippy::type_complexity, reason = "what an accepting task returns")]
    handshakes: JoinSet<Option<(TlsStream<L::Io>, L::Addr)>>,
}

impl<L: Listener> TlsListener<L> {
    /// Wraps `listener`, and presents `certificate` in each handshake.
    pub fn new(listener: L, certificate: Arc<Certificate>) -> Result<Self, TlsError> {
        let mut config = ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(certificate);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { listener, acceptor: TlsAcceptor::from(Arc::new(config)), handshakes: JoinSet::new() })
    }
}

impl<L> Listener for TlsListener<L>
where
    L: Listener,
    L::Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    L::Addr: Send + 'static,
{
    type Io = TlsStream<L::Io>;
    type Addr = L::Addr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        loop {
            tokio::select! {
                biased;
                // A handshake that failed or timed out is just dropped. Its peer sees the connection close.
                Some(result) = self.handshakes.join_next() => {
                    if let Ok(Some(connection)) = result {
                        return connection;
                    }
                }
                (io, address) = self.listener.accept(), if self.handshakes.len() < HANDSHAKES_MAX => {
                    let handshake = self.acceptor.accept(io);
                    self.handshakes.spawn(async move {
                        match timeout(HANDSHAKE_DEADLINE, handshake).await {
                            Ok(Ok(stream)) => Some((stream, address)),
                            Ok(Err(error)) => {
                                tracing::debug!(%error, "a TLS handshake failed");
                                None
                            }
                            Err(_) => None,
                        }
                    });
                }
            }
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        self.listener.local_addr()
    }
}

/// When a certificate expires, in seconds since 1970. `None` if it cannot be parsed.
///
/// This parses X.509 only as far as that field, and validates nothing. It only serves to warn people in time.
pub fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    // The tags of DER.
    const INTEGER: u8 = 0x02;
    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;
    const SEQUENCE: u8 = 0x30;
    const EXPLICIT_VERSION: u8 = 0xA0;

    let (certificate, _) = element(certificate, SEQUENCE)?;
    let (mut body, _) = element(certificate, SEQUENCE)?;
    // Skip the optional version, then the serial number, the algorithm and the issuer.
    if let Some((_, rest)) = element(body, EXPLICIT_VERSION) {
        body = rest;
    }
    for tag in [INTEGER, SEQUENCE, SEQUENCE] {
        body = element(body, tag)?.1;
    }
    // The validity holds two times: not before, and not after.
    let (validity, _) = element(body, SEQUENCE)?;
    let (_, _, not_after) = any_element(validity)?;
    let (tag, time, _) = any_element(not_after)?;
    let text = std::str::from_utf8(time).ok()?;
    // A year of two or of four digits is followed by `MMDDhhmmss`. Two digits mean 1950 to 2049.
    let century = match tag {
        UTC_TIME if text < "50" => "20",
        UTC_TIME => "19",
        GENERALIZED_TIME => "",
        _ => return None,
    };
    let time = NaiveDateTime::parse_and_remainder(&format!("{century}{text}"), "%Y%m%d%H%M%S").ok()?.0;
    Some(time.and_utc().timestamp())
}

/// Parses a DER element that has this tag. Returns its content and the bytes after it.
fn element(bytes: &[u8], tag: u8) -> Option<(&[u8], &[u8])> {
    let (found, content, rest) = any_element(bytes)?;
    (found == tag).then_some((content, rest))
}

/// Parses one DER element. Returns its tag, its content and the bytes after it.
fn any_element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&tag, bytes) = bytes.split_first()?;
    let (&length, bytes) = bytes.split_first()?;
    // A byte below 0x80 is the length itself. Otherwise its low seven bits say how many bytes of length follow.
    let (length, bytes) = if length < 0x80 {
        (usize::from(length), bytes)
    } else {
        let (digits, bytes) = bytes.split_at_checked(usize::from(length & 0x7F))?;
        (digits.iter().try_fold(0_usize, |sum, digit| sum.checked_mul(256)?.checked_add(usize::from(*digit)))?, bytes)
    };
    let (content, rest) = bytes.split_at_checked(length)?;
    Some((tag, content, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expiry_is_read_where_the_certificate_has_it() {
        let key = rcgen::KeyPair::generate().expect("draws");
        for (year, month, day, expected) in [(2031, 2, 28, 1_930_003_200), (2099, 12, 31, 4_102_358_400)] {
            let mut parameters = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("is a name");
            parameters.not_after = rcgen::date_time_ymd(year, month, day);
            let certificate = parameters.self_signed(&key).expect("signs");
            assert_eq!(expiry(certificate.der()), Some(expected), "{year}-{month}-{day}");
        }
        assert_eq!(expiry(&CertificateDer::from(vec![0x30, 0x82, 0xFF])), None);
    }

    #[test]
    fn a_renewed_certificate_is_used_and_a_broken_one_leaves_the_former() {
        let directory = dacapo_testkit::Scratch::new("tls");
        let (chain, key) = (directory.join("bus.pem"), directory.join("bus.key"));
        let write = |pem: &str, of: &rcgen::KeyPair, written: u64| {
            fs::write(&key, of.serialize_pem()).expect("writes");
            fs::write(&chain, pem).expect("writes");
            // Files of the same moment cannot be told apart by it.
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(written);
            fs::File::options().write(true).open(&chain).and_then(|file| file.set_modified(time)).expect("is set");
        };
        let signed = |of: &rcgen::KeyPair| {
            let parameters = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("is a name");
            parameters.self_signed(of).expect("signs").pem()
        };
        let (one, other) = (rcgen::KeyPair::generate().expect("draws"), rcgen::KeyPair::generate().expect("draws"));
        write(&signed(&one), &one, 1_000);
        let certificate = Certificate::read(&chain, &key).expect("is one");
        let shown = || certificate.current.read().expect("nobody panics with it").0.cert[0].clone();
        assert!(!certificate.refresh().expect("nothing changed"));
        write(&format!("\u{feff}{}", signed(&one)), &one, 1_500);
        assert!(certificate.refresh().expect("is read behind the mark that an editor put before it"));
        let first = shown();
        write("nonsense", &other, 2_000);
        assert!(certificate.refresh().is_err());
        assert_eq!(shown(), first);
        write(&signed(&other), &other, 3_000);
        assert!(certificate.refresh().expect("is one again"));
        assert_ne!(shown(), first);
    }

    #[test]
    fn files_that_are_none_are_named() {
        let error =
            Certificate::read(Path::new("/nowhere/cert.pem"), Path::new("/nowhere/key.pem")).expect_err("no file");
        assert!(error.to_string().contains("/nowhere/cert.pem"), "{error}");
    }

    #[test]
    fn what_is_wrong_with_a_file_is_told_in_words() {
        let scratch = dacapo_testkit::Scratch::new("pem");
        let path = scratch.join("file");
        let own = rcgen::KeyPair::generate().expect("draws");
        let parameters = rcgen::CertificateParams::new(vec!["localhost".to_owned()]).expect("is a name");
        let signed = parameters.self_signed(&own).expect("signs");
        let on_one_line = signed.pem().replace('\n', "");
        for (bytes, why) in [(signed.der().to_vec(), "it is in DER"), (on_one_line.into(), "a section has no end")] {
            fs::write(&path, bytes).expect("writes");
            let error = certificates(&path).expect_err(why).to_string();
            assert!(error.contains(why), "{error}");
        }
        let with_password = own.serialize_pem().replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
        for (key, why) in [(with_password, "it has a password"), (signed.pem(), "it holds none")] {
            let error = PrivateKeyDer::from_pem_slice(key.as_bytes()).expect_err(why);
            assert!(describe(&error, key.as_bytes()).contains(why), "{error}");
        }
    }
}
