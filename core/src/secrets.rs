//! Finds the secrets in a request or a response: by the names of their fields, and card numbers and IBANs also by their form.

use std::ops::Range;

use serde_json::Value;

/// The text that replaces a secret.
pub const PLACEHOLDER: &str = "(secret)";

/// A field is secret if its name contains one of these, whatever its case and punctuation.
const SECRET_PARTS: [&str; 13] = [
    "password",
    "passwd",
    "passphrase",
    "passcode",
    "secret",
    "token",
    "cookie",
    "authorization",
    "credential",
    "apikey",
    "accesskey",
    "privatekey",
    "sessionid",
];

/// A field is secret if a whole word of its name is one of these: `card_pin`, but not `shipping`.
const SECRET_WORDS: [&str; 11] = ["pass", "pw", "pwd", "pin", "otp", "totp", "cvv", "cvc", "jwt", "auth", "bearer"];

/// The shortest and the longest IBAN, the latter with its spaces.
const IBAN_BYTES: Range<usize> = 15..43;

/// Whether a field of this name holds a password, a token or the like.
pub fn is_secret_name(name: &str) -> bool {
    let words = words_of(name);
    let joined = words.replace(' ', "");
    SECRET_PARTS.iter().any(|part| joined.contains(part)) || words.split(' ').any(|word| SECRET_WORDS.contains(&word))
}

/// The words of a text that is not JSON. Any of them may be the name of a field.
pub fn possible_names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && !"_-".contains(it))
}

/// Replaces the secrets in a field, at any depth. Adds the names of the fields that had one to `found`.
pub(crate) fn mask(name: &str, value: &mut Value, found: &mut Vec<String>) {
    match value {
        Value::Null | Value::Bool(_) => return,
        _ if is_secret_name(name) => *value = PLACEHOLDER.into(),
        Value::Object(members) => return members.iter_mut().for_each(|(name, member)| mask(name, member, found)),
        Value::Array(items) => return items.iter_mut().for_each(|item| mask(name, item, found)),
        // A mistyped number passes no check, and is nearly as telling.
        _ if names_an_account(name) => *value = PLACEHOLDER.into(),
        Value::Number(number) if number.as_u64().is_some_and(is_card_number) => *value = PLACEHOLDER.into(),
        Value::Number(_) => return,
        Value::String(text) => match without_accounts(text) {
            Some(masked) => *text = masked,
            None => return,
        },
    }
    if !found.iter().any(|known| known == name) {
        found.push(name.to_owned());
    }
}

/// The body of a response without its secrets. `None` if it has none.
pub(crate) fn masked_body(body: &str) -> Option<String> {
    let Ok(mut value) = serde_json::from_str(body) else {
        return if possible_names(body).any(is_secret_name) {
            Some(PLACEHOLDER.into())
        } else {
            without_accounts(body)
        };
    };
    let mut found = Vec::new();
    mask("", &mut value, &mut found);
    (!found.is_empty()).then(|| value.to_string())
}

fn names_an_account(name: &str) -> bool {
    let joined = words_of(name).replace(' ', "");
    joined.ends_with("iban") || joined.ends_with("cardnumber")
}

/// Splits a name into lower-case words: `cardPin` and `CARD_PIN` become `card pin`.
fn words_of(name: &str) -> String {
    let (mut words, mut after_lower) = (String::new(), false);
    for letter in name.chars() {
        if after_lower && letter.is_uppercase() {
            words.push(' ');
        }
        words.push(if letter.is_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        after_lower = letter.is_lowercase();
    }
    words
}

/// The text without its card numbers and IBANs. `None` if it has none.
fn without_accounts(text: &str) -> Option<String> {
    let bytes = text.as_bytes();
    let (mut masked, mut copied) = (String::new(), 0);
    for start in 0..bytes.len() {
        let is_inside_word = start > 0 && is_in_word(bytes[start - 1]);
        if start < copied || is_inside_word || !bytes[start].is_ascii_alphanumeric() {
            continue;
        }
        if let Some(length) = account_at(&text[start..]) {
            masked.extend([&text[copied..start], PLACEHOLDER]);
            copied = start + length;
        }
    }
    (copied > 0).then(|| masked + &text[copied..])
}

/// The digits of a fraction, or of an id with dashes, are no number of their own.
fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b".-_".contains(&byte)
}

/// The length of the card number or IBAN that a text begins with.
fn account_at(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let is_card = bytes[0].is_ascii_digit();
    if !is_card && !bytes.get(2..4)?.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let may_belong = |byte: &&u8| byte.is_ascii_alphanumeric() || b" -".contains(byte);
    let longest = bytes.iter().take(IBAN_BYTES.end).take_while(may_belong).count();
    let ends_word = |end: &usize| {
        let goes_on = bytes[*end..].iter().take(2).take_while(|it| is_in_word(**it)).any(u8::is_ascii_alphanumeric);
        bytes[end - 1].is_ascii_alphanumeric() && !goes_on
    };
    (IBAN_BYTES.start - 1..=longest).filter(ends_word).find(|end| {
        let compact = text[..*end].replace([' ', '-'], "").to_ascii_uppercase();
        if is_card { compact.parse().is_ok_and(is_card_number) } else { compact.parse::<iban::Iban>().is_ok() }
    })
}

/// Whether a number has the length and the first digits of a card scheme, and passes Luhn's check.
fn is_card_number(number: u64) -> bool {
    let Some(length @ 14..) = number.checked_ilog10().map(|log| log + 1) else { return false };
    let is_of_scheme = matches!(
        (length, number / 10_u64.pow(length - 2)),
        (14, 30 | 36 | 38) | (15, 34 | 37) | (16, 22..=27 | 35 | 40..=58 | 60..=69) | (19, 62)
    );
    let digit_at = |place: u32| number / 10_u64.pow(place) % 10;
    let weighted = (0..length).map(|place| digit_at(place) * u64::from(1 + place % 2));
    is_of_scheme && weighted.map(|it| it / 10 + it % 10).sum::<u64>() % 10 == 0
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn card_numbers_and_ibans_are_found_as_people_write_them() {
        for (text, masked) in [
            ("4111111111111111", "(secret)"),
            ("pay with 4111 1111 1111 1111 12/29.", "pay with (secret) 12/29."),
            ("für 5555-5555-5555-4444, 378282246310005.", "für (secret), (secret)."),
            ("to DE02 1203 0000 0000 2020 51 today", "to (secret) today"),
            ("gb82west12345698765432", "(secret)"),
        ] {
            assert_eq!(without_accounts(text).as_deref(), Some(masked));
        }
        for other in [
            "4111111111111112",
            "0.4111111111111111",
            "41111111-1111-1111-8111-111111111111",
            "order-4111111111111111",
            "1767225600000002",
            "DE03120300000000202051",
            "RR123456785DE",
        ] {
            assert_eq!(without_accounts(other), None, "{other}");
        }
    }

    #[test]
    fn fields_are_masked_by_name_or_by_form() {
        let mut body = json!({"cardNumber": "4111", "pay": [{"with": 4_111_111_111_111_111_u64, "pin": 7}], "n": 1});
        let mut found = Vec::new();
        mask("", &mut body, &mut found);
        assert_eq!(body, json!({"cardNumber": "(secret)", "pay": [{"with": "(secret)", "pin": "(secret)"}], "n": 1}));
        found.sort();
        assert_eq!(found, ["cardNumber", "pin", "with"]);
        assert_eq!(masked_body("access_token=abc&type=x").as_deref(), Some(PLACEHOLDER));
        assert_eq!(masked_body(r#"{"error":"wrong token","has_password":true}"#), None);
    }
}
