//! Finds passwords and tokens by the names of their fields, and masks them.
//!
//! `plan` finds those that a plan holds, `code` those in source lines, and `git` keeps such files out of a repository.

pub mod code;
mod git;
mod plan;

use std::{collections::BTreeSet, ops::Range};

pub use self::{
    git::{create_directory, keep_out_of_git},
    plan::{PlanSecrets, of_flags},
};

/// The text that replaces a secret.
pub const MASK: &str = "***";

/// A shorter secret is masked only in its field, since it would match other words.
const SECRET_BYTES_MIN: usize = 6;

/// A part of a path with this many letters and digits in a row counts as a token.
const TOKEN_BYTES_MIN: usize = 20;

/// Whether a secret can be masked even without the name of its field. Short ones, plain words, numbers and paths cannot.
pub fn is_distinctive(secret: &str) -> bool {
    let is_all = |is: fn(&u8) -> bool| secret.as_bytes().iter().all(is);
    let is_word_or_number =
        secret.len() < 2 * SECRET_BYTES_MIN && (is_all(u8::is_ascii_lowercase) || is_all(u8::is_ascii_digit));
    secret.len() >= SECRET_BYTES_MIN && !is_word_or_number && !is_path(secret)
}

/// Whether a value names a file, as `/run/secrets/db` does. A random secret may begin with a slash too.
fn is_path(value: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"/._-".contains(&byte);
    let begins_with_word =
        |rest: &str| rest.split_once(['/', '.']).is_some_and(|(it, _)| !it.contains(char::is_numeric));
    value.strip_prefix('/').is_some_and(|rest| begins_with_word(rest) && rest.bytes().all(is_plain))
}

/// Whether a value only refers to a secret, as `$TOKEN`, `${token}` and `$(cat file)` do.
fn is_reference(value: &str) -> bool {
    let is_name =
        |name: &str| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte.is_ascii_digit() || byte == b'_');
    value.strip_prefix('$').is_some_and(|rest| rest.starts_with(['{', '(']) || is_name(rest))
}

/// The secrets in a variable: its whole value, or the password and the tokens of a URL.
pub fn of_variable(name: &str, value: &str) -> Vec<String> {
    let mut all: Vec<String> = find(value).into_iter().map(|range| value[range].to_owned()).collect();
    all.retain(|secret| is_distinctive(secret));
    if let Some((_, address)) = value.split_once("://") {
        all.extend(in_path(address));
        return all;
    }
    let last_word = name.rsplit(['_', '-', ':']).next().unwrap_or_default().to_ascii_lowercase();
    // Under a name such as `TOKEN_STORE` or `SORT_KEY`, a plain word is a setting. Only a password may be a plain word.
    let is_key = last_word == "key" && value.contains(char::is_numeric);
    let is_token = is_distinctive(value) && (is_secret(name) || is_key);
    let names_password = last_word.contains("pass") || last_word == "secret";
    let is_password = names_password && value.len() >= SECRET_BYTES_MIN && !is_path(value);
    if is_token || is_password {
        all.push(value.to_owned());
    }
    all
}

/// The parts of a URL that may grant access, such as the token in a chat webhook. Words, numbers and UUIDs do not count.
pub fn in_path(url: &str) -> impl Iterator<Item = String> {
    let is_token = |part: &&str| {
        let capitals = part.matches(char::is_uppercase).count();
        let is_mixed = |word: &str| word.contains(char::is_numeric) && word.contains(char::is_alphabetic);
        let has_long_word = part.split(['-', '_']).any(|word| word.len() >= TOKEN_BYTES_MIN && is_mixed(word));
        has_long_word || (part.len() >= TOKEN_BYTES_MIN && capitals > part.len() / 5)
    };
    url.split(|it: char| !it.is_ascii_alphanumeric() && !matches!(it, '-' | '_')).filter(is_token).map(str::to_owned)
}

/// Whether a field or header of this name holds a secret.
pub fn is_secret(name: &str) -> bool {
    const PARTS: [&str; 12] = [
        "passw",
        "passphrase",
        "secret",
        "token",
        "apikey",
        "privatekey",
        "accesskey",
        "authorization",
        "cookie",
        "credential",
        "csrf",
        "sessionid",
    ];
    const WHOLE: [&str; 11] =
        ["pass", "pwd", "pw", "pin", "otp", "jwt", "auth", "xauth", "session", "access", "refresh"];
    // Of a nested name such as `user[pin]`, whose brackets may be percent-encoded, the last part is compared as a whole.
    let name = name.to_ascii_lowercase().replace(['-', '_', ']'], "").replace("%5d", "").replace("%5b", "[");
    PARTS.iter().any(|part| name.contains(part)) || name.rsplit('[').next().is_some_and(|last| WHOLE.contains(&last))
}

/// Whether a column or a key of this name holds a secret. One such as `tokens_left` is only a counter.
pub fn is_secret_column(name: &str) -> bool {
    is_secret(&name.to_ascii_lowercase().replace("tokens", ""))
}

