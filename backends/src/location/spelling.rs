//! Recognises text that is meant as the address of a database, and hides passwords in text that may hold one.

/// The names by which a libpq or .NET connection string (a list of `NAME=VALUE`) is recognised.
const POSTGRES_NAMES: &[&str] =
    &["host", "hostaddr", "server", "port", "dbname", "database", "user", "username", "password", "service"];

/// The names whose value is a password.
const PASSWORD_NAMES: &[&str] = &["password", "pwd"];

/// Strips the quotes that a file of environment variables may have left around a value.
pub(crate) fn unquoted(text: &str) -> &str {
    let text = text.trim();
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).map_or(text, str::trim)
}

/// Whether the text is an address in any form, even an unusable one, since nobody wants a file with such a name.
pub(super) fn is_address(text: &str) -> bool {
    let text = unquoted(text).trim_start_matches(['"', '\'']).to_ascii_lowercase();
    if text.starts_with(['.', '/']) {
        return false;
    }
    // The word before each `=`.
    let names =
        text.match_indices('=').filter_map(|(at, _)| text[..at].trim_end().rsplit([' ', '\t', '\n', ';']).next());
    ["postgres:/", "postgresql:/", "jdbc:"].iter().any(|start| text.starts_with(start))
        || text.contains("://")
        || names.into_iter().any(|name| POSTGRES_NAMES.contains(&name))
}

/// The text with `…` for each password in it: behind the user of a URL, or behind a name such as `password=`.
pub fn without_passwords(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(password) = [in_url(rest), by_name(rest)].into_iter().flatten().min_by_key(|range| range.start) {
        shown.extend([&rest[..password.start], "…"]);
        rest = &rest[password.end..];
    }
    shown + rest
}

/// Finds the first password in a URL. A password may contain `@`, so it ends at the last `@` before any whitespace.
fn in_url(text: &str) -> Option<std::ops::Range<usize>> {
    text.match_indices("://").find_map(|(at, mark)| {
        let start = at + mark.len();
        let (login, _) = text[start..].split(char::is_whitespace).next()?.rsplit_once('@')?;
        let (user, password) = login.split_once(':')?;
        // In `http://host:7171/keys/a@3` a port follows the colon.
        let is_port = password.split_once('/').is_some_and(|(port, _)| port.parse::<u16>().is_ok());
        let is_http = text[..at].trim_end_matches('s').ends_with("http");
        let is_host_and_port = is_http && is_port;
        if user.contains('/') || is_host_and_port {
            return None;
        }
        Some(start + user.len() + 1..start + login.len())
    })
}

/// Finds the first value of one of `PASSWORD_NAMES`, with its quotes if it has any.
fn by_name(text: &str) -> Option<std::ops::Range<usize>> {
    text.match_indices('=').find_map(|(at, _)| {
        let before = text[..at].trim_end_matches(' ');
        let ends_with = |name: &&str| {
            let tail = before.len().checked_sub(name.len()).and_then(|start| before.get(start..));
            tail.is_some_and(|tail| tail.eq_ignore_ascii_case(name))
        };
        if !PASSWORD_NAMES.iter().any(ends_with) {
            return None;
        }
        // The value ends after its closing quote, or without quotes at whitespace. A backslash escapes the next letter.
        let value = text[at + 1..].trim_start_matches(' ');
        let quote = value.chars().next().filter(|first| matches!(first, '"' | '\''));
        let quote_length = usize::from(quote.is_some());
        let mut is_escaped = false;
        let length = value.char_indices().skip(quote_length).find_map(|(index, letter)| {
            let is_end = !is_escaped && quote.map_or(letter.is_whitespace(), |quote| letter == quote);
            is_escaped = !is_escaped && letter == '\\';
            is_end.then_some(index + quote_length)
        });
        let start = text.len() - value.len();
        Some(start..start + length.unwrap_or(value.len()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_paste_is_no_file_and_shows_no_password() {
        for text in [
            "host=db user=ann password=Zebra7",
            "dbname = shop password = 'a Zebra7\\' Zebra7'",
            "Server=db;User Id=ann;Pwd=Zebra7;",
            "jdbc:postgresql://db/shop?user=ann&password=Zebra7",
            "\"postgresql+psycopg://ann:Zebra7@db/shop\"",
            "DATABASE_URL=postgres://ann:a/b@Zebra7@db/shop",
            "mysql://ann:Zebra7@db/shop",
        ] {
            assert!(is_address(text), "{text}");
            assert!(!without_passwords(&format!("cannot use {text} here")).contains("Zebra7"), "{text}");
        }
        for text in ["bus.db", "day=3.db", "./host=db", "/srv/user=7/bus.db", "logs/user=7/bus.db", "é"] {
            assert!(!is_address(text), "{text}");
        }
        for text in ["see http://bus:7171/v1/keys/a@3", "postgres://ann@db:5432/shop", "a=b é=ü"] {
            assert_eq!(without_passwords(text), text);
        }
    }
}
