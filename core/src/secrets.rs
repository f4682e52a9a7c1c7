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

/// Replaces secrets with [`PLACEHOLDER`].
pub(crate) struct Mask<'a> {
    /// Whether it spares what rules and rehearsals need, and what may be stored for a day: IBANs, and numbers of JSON.
    is_for_store: bool,
    /// The further fields that a service has named.
    declared: &'a [String],
    /// The names of the fields that had a secret.
    pub(crate) fields: Vec<String>,
    /// The texts that were replaced.
    pub(crate) values: Vec<String>,
}

impl<'a> Mask<'a> {
    /// Replaces every secret, also those in the `declared` fields.
    pub(crate) const fn for_output(declared: &'a [String]) -> Self {
        Self { is_for_store: false, declared, fields: Vec::new(), values: Vec::new() }
    }

    /// Replaces what is never stored: passwords, tokens and card numbers.
    pub(crate) const fn for_store() -> Self {
        Self { is_for_store: true, declared: &[], fields: Vec::new(), values: Vec::new() }
    }

    /// Replaces the secrets in a field, at any depth.
    pub(crate) fn field(&mut self, name: &str, value: &mut Value) {
        let masked = match value {
            Value::Null | Value::Bool(_) => return,
            _ if self.is_secret(name) => PLACEHOLDER.to_owned(),
            Value::Object(members) => return members.iter_mut().for_each(|(name, member)| self.field(name, member)),
            Value::Array(items) => return items.iter_mut().for_each(|item| self.field(name, item)),
            Value::Number(number) if !self.is_for_store && number.as_u64().is_some_and(is_card_number) => {
                PLACEHOLDER.to_owned()
            }
            Value::Number(_) => return,
            Value::String(text) => match self.without_accounts(text) {
                Some(masked) => masked,
                None => return,
            },
        };
        let replaced = std::mem::replace(value, masked.into());
        self.values.push(replaced.as_str().map_or_else(|| replaced.to_string(), str::to_owned));
        if !self.fields.iter().any(|known| known == name) {
            self.fields.push(name.to_owned());
        }
    }

    /// The body of a response without its secrets. `None` if it has none.
    pub(crate) fn body(&mut self, body: &str) -> Option<String> {
        let Ok(mut value) = serde_json::from_str(body) else {
            let has_secret = possible_names(body).any(|name| self.is_secret(name));
            let masked = if has_secret { PLACEHOLDER.into() } else { self.without_accounts(body)? };
            self.values.push(body.to_owned());
            return Some(masked);
        };
        let before = self.values.len();
        self.field("", &mut value);
        (self.values.len() > before).then(|| value.to_string())
    }

    /// Replaces the secrets in the headers of a response, which are a list of names with values.
    pub(crate) fn headers(&mut self, headers: &mut Value) {
        for header in headers.as_array_mut().into_iter().flatten() {
            let Some([Value::String(name), Value::String(value)]) = header.as_array_mut().map(Vec::as_mut_slice) else {
                continue;
            };
            // A redirect may carry a token in its query.
            let query = value.split_once(['?', '#']).map_or("", |(_, query)| query);
            if self.is_secret(name) || possible_names(query).any(|word| self.is_secret(word)) {
                self.values.push(std::mem::replace(value, PLACEHOLDER.to_owned()));
            }
        }
    }

    /// An account counts by its name too, since a mistyped number passes no check, and is nearly as telling.
    fn is_secret(&self, name: &str) -> bool {
        let joined = words_of(name).replace(' ', "");
        let is_account = joined.ends_with("cardnumber") || (!self.is_for_store && joined.ends_with("iban"));
        is_account || is_secret_name(name) || self.declared.iter().any(|it| it.eq_ignore_ascii_case(name))
    }

    /// The text without its card numbers and IBANs. `None` if it has none.
    fn without_accounts(&self, text: &str) -> Option<String> {
        let bytes = text.as_bytes();
        let (mut masked, mut copied) = (String::new(), 0);
        for start in 0..bytes.len() {
            let may_begin = bytes[start].is_ascii_digit() || (!self.is_for_store && bytes[start].is_ascii_alphabetic());
            if start < copied || !may_begin || is_inside_word(&bytes[..start]) {
                continue;
            }
            if let Some(length) = account_at(&text[start..]) {
                masked.extend([&text[copied..start], PLACEHOLDER]);
                copied = start + length;
            }
        }
        (copied > 0).then(|| masked + &text[copied..])
    }
}

/// The body of a response without its secrets. `declared` are the further fields that its service has named.
pub fn masked_body(body: &str, declared: &[String]) -> String {
    Mask::for_output(declared).body(body).unwrap_or_else(|| body.to_owned())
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

/// Whether a word goes on after these bytes. An abbreviation such as `no.` ends one.
fn is_inside_word(before: &[u8]) -> bool {
    match before {
        [.., letter, b'.'] if letter.is_ascii_alphabetic() => false,
        _ => before.last().copied().is_some_and(is_in_word),
    }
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
            ("Card no.4242424242424242", "Card no.(secret)"),
            ("gb82west12345698765432", "(secret)"),
        ] {
            assert_eq!(Mask::for_output(&[]).without_accounts(text).as_deref(), Some(masked));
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
            assert_eq!(Mask::for_output(&[]).without_accounts(other), None, "{other}");
        }
    }

    #[test]
    fn fields_are_masked_by_name_or_by_form() {
        let mut body = json!({"cardNumber": "4111", "pay": [{"with": 4_111_111_111_111_111_u64, "pin": 7}], "n": 1});
        let mut mask = Mask::for_output(&[]);
        mask.field("", &mut body);
        assert_eq!(body, json!({"cardNumber": "(secret)", "pay": [{"with": "(secret)", "pin": "(secret)"}], "n": 1}));
        mask.fields.sort();
        assert_eq!(mask.fields, ["cardNumber", "pin", "with"]);
        assert_eq!(masked_body("access_token=abc&type=x", &[]), PLACEHOLDER);
        assert_eq!(masked_body(r#"{"SSN":7}"#, &["ssn".to_owned()]), r#"{"SSN":"(secret)"}"#);
        assert_eq!(Mask::for_output(&[]).body(r#"{"error":"wrong token","has_password":true}"#), None);
    }
}