/// Whether a file holds a secret, by its path or its first bytes.
pub fn is_secret_file(path: &str, begin: &[u8]) -> bool {
    path.split(['/', '.']).any(is_secret)
        || matches!(path.rsplit_once('.'), Some((_, "env" | "key" | "pem")))
        || begin.starts_with(b"-----BEGIN")
}

/// The byte ranges of secret values in JSON, a form, a query, a multipart body, a header or the inputs of a page.
pub fn find(text: &str) -> Vec<Range<usize>> {
    let is_in_name = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '-' | '%' | '[' | ']');
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(start) = text[at..].find(is_in_name).map(|start| at + start) {
        at = text[start..].find(|letter| !is_in_name(letter)).map_or(text.len(), |end| start + end);
        if let Some((rest, length)) = secret_after(&text[start..at], &text[at..]) {
            let begin = text.len() - rest.len();
            at = begin + length;
            found.extend((length > 0).then_some(begin..at));
        }
    }
    found
}

/// The text without the values of secret fields, and without the `known` secrets.
pub fn masked(text: &str, known: &BTreeSet<String>) -> String {
    replaced(text, find(text), known)
}

/// The text without the `known` secrets.
pub fn without(text: &str, known: &BTreeSet<String>) -> String {
    replaced(text, Vec::new(), known)
}

/// A command line without its secrets.
pub fn masked_flags(line: &str) -> String {
    without(line, &of_flags(line))
}

fn replaced(text: &str, mut ranges: Vec<Range<usize>>, known: &BTreeSet<String>) -> String {
    let is_word = |letter: char| letter.is_alphanumeric();
    for (at, secret) in known.iter().flat_map(|secret| text.match_indices(secret.as_str())) {
        let end = at + secret.len();
        // Masking the name in `password=password` would give the value away.
        if !is_distinctive(secret) && is_secret(secret) && value_in(&text[end..]).is_some() {
            continue;
        }
        let is_whole_word = !text[..at].ends_with(is_word) && !text[end..].starts_with(is_word);
        ranges.extend(is_whole_word.then_some(at..end));
    }
    ranges.sort_by_key(|range| range.start);
    let (mut result, mut at) = (String::new(), 0);
    for range in ranges {
        if range.start >= at {
            result.extend([&text[at..range.start], MASK]);
        }
        at = at.max(range.end);
    }
    result + &text[at..]
}

/// If `name` is followed by a secret in `text`: the text from the start of that secret, and the secret's length.
fn secret_after<'a>(name: &str, text: &'a str) -> Option<(&'a str, usize)> {
    // A shorter value of `key=` is taken for the key of a store.
    const KEY_BYTES_MIN: usize = 20;
    match name {
        "key" if text.starts_with('=') => value_in(text).filter(|(_, length)| *length >= KEY_BYTES_MIN),
        _ if text.starts_with("://") => {
            // The password in `scheme://user:password@host`. It begins after the `://`, the user and a colon.
            let address = &text[3..];
            let authority = address.split(['/', ' ', '"', '\'', '\n']).next()?;
            let (credentials, _host) = authority.rsplit_once('@')?;
            let (user, password) = credentials.split_once(':')?;
            Some((&address[user.len() + 1..], password.len()))
        }
        _ if is_secret(name) => value_in(text).or_else(|| unquoted_in(&name.to_ascii_lowercase(), text)),
        _ => None,
    }
}

/// Like `value_in`, for the value of a header, a list of strings, a password in YAML or XML, or a numeric secret such as a PIN.
fn unquoted_in<'a>(name: &str, text: &'a str) -> Option<(&'a str, usize)> {
    let rest = text.trim_start_matches(['"', '\'']).strip_prefix([':', '>'])?.trim_start_matches(' ');
    let until = |rest: &'a str, ends: fn(char) -> bool| Some((rest, rest.find(ends).unwrap_or(rest.len())));
    let is_header = name.starts_with("x-") || name.ends_with("authorization") || name.ends_with("cookie");
    match rest.strip_prefix('[') {
        Some(list) if list.trim_start().starts_with(['"', '\'']) => until(list, |it| it == ']'),
        _ if is_header && text.starts_with(':') && !rest.starts_with(MASK) => until(rest, |it| "\r\n\"'".contains(it)),
        _ if name.ends_with("password") && text.starts_with([':', '>']) => {
            until(rest, |it| it.is_whitespace() || "<,\"".contains(it))
        }
        _ if ["pin", "otp", "password"].contains(&name) => until(rest, |it| !it.is_ascii_digit()),
        _ => None,
    }
}

