//! The address of a log: a libpq connection string, with the extra parameter `log=NAME`.
//!
//! No error quotes the address: in one that is written wrongly, any part may be a password.

use std::{fmt, net::Ipv6Addr, path::Path, sync::Arc, time::Duration};

use dacapo_core::store::StoreError;
use tokio_postgres::Config;

use super::{
    forms::{self, AddressParts},
    parameters::{self, Parameters},
    tls::Mode,
};

const DEFAULT_LOG: &str = "main";
const DEFAULT_PORT: u16 = 5432;

/// With its prefix, the name of a schema stays within PostgreSQL's 63 bytes.
const LOG_BYTES_MAX: usize = 56;

/// Where a log is, such as `postgres://dacapo@db-1,db-2:5433/shop?log=orders`. It is shown without its password.
#[derive(Clone)]
pub struct Address {
    shown: String,
    parameters: Parameters,
    pub(super) hosts: Vec<Host>,
    /// The client's settings, without host, password and TLS.
    pub(super) config: Arc<Config>,
}

/// A name, an IP address, or the directory of a Unix socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Host {
    pub(super) name: String,
    pub(super) port: u16,
}

impl Address {
    /// Whether this is meant as an address, and not as the name of a file.
    pub fn is_one(text: &str) -> bool {
        crate::location::is_address(Path::new(text))
    }

    /// Parses an address. Environment variables such as `PGUSER` supply what it leaves out.
    ///
    /// # Errors
    /// [`StoreError::NotAStore`], with what to correct.
    pub fn parse(text: &str) -> Result<Self, StoreError> {
        Self::read(text.trim())
            .map_err(|why| StoreError::NotAStore(format!("the address of the database cannot be used: {why}")))
    }

    /// The name of the log.
    pub fn log(&self) -> &str {
        self.parameter("log").unwrap_or(DEFAULT_LOG)
    }

    /// The log's schema, as it is written in SQL.
    pub(in crate::postgres) fn schema(&self) -> String {
        format!("\"dacapo_{}\"", self.log())
    }

    /// Each host's name, and the address with that host alone.
    pub(in crate::postgres) fn by_host(&self) -> impl Iterator<Item = (String, Self)> {
        self.hosts.iter().map(|host| (host.to_string(), Self { hosts: vec![host.clone()], ..self.clone() }))
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    fn read(text: &str) -> Result<Self, String> {
        let AddressParts { parameters, dialect, shown } = forms::read(text)?;
        if Path::new(text).is_file() {
            return Err(
                "a file has this name, since an earlier Dacapo took the address for one; rename that file, and move \
                        its events into the database with `dacapo copy`"
                    .to_owned(),
            );
        }
        let mut parameters = parameters::resolve(parameters, dialect, text.contains("password"))?;
        // `hostaddr` stands in for `host`. If both are given, they must be equal.
        if let Some(numeric) = parameters.remove("hostaddr")
            && parameters.insert("host", numeric.clone()).is_some_and(|host| host != numeric)
        {
            return Err("it has both a host and hostaddr (or the variable PGHOSTADDR); give one of them".to_owned());
        }
        let address =
            Self { shown, hosts: Host::list(&parameters)?, config: Arc::new(config(&parameters)?), parameters };
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-".contains(&byte);
        if !(1..=LOG_BYTES_MAX).contains(&address.log().len()) || !address.log().bytes().all(is_plain) {
            return Err(format!("name the log with 1 to {LOG_BYTES_MAX} of the characters a-z, 0-9, _ and -"));
        }
        Mode::of(&address)?;
        Ok(address)
    }
}

fn config(parameters: &Parameters) -> Result<Config, String> {
    let defaults = "application_name=dacapo&connect_timeout=5&keepalives_idle=30&keepalives_interval=5";
    let mut config: Config = format!("postgres://?{defaults}&{}", parameters::passed_on(parameters))
        .parse()
        .map_err(|error| std::error::Error::source(&error).unwrap_or(&error).to_string())?;
    config.tcp_user_timeout(Duration::from_secs(60));
    if let Some(user) = parameters.get("user").cloned().or_else(|| whoami::username().ok()) {
        config.user(user);
    }
    if let Some(database) = parameters.get("dbname") {
        config.dbname(database);
    }
    Ok(config)
}

impl Host {
    pub(super) fn is_socket(&self) -> bool {
        self.name.starts_with('/')
    }

    /// Pairs the lists `host` and `port`. A single port is that of all hosts.
    fn list(parameters: &Parameters) -> Result<Vec<Self>, String> {
        let items = |name: &str| parameters.get(name).map_or("", String::as_str).split(',').collect::<Vec<_>>();
        let (names, ports) = (items("host"), items("port"));
        if ports.len() != 1 && ports.len() != names.len() {
            return Err("its ports do not match its hosts; give one port for each host, or one for all".to_owned());
        }
        names.iter().zip(ports.iter().cycle()).map(|(name, port)| Self::read(name, port)).collect()
    }

    fn read(name: &str, port: &str) -> Result<Self, String> {
        if name.starts_with('@') {
            return Err("a host that begins with @ is an abstract socket; give the folder of a socket".to_owned());
        }
        let port = if port.is_empty() { Some(DEFAULT_PORT) } else { port.trim().parse().ok().filter(|port| *port > 0) };
        let is_plain_name = !name.is_empty() && !name.contains([':', '[', ']']);
        let is_host = is_plain_name || name.starts_with('/') || name.parse::<Ipv6Addr>().is_ok();
        match port {
            Some(port) if is_host => Ok(Self { name: name.to_owned(), port }),
            _ => Err("write each host as NAME or NAME:PORT, with commas between them; as parameters, write \
                      host=NAME and port=PORT"
                .to_owned()),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') && !self.is_socket() { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.shown)
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.shown)
    }
}
