//! Whom a JSON Web Token names. A test often makes a new one for each case, so two tokens need not be two users.
//!
//! Tokens name the same user if their claims differ only in times. Their serial numbers may differ too, if another claim names
//! somebody: a serial number alone may address a session. All other text stays as it is.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use serde_json::Value;

use crate::script::request::is_hint;

/// The claims of RFC 7519 that hold times.
const TIMES: [&str; 3] = ["exp", "iat", "nbf"];

/// The words of a header, with each token replaced by what stays when it is issued again.
pub(super) fn lasting_words(header: &str) -> Vec<String> {
    header.split([' ', ';', '=', '"']).map(|word| lasting_claims(word).unwrap_or_else(|| word.to_owned())).collect()
}

fn lasting_claims(token: &str) -> Option<String> {
    let parts: Vec<&str> = token.split('.').collect();
    let [_, payload, _] = parts[..] else { return None };
    let mut claims: BTreeMap<String, Value> =
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(payload).ok()?).ok()?;
    claims.retain(|name, _| !TIMES.contains(&name.as_str()));
    if claims.keys().any(|name| name == "sub" || is_hint(name)) {
        claims.remove("jti");
    }
    serde_json::to_string(&claims).ok().filter(|_| !claims.is_empty())
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};

    use super::lasting_words;

    fn name_one_user(prefix: &str, one: &str, other: &str) -> bool {
        let [one, other] = [one, other].map(|claims| BASE64_URL_SAFE_NO_PAD.encode(claims));
        lasting_words(&format!("{prefix}e30.{one}.first")) == lasting_words(&format!("{prefix}e30.{other}.second"))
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