/// Finds a value in quotation marks or in a form. Returns the text from its start, and its length.
fn value_in(text: &str) -> Option<(&str, usize)> {
    let until = |rest: &str, ends: &[char]| rest.find(ends).unwrap_or(rest.len());
    // A part of a multipart body: the name's closing quote, an empty line, and the value.
    if let Some(rest) = text.strip_prefix("\"\r\n\r\n") {
        return Some((rest, until(rest, &['\r'])));
    }
    // A form, a query or a cookie: `name=value`.
    if let Some(rest) = text.strip_prefix('=').filter(|rest| !rest.starts_with(['"', '\''])) {
        return Some((rest, until(rest, &['&', ';', ' ', '"', '\'', '\r', '\n'])));
    }
    // Otherwise the value is quoted. It follows `:` or `=`, or is an attribute of the same tag, as in `name="csrf" value="…"`.
    let unquoted = text.trim_start_matches(['\\', '"', '\'']);
    let rest = match unquoted.trim_start().strip_prefix([':', '=']) {
        Some(rest) => rest.trim_start(),
        None if unquoted.len() < text.len() => {
            let tag = &text[..until(text, &['>', '<', '\n', ','])];
            &text[["value=", "content="].iter().find_map(|name| Some(tag.find(name)? + name.len()))?..]
        }
        None => return None,
    };
    // A GraphQL query is a string within JSON, so its quotes are escaped.
    if let Some(rest) = rest.strip_prefix("\\\"") {
        return Some((rest, rest.find("\\\"").unwrap_or(rest.len())));
    }
    let quote = rest.chars().next().filter(|letter| matches!(letter, '"' | '\''))?;
    let mut is_escaped = false;
    let end = rest[1..].find(|letter| {
        let ends = letter == quote && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        ends
    });
    Some((&rest[1..], end.unwrap_or(rest.len() - 1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_hold_secrets_by_their_names_and_in_urls() {
        for (name, value, expected) in [
            ("DB_PASS", "swordfish", "swordfish"),
            ("PAY_KEY", "sk_test_4711", "sk_test_4711"),
            ("DATABASE_URL", "pg://ann:made-up@db/shop", "made-up"),
            ("HOOK", "https://chat.test/T01/bot7:aB3dE5gH7jK9mN1pQ3sT5/sendMessage", "aB3dE5gH7jK9mN1pQ3sT5"),
            ("TOKEN_URL", "http://auth/v2/payment_method_configurations/123e4567-e89b-12d3-a456-426614174000", ""),
            ("TOKEN_STORE", "memory", ""),
            ("SORT_KEY", "created_at", ""),
            ("PASSWORD_FILE", "/run/secrets/db", ""),
        ] {
            assert_eq!(of_variable(name, value).concat(), expected, "{name}");
        }
    }

    #[test]
    fn secrets_are_masked_in_every_usual_spelling() {
        let known = BTreeSet::from(["hunter2".to_owned()]);
        for (text, expected) in [
            (r#"{"user": "ann", "password": "a\"b", "n": 1}"#, r#"{"user": "ann", "password": "***", "n": 1}"#),
            ("/in?api_key=abc&user%5Bpassword%5D=x+y&page=2", "/in?api_key=***&user%5Bpassword%5D=***&page=2"),
            ("name=\"pin\"\r\n\r\n1234\r\n--", "name=\"pin\"\r\n\r\n***\r\n--"),
            (r#"<input name="csrf" type="hidden" value="ä">"#, r#"<input name="csrf" type="hidden" value="***">"#),
            (r#""login(password: \"abc\")""#, r#""login(password: \"***\")""#),
            ("hunter2 is not hunter22; the token is gone", "*** is not hunter22; the token is gone"),
            (
                "Authorization: Basic eDp5\nX-Session-Id: 7\nToken: expired",
                "Authorization: ***\nX-Session-Id: ***\nToken: expired",
            ),
            (
                r#"{"pin": 9182, "tokens": ["a", "b"], "max_tokens": 5}"#,
                r#"{"pin": ***, "tokens": [***], "max_tokens": 5}"#,
            ),
            (
                "pg://u:x@db:1/a http://app:80/@b password: x <password>y</password>",
                "pg://u:***@db:1/a http://app:80/@b password: *** <password>***</password>",
            ),
            ("user[pass]=x&key=a&key=01234567890123456789", "user[pass]=***&key=a&key=***"),
            (r#"{"token": "cut of"#, r#"{"token": "***"#),
        ] {
            assert_eq!(masked(text, &known), expected);
        }
    }

    #[test]
    fn a_command_line_loses_its_secrets_and_keeps_their_names() {
        let line = "--test 'TOKEN=k7q2m9x4 curl -d password=password app'";
        assert_eq!(masked_flags(line), "--test 'TOKEN=*** curl -d password=*** app'");
        let line = "--variable a:DB_PASSWORD=$ecret77 --variable a:API_KEY=/Xk9+ab/Q7 --variable a:TOKEN=$TOKEN";
        assert_eq!(
            masked_flags(line),
            line.replace("$ecret77", MASK).replace("/Xk9+ab/Q7", MASK).replace("$TOKEN", MASK)
        );
    }
}
