//! Finds which user a JSON Web Token names. A test often creates one for each test case, so two tokens need not be two users.
//!
//! Tokens name the same user if their claims differ only in times. Their ids (`jti`) may differ too, if another claim names a
//! user: an id alone may address a session. All other text stays as it is.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::Value;

use crate::script::request::is_id_name;

/// The claims of RFC 7519 that hold times.
const TIMES: [&str; 3] = ["exp", "iat", "nbf"];

/// Splits a header into words, and replaces each token by the claims that stay equal when it is reissued.
pub(super) fn stable_words(header: &str) -> Vec<String> {
    header.split([' ', ';', '=', '"']).map(|word| stable_claims(word).unwrap_or_else(|| word.to_owned())).collect()
}

fn stable_claims(token: &str) -> Option<String> {
    let parts: Vec<&str> = token.split('.').collect();
    let [_, payload, _] = parts[..] else { return None };
    let mut claims: BTreeMap<String, Value> =
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
    claims.retain(|name, _| !TIMES.contains(&name.as_str()));
    if claims.keys().any(|name| name == "sub" || is_id_name(name)) {
        claims.remove("jti");
    }
    serde_json::to_string(&claims).ok().filter(|_| !claims.is_empty())
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};

    use super::stable_words;

    fn name_one_user(prefix: &str, one: &str, other: &str) -> bool {
        let [one, other] = [one, other].map(|claims| BASE64_URL_SAFE_NO_PAD.encode(claims));
        stable_words(&format!("{prefix}e30.{one}.first")) == stable_words(&format!("{prefix}e30.{other}.second"))
    }

    #[test]
    fn a_token_that_is_issued_again_names_the_same_user() {
        assert!(name_one_user("Bearer ", r#"{"user_id":1,"exp":5}"#, r#"{"exp":6,"user_id":1}"#));
        assert!(name_one_user("a=b; auth=", r#"{"sub":"ann","jti":"x"}"#, r#"{"sub":"ann","jti":"y"}"#));
    }

    #[test]
    fn tokens_with_other_claims_or_without_a_name_may_be_two_users() {
        assert!(!name_one_user("Bearer ", r#"{"user_id":1,"exp":5}"#, r#"{"user_id":2,"exp":5}"#));
        assert!(!name_one_user("Bearer ", r#"{"iss":"shop","jti":"x"}"#, r#"{"iss":"shop","jti":"y"}"#));
        assert!(!name_one_user("Bearer ", r#"{"exp":5}"#, r#"{"exp":6}"#));
        assert!(!name_one_user("Bearer ", "opaque", "opaque"));
    }
}
