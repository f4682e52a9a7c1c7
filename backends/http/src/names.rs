//! Normalises host names and origins from a configuration, and compares them with those that browsers send.
//!
//! Both go through the parser that browsers use themselves, so that case, default ports, addresses and letters outside
//! of ASCII compare as they do there. A dot at the end of a name is ignored.

use url::{Host, Url};

/// An error that says why a text is not a host name or an origin, and how to write it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Misnamed(String);

/// Normalises an origin to the form that browsers send: `https://Console.example:443/app/` is `https://console.example`.
pub fn origin(text: &str) -> Result<String, Misnamed> {
    let text = text.trim();
    // Browsers send this origin for pages from local files.
    if text == "null" {
        return Ok(text.to_owned());
    }
    if text.contains('*') {
        return Err(Misnamed(format!(
            "{text:?} would let any page use this bus with the rights of its visitor; name each origin, such as \
             https://console.example"
        )));
    }
    if let Some(origin) = Url::parse(text).ok().as_ref().and_then(format_origin) {
        return Ok(origin);
    }
    // Suggest a scheme, unless the text has `//`: then it has a wrong scheme, and what was meant is unknown.
    let schemeless = Some(text).filter(|text| !text.contains("//"));
    let wanted = schemeless.and_then(|text| Url::parse(&format!("https://{text}")).ok()).and_then(|mut url| {
        // Suggest `http` for an IP address or `localhost`, since nobody has a certificate for those.
        if matches!(url.host(), Some(Host::Ipv4(_) | Host::Ipv6(_) | Host::Domain("localhost"))) {
            url.set_scheme("http").ok()?;
        }
        format_origin(&url)
    });
    Err(Misnamed(match wanted {
        Some(wanted) => format!("{text:?} is not an origin, since it has no scheme; write {wanted}"),
        None => format!("{text:?} is not an origin; write it like https://console.example"),
    }))
}

fn format_origin(url: &Url) -> Option<String> {
    let host = host_name(url)?;
    let port = url.port().map_or_default(|port| format!(":{port}"));
    Some(format!("{}://{host}{port}", url.scheme()))
}

/// Normalises a host name: `Bus.Example.`, `bus.example:7171` and `https://bus.example/` are `bus.example`.
pub fn host(text: &str) -> Result<String, Misnamed> {
    let text = text.trim();
    if text.contains('*') {
        return Err(Misnamed(format!(
            "{text:?} would accept any host name, also one that an attacker points at this machine; name each, such as \
             bus.example, or require tokens (`auth`), where every name is accepted"
        )));
    }
    if let Ok(address) = text.parse::<std::net::Ipv6Addr>() {
        return Ok(format!("[{address}]"));
    }
    let url = if text.contains("://") { Url::parse(text) } else { Url::parse(&format!("http://{text}")) };
    url.ok()
        .as_ref()
        .and_then(host_name)
        .ok_or_else(|| Misnamed(format!("{text:?} is not a host name; write it like bus.example")))
}

/// Parses a `Host` header, which may hold only a host and a port.
fn parse_host(scheme: &str, host: &str) -> Option<Url> {
    let is_plain = !host.contains(['/', '\\', '?', '#', '@', ' ']);
    is_plain.then(|| Url::parse(&format!("{scheme}://{host}")).ok())?
}

/// Whether a `Host` header is an IP address, `localhost`, or one of `hosts`, which must be normalised by [`host`].
pub fn is_ours(header: &str, hosts: &[String]) -> bool {
    let Some(url) = parse_host("http", header) else { return false };
    match url.host() {
        Some(Host::Ipv4(_) | Host::Ipv6(_)) => true,
        _ => host_name(&url).is_some_and(|name| name == "localhost" || hosts.contains(&name)),
    }
}

/// Whether a request is same-origin, by its `Origin` and `Host` headers. The scheme is not compared, since a proxy may
/// terminate TLS.
pub fn is_own_page(origin: &str, host: &str) -> bool {
    let endpoint = |url: &Url| Some((host_name(url)?, url.port_or_known_default()));
    let Ok(origin) = Url::parse(origin) else { return false };
    let Some(page) = endpoint(&origin) else { return false };
    parse_host(origin.scheme(), host).as_ref().and_then(endpoint) == Some(page)
}

/// The URL's host in lower case, without a dot at its end.
fn host_name(url: &Url) -> Option<String> {
    let host = url.host_str()?;
    let host = host.strip_suffix('.').unwrap_or(host);
    (!host.is_empty()).then(|| host.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_read_as_people_write_it() {
        for (written, said) in [
            ("https://console.example", "https://console.example"),
            ("https://Console.Example/", "https://console.example"),
            (" https://console.example:443/app?x#y ", "https://console.example"),
            ("http://console.example.:80", "http://console.example"),
            ("http://localhost:3000/", "http://localhost:3000"),
            ("http://[0:0::1]:8080", "http://[::1]:8080"),
            ("https://bücher.example", "https://xn--bcher-kva.example"),
            ("null", "null"),
            ("chrome-extension://abcdefg/", "chrome-extension://abcdefg"),
        ] {
            assert_eq!(origin(written).as_deref(), Ok(said), "{written}");
        }
        for (written, expected) in [
            ("console.example", "write https://console.example"),
            ("console.example:8443/app", "write https://console.example:8443"),
            ("localhost:3000", "write http://localhost:3000"),
            ("127.0.0.1:3000", "write http://127.0.0.1:3000"),
            ("*", "name each origin"),
            ("https://*.example", "name each origin"),
            ("", "write it like"),
            ("https://", "write it like"),
        ] {
            let error = origin(written).expect_err(written).to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_host_is_read_as_people_write_it() {
        for (written, name) in [
            ("bus.example", "bus.example"),
            ("Bus.Example.", "bus.example"),
            ("bus.example:7171", "bus.example"),
            ("https://bus.example/", "bus.example"),
            ("my_bus", "my_bus"),
            ("::1", "[::1]"),
            ("[::1]:7171", "[::1]"),
        ] {
            assert_eq!(host(written).as_deref(), Ok(name), "{written}");
        }
        for wrong in ["", "*", "*.example", "a b", "http://"] {
            assert!(host(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn addresses_localhost_and_given_names_are_ours() {
        let hosts = ["bus.example".to_owned()];
        let ours = [
            "127.0.0.1:7171",
            "127.0.0.1",
            "[::1]:7171",
            "[::1]",
            "localhost:7171",
            "LOCALHOST",
            "localhost.",
            "Bus.Example:80",
            "bus.example.:7171",
        ];
        for ours in ours {
            assert!(is_ours(ours, &hosts), "{ours}");
        }
        let foreign = [
            "",
            "evil.example",
            "evil.example:7171",
            "127.0.0.1.evil.example",
            "localhost.evil.example",
            ":1",
            "evil.example/@localhost",
            "localhost@evil.example",
            "evil.example#localhost",
        ];
        for foreign in foreign {
            assert!(!is_ours(foreign, &hosts), "{foreign}");
        }
    }

    #[test]
    fn a_page_is_our_own_if_it_comes_from_where_the_request_goes() {
        assert!(is_own_page("http://127.0.0.1:7171", "127.0.0.1:7171"));
        assert!(is_own_page("https://bus.example", "Bus.example"), "a proxy does TLS");
        assert!(is_own_page("https://bus.example", "bus.example.:443"), "the port that everyone leaves out");
        assert!(!is_own_page("http://127.0.0.1:8080", "127.0.0.1:7171"), "another port is another origin");
        assert!(!is_own_page("null", "127.0.0.1:7171"), "a page from a file");
    }
}
