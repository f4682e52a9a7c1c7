//! Session secrets: 256 random bits, and hashes of them.
//!
//! A visitor's cookie contains a secret. Only its hash is stored, so the file does not allow anybody to take over a
//! session. Another hash of it is the CSRF token of forms.

use std::fmt::{self, Write as _};

use sha2::{Digest as _, Sha256};

/// The length of a secret in bytes.
const BYTES: usize = 32;

/// A visitor's secret, in hexadecimal digits.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

/// Hides the secret, so that it never appears in a log.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// The hash of a secret, which is all that is stored of it.
pub(crate) type SecretHash = [u8; 32];

impl Secret {
    pub(crate) fn generate() -> Self {
        Self(hexadecimal(&random::<BYTES>()))
    }

    /// Parses what a visitor sent, if it has the form of a secret.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let is_hex = text.len() == 2 * BYTES && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        is_hex.then(|| Self(text.to_owned()))
    }

    /// For the cookie.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The hash under which the session is stored.
    pub(crate) fn session_hash(&self) -> SecretHash {
        self.hash("session")
    }

    /// The CSRF token that this session's forms carry.
    pub(crate) fn form_token(&self) -> String {
        hexadecimal(&self.hash("form"))
    }

    /// Checks a form's CSRF token. It compares all digits, so that its timing reveals nothing.
    pub(crate) fn accepts_token(&self, token: &str) -> bool {
        let expected = self.form_token();
        let differ = expected.bytes().zip(token.bytes()).fold(0, |differ, (a, b)| differ | (a ^ b));
        expected.len() == token.len() && differ == 0
    }

    fn hash(&self, purpose: &str) -> SecretHash {
        Sha256::new().chain_update(purpose).chain_update([0]).chain_update(&self.0).finalize().into()
    }
}

/// Generates a request id, for the forms of a page that runs without its script.
pub(crate) fn request_id() -> String {
    hexadecimal(&random::<16>())
}

/// Cryptographically random bytes.
///
/// # Panics
/// If the system cannot provide any. No secret can be made then, and nothing weaker may take its place.
pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system gives random bytes");
    bytes
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().fold(String::with_capacity(2 * bytes.len()), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_is_vouched_for_by_its_visitor_alone() {
        let (own, other) = (Secret::generate(), Secret::generate());
        assert!(own.accepts_token(&own.form_token()));
        for token in ["", &other.form_token(), own.as_str(), &own.form_token()[..63]] {
            assert!(!own.accepts_token(token), "{token}");
        }
    }

    #[test]
    fn what_is_kept_is_neither_the_secret_nor_what_forms_bear() {
        let secret = Secret::generate();
        assert_ne!(hexadecimal(&secret.session_hash()), secret.as_str());
        assert_ne!(hexadecimal(&secret.session_hash()), secret.form_token());
        assert_ne!(Secret::generate(), secret);
        assert!(!format!("{secret:?}").contains(secret.as_str()));
        assert_eq!(Secret::parse(secret.as_str()).map(|parsed| parsed.session_hash()), Some(secret.session_hash()));
        assert!(Secret::parse("short").is_none());
    }
}
