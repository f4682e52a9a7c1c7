//! Finds evidence that a suite and its service use different secret keys.
//!
//! A JSON Web Token that is signed with HMAC proves which variable holds its key. For other credentials, the evidence is a secret
//! variable that both have, with different values, while the service refuses most credentials. A password signs nothing.
//! A key in a file or in the code is not seen.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use ring::hmac;
use serde_json::Value;

use crate::observe::protocols::{http::Message, secrets::is_secret};

/// The environment variables of the test and of the service, as names and values.
#[derive(Default)]
pub(super) struct Variables {
    pub(super) of_test: Vec<(String, String)>,
    pub(super) of_service: Vec<(String, String)>,
}

impl Variables {
    /// Adds to the test's variables what its command assigns, as in `KEY=value pytest`. A value that the shell computes is unknown.
    pub(super) fn assign_as(&mut self, command: &str) {
        for word in shlex::split(command).unwrap_or_default() {
            let Some((name, value)) = word.trim_end_matches(';').split_once('=') else { continue };
            self.of_test.retain(|(own, _)| own != name);
            if !value.contains(['$', '`']) {
                self.of_test.push((name.to_owned(), value.to_owned()));
            }
        }
    }

    /// Returns evidence that this request's credentials were created with a key that the service does not have.
    pub(super) fn differing_key(&self, request: &Message, most_are_refused: bool) -> Option<String> {
        let Some(token) = SignedToken::of(request) else { return self.differing_secret().filter(|_| most_are_refused) };
        if token.signer(&self.of_service).is_some() {
            return None;
        }
        let name = token.signer(&self.of_test).filter(|name| self.of_service.iter().any(|(own, _)| own == name))?;
        Some(format!("the token is signed with the test's {name}, which has another value in the service"))
    }

    /// Describes what is known about a token's key, when nothing shows that it differs.
    pub(super) fn remark_on_token(&self, request: &Message) -> Option<String> {
        Some(match SignedToken::of(request)?.signer(&self.of_service) {
            Some(name) => format!("the token is signed with the service's own {name}"),
            None => "no variable of the service holds the key that has signed the token".to_owned(),
        })
    }

    fn differing_secret(&self) -> Option<String> {
        let differs = |(name, value): &&(String, String)| {
            let may_sign = is_secret(name) && !name.to_ascii_lowercase().contains("pass");
            may_sign && self.of_test.iter().any(|(own, other)| own == name && other != value)
        };
        let names: Vec<&str> = self.of_service.iter().filter(differs).map(|(name, _)| name.as_str()).collect();
        (!names.is_empty()).then(|| format!("test and service have different values of {}", names.join(" and ")))
    }
}

struct SignedToken<'a> {
    algorithm: hmac::Algorithm,
    signed: &'a str,
    signature: Vec<u8>,
}

impl<'a> SignedToken<'a> {
    fn of(request: &'a Message) -> Option<Self> {
        request.headers.iter().flat_map(|(_, value)| value.split([' ', ';', '=', '"'])).find_map(Self::parse)
    }

    fn parse(word: &'a str) -> Option<Self> {
        let (signed, signature) = word.rsplit_once('.')?;
        let header: Value =
            serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(signed.split_once('.')?.0).ok()?).ok()?;
        let algorithm = match header["alg"].as_str()? {
            "HS256" => hmac::HMAC_SHA256,
            "HS384" => hmac::HMAC_SHA384,
            "HS512" => hmac::HMAC_SHA512,
            _ => return None,
        };
        Some(Self { algorithm, signed, signature: BASE64_URL_SAFE_NO_PAD.decode(signature).ok()? })
    }

    /// The name of the variable that holds its key.
    fn signer<'v>(&self, variables: &'v [(String, String)]) -> Option<&'v str> {
        let has_signed = |value: &str| {
            hmac::verify(&hmac::Key::new(self.algorithm, value.as_bytes()), self.signed.as_bytes(), &self.signature)
                .is_ok()
        };
        variables.iter().find(|(_, value)| has_signed(value)).map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signed_with(key: &str) -> Message {
        let signed = format!("{}.e30", BASE64_URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256"}"#));
        let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), signed.as_bytes());
        let header = format!("Bearer {signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature));
        Message { headers: vec![("authorization".into(), header)], ..Message::default() }
    }

    #[test]
    fn a_secret_that_the_command_sets_explains_only_that_most_cookies_are_refused() {
        let is_blamed = |command: &str, most_are_refused: bool| {
            let both = ["SECRET_KEY", "DB_PASSWORD"].map(|name| (name.to_owned(), "one".to_owned()));
            let mut variables = Variables { of_test: both.to_vec(), of_service: both.to_vec() };
            variables.assign_as(command);
            variables.differing_key(&Message::default(), most_are_refused).is_some()
        };
        assert!(is_blamed("SECRET_KEY='t wo' pytest", true) && !is_blamed("SECRET_KEY=two pytest", false));
        for command in ["export SECRET_KEY=one; pytest", "SECRET_KEY=$KEY pytest", "DB_PASSWORD=two pytest"] {
            assert!(!is_blamed(command, true), "{command}");
        }
    }

    #[test]
    fn a_token_names_the_variable_that_has_signed_it_whatever_that_is_called() {
        let of =
            |value: &str| vec![("PEPPER".to_owned(), value.to_owned()), ("DB_PASSWORD".to_owned(), value.repeat(2))];
        let variables = Variables { of_test: of("one"), of_service: of("two") };
        assert!(variables.differing_key(&signed_with("one"), false).is_some_and(|it| it.contains("the test's PEPPER")));
        assert_eq!(variables.differing_key(&signed_with("two"), true), None);
        assert_eq!(variables.differing_key(&signed_with("in the code"), true), None);
        assert!(variables.remark_on_token(&signed_with("two")).is_some_and(|it| it.contains("own PEPPER")));
    }
}
