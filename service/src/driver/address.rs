//! The address of a bus, as people type and copy it.

use std::{io, net::Ipv6Addr, str::FromStr};

const HAS_PASSWORD: &str = "it holds a name or a password; a bus takes a token, which is given by itself";

/// Where a bus listens: `ws://`, `http://` or nothing before `host:port` for plain text, `wss://` or `https://` for
/// TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BusAddress {
    is_tls: bool,
    authority: String,
}

/// Why a text is not the address of a bus.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not the address of a bus: {why}; use something like ws://127.0.0.1:7171")]
pub struct BusAddressError {
    text: String,
    why: &'static str,
}

impl BusAddress {
    /// Reads one address, or those of several buses of one log with commas between them.
    pub fn list(text: &str) -> Result<Vec<Self>, BusAddressError> {
        // Such a text is not split at commas, so that no part of a password is shown in the error.
        if text.contains('@') {
            return Ok(vec![text.parse().map_err(|error| BusAddressError { why: HAS_PASSWORD, ..error })?]);
        }
        let mut list: Vec<Self> = Vec::new();
        for part in text.split(',').filter(|part| !part.trim().is_empty()) {
            let address: Self = part.parse()?;
            if list.first().is_some_and(|first| first.is_tls != address.is_tls) {
                let why = "of several addresses, either all or none begin with https or wss";
                return Err(BusAddressError { text: text.to_owned(), why });
            }
            if !list.contains(&address) {
                list.push(address);
            }
        }
        if list.is_empty() { Ok(vec![text.parse()?]) } else { Ok(list) }
    }

    /// Fails if a redirect to this address would switch between TLS and plain text.
    pub(super) fn check_redirect(&self, from_tls: bool) -> io::Result<()> {
        match (from_tls, self.is_tls) {
            (true, false) => Err(io::Error::other("without TLS, which would expose the token and the events")),
            (false, true) => Err(io::Error::other("with TLS, which this client was not told to use")),
            _ => Ok(()),
        }
    }

    /// Whether to use TLS.
    pub(crate) fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// `host:port`.
    pub fn authority(&self) -> &str {
        &self.authority
    }
}

impl FromStr for BusAddress {
    type Err = BusAddressError;

    fn from_str(text: &str) -> Result<Self, BusAddressError> {
        match parse(text) {
            Ok((is_tls, authority)) => Ok(Self { is_tls, authority }),
            // A password must not be logged.
            Err(why) => {
                let text = text.rsplit_once('@').map_or_else(|| text.to_owned(), |(_, host)| format!("…@{host}"));
                Err(BusAddressError { text, why })
            }
        }
    }
}

/// Returns whether the URL uses TLS, and its `host:port`, or else what is wrong with it. People copy addresses with the
/// path of one of the bus's pages, and leave out the port if it is the scheme's default.
fn parse(url: &str) -> Result<(bool, String), &'static str> {
    let (scheme, rest) = match url.trim().split_once("://") {
        Some((scheme, rest)) => (scheme.to_ascii_lowercase(), rest),
        None => (String::new(), url.trim()),
    };
    let (is_tls, default_port) = match scheme.as_str() {
        "http" | "ws" => (false, Some(80)),
        "https" | "wss" => (true, Some(443)),
        "" => (false, None),
        _ => return Err("it begins with neither http, https, ws nor wss"),
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if !matches!(path, "" | "/") && !path.starts_with("/v1/") {
        return Err("a bus has no such path");
    }
    if authority.contains('@') {
        return Err(HAS_PASSWORD);
    }
    // The colons of an IPv6 address are inside brackets.
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => {
            (host, Some(port.parse().map_err(|_| "its port is not a number up to 65535")?))
        }
        _ => (authority, default_port),
    };
    let port: u16 = port.ok_or("it names no port")?;
    match host {
        "" => Err("it names no host"),
        _ if host.parse::<Ipv6Addr>().is_ok() => Ok((is_tls, format!("[{host}]:{port}"))),
        _ if host.contains(':') && !host.starts_with('[') => {
            Err("an IPv6 address stands in brackets, such as [::1]:7171")
        }
        _ => Ok((is_tls, format!("{}:{port}", host.to_ascii_lowercase()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_repeated() {
        let error = "http://ada:secret@bus.example".parse::<BusAddress>().expect_err("a bus takes a token");
        assert!(!error.to_string().contains("secret") && error.to_string().contains("bus.example"), "{error}");
    }

    #[test]
    fn addresses_say_whether_it_is_tls() {
        let is = |tls, authority: &str| Ok((tls, authority.to_owned()));
        for url in ["http://127.0.0.1:7171", "ws://127.0.0.1:7171/v1/bus", "127.0.0.1:7171", "http://127.0.0.1:7171/"] {
            assert_eq!(parse(url), is(false, "127.0.0.1:7171"), "{url}");
        }
        for url in ["https://bus.example:443", "wss://bus.example:443/v1/bus"] {
            assert_eq!(parse(url), is(true, "bus.example:443"), "{url}");
        }
        for url in ["http://:1", "http://x:y", "http://x:1/path", "ftp://x:1", ""] {
            assert!(parse(url).is_err(), "{url}");
        }
    }

    #[test]
    fn addresses_are_read_as_people_copy_them() {
        for (url, tls, authority) in [
            ("https://bus.example", true, "bus.example:443"),
            ("https://bus.example/", true, "bus.example:443"),
            ("wss://bus.example/v1/bus", true, "bus.example:443"),
            ("http://bus.example", false, "bus.example:80"),
            ("ws://bus.example", false, "bus.example:80"),
            (" HTTPS://Bus.Example:8443/v1/services ", true, "bus.example:8443"),
            ("http://127.0.0.1:7171/v1/services", false, "127.0.0.1:7171"),
            ("https://[::1]", true, "[::1]:443"),
            ("http://[::1]:7171/", false, "[::1]:7171"),
            ("[::1]:7171", false, "[::1]:7171"),
            ("::1:7171", false, "[::1]:7171"),
        ] {
            assert_eq!(parse(url), Ok((tls, authority.to_owned())), "{url}");
        }
        for (url, why) in [
            ("bus.example", "no port"),
            ("http://bus.example:70000", "65535"),
            ("http://ada:secret@bus.example", "token"),
            ("http://::x", "number"),
            ("http://a:b:1", "brackets"),
            ("https://bus.example/bus", "path"),
        ] {
            assert!(parse(url).is_err_and(|error| error.contains(why)), "{url}");
        }
    }
}
