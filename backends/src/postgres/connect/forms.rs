//! Parses the forms of an address: a URL, also in the variants of other drivers, and libpq's list of `NAME=VALUE`.
//!
//! No error quotes the address: in one that is written wrongly, any part may be a password.

use percent_encoding::percent_decode_str;

use super::dialects::Dialect;

const HINT: &str = "write it as postgres://USER@HOST:PORT/DATABASE";

/// Names and values. A later one overrides an earlier one.
pub(super) type Pairs = Vec<(String, String)>;

/// A parsed address.
pub(super) struct AddressParts {
    /// Its parameters, as libpq would have to be given them.
    pub(super) parameters: Pairs,
    pub(super) dialect: Dialect,
    /// The address for display, without its password.
    pub(super) shown: String,
}

pub(super) fn read(text: &str) -> Result<AddressParts, String> {
    let text = crate::location::spelling::unquoted(text);
    let url = text.get(..5).filter(|start| start.eq_ignore_ascii_case("jdbc:")).map_or(text, |_| &text[5..]);
    let is_scheme =
        |scheme: &str| scheme.chars().all(|letter| letter.is_ascii_alphanumeric() || "+_-".contains(letter));
    // A scheme may name a driver, as in `postgresql+asyncpg`. In a list, `://` may stand within a value.
    match url.split_once("://") {
        Some((scheme, rest)) if is_scheme(scheme) => {
            let (database, dialect) = match scheme.split_once('+') {
                Some((database, driver)) => (database, Dialect::of_driver(driver)),
                None if url == text => (scheme, Dialect::Libpq),
                None => (scheme, Dialect::Jdbc),
            };
            if !["postgres", "postgresql"].contains(&&*database.to_ascii_lowercase()) {
                return Err(format!("{scheme}:// is no address of PostgreSQL; {HINT}, or name a file by its path"));
            }
            // The whole scheme is shown, since the same text can mean something else under another one.
            parse_url(&text[..text.len() - rest.len()], rest, dialect)
        }
        Some((before, _)) if !before.contains('=') || before.to_ascii_lowercase().contains("=postgres") => {
            Err(format!("something stands before its URL, such as a variable's name or a quotation mark; {HINT}"))
        }
        _ => parse_list(text),
    }
}

/// The client library's parser cannot do this: it adds `host=` and `port=` to those before them, and knows only three modes of TLS.
fn parse_url(scheme: &str, rest: &str, dialect: Dialect) -> Result<AddressParts, String> {
    let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if rest.contains('@') {
        return Err("it has an @ behind a / or ?; within a password or a value, write %40, %2F and %3F".to_owned());
    }
    let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    let decoded = |name: &str, value: &str, plus_is_space: bool| -> Result<(String, String), String> {
        let value = if plus_is_space { value.replace('+', " ") } else { value.to_owned() };
        let value = percent_decode_str(&value).decode_utf8().ok().filter(|value| !value.contains('\0'));
        let part = if query.contains("password=") { "a part of it".to_owned() } else { format!("its {name}") };
        Ok((name.to_owned(), value.ok_or_else(|| format!("{part} is no text; write a % as %25"))?.into_owned()))
    };
    let (names, ports): (Vec<_>, Vec<_>) = hosts.split(',').map(name_and_port).unzip();
    let mut parameters = vec![
        decoded("user", user, false)?,
        decoded("password", password, false)?,
        decoded("host", &names.join(","), false)?,
        decoded("port", &dialect.port(&ports)?, false)?,
        decoded("dbname", path.strip_prefix('/').unwrap_or(path), dialect == Dialect::Jdbc)?,
    ];
    parameters.retain(|(_, value)| !value.is_empty());
    let (mut fields, mut shown) = (Pairs::new(), Vec::new());
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').ok_or("a parameter has no value; write NAME=VALUE")?;
        fields.push(decoded(name, value, dialect != Dialect::Libpq)?);
        shown.extend((name != "password").then_some(pair));
    }
    parameters.extend(dialect.translate(fields)?);
    let at = if user.is_empty() { "" } else { "@" };
    let mark = if shown.is_empty() { "" } else { "?" };
    Ok(AddressParts { parameters, dialect, shown: format!("{scheme}{user}{at}{hosts}{path}{mark}{}", shown.join("&")) })
}

/// Splits one host of a URL, such as `db:5433` or `[::1]`. Either part may be empty.
fn name_and_port(host: &str) -> (&str, &str) {
    match host.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, "")) => (address, ""),
        Some((address, rest)) => rest.strip_prefix(':').map_or((host, ""), |port| (address, port)),
        None => host.split_once(':').unwrap_or((host, "")),
    }
}

/// Parses a list such as `host=db password='a b'`, in which a backslash escapes the next character.
fn parse_list(mut text: &str) -> Result<AddressParts, String> {
    let (mut parameters, mut shown) = (Vec::new(), Vec::new());
    while !text.is_empty() {
        let (name, rest) = text.split_once('=').ok_or(HINT)?;
        let (name, rest) = (name.trim_end(), rest.trim_start());
        let is_quoted = rest.starts_with('\'');
        let (mut letters, mut value) = (rest[usize::from(is_quoted)..].chars(), String::new());
        loop {
            match letters.next() {
                None if is_quoted => return Err("a quotation mark is open; close it".to_owned()),
                Some('\'') if is_quoted => break,
                Some('\\') => value.extend(letters.next()),
                Some(letter) if is_quoted || !letter.is_whitespace() => value.push(letter),
                _ => break,
            }
        }
        let is_first_pair = parameters.is_empty();
        let has_bare_semicolon = !is_quoted && name != "password" && value.contains(';');
        if is_first_pair && has_bare_semicolon {
            return Err(format!(
                "it has the form of .NET, with semicolons; {HINT}, or as host=HOST dbname=DATABASE user=USER"
            ));
        }
        shown.extend((name != "password").then(|| text[..text.len() - letters.as_str().len()].trim_end()));
        parameters.push((name.to_owned(), value));
        text = letters.as_str().trim_start();
    }
    Ok(AddressParts { parameters, dialect: Dialect::Libpq, shown: shown.join(" ") })
}
