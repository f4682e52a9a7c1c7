//! The address of a log: a URL as libpq reads it, and `log=NAME`.
//!
//! No error quotes the address: in one that is written wrongly, any part may be a password.

use std::{collections::BTreeMap, env, fmt, path::Path, sync::Arc, time::Duration};

use dacapo_core::store::StoreError;
use percent_encoding::percent_decode_str;
use tokio_postgres::Config;

use super::tls::Mode;

const DEFAULT_LOG: &str = "main";
const DEFAULT_PORT: u16 = 5432;

/// With its prefix, the name of a schema stays within PostgreSQL's 63 bytes.
const LOG_BYTES_MAX: usize = 56;

/// Parameters that are read here, each with the variable that stands in for it.
const OWN: &[(&str, Option<&str>)] = &[
    ("log", None),
    ("host", Some("PGHOST")),
    ("port", Some("PGPORT")),
    ("user", Some("PGUSER")),
    ("dbname", Some("PGDATABASE")),
    ("password", None),
    ("passfile", Some("PGPASSFILE")),
    ("sslmode", Some("PGSSLMODE")),
    ("sslrootcert", Some("PGSSLROOTCERT")),
    ("sslcert", Some("PGSSLCERT")),
    ("sslkey", Some("PGSSLKEY")),
    // Without effect: all hosts are asked for their roles.
    ("target_session_attrs", None),
    ("load_balance_hosts", None),
];

/// Parameters that the client library reads.
const PASSED_ON: &[&str] = &[
    "application_name",
    "channel_binding",
    "connect_timeout",
    "keepalives",
    "keepalives_idle",
    "keepalives_interval",
    "options",
    "sslnegotiation",
];

/// Where a log is, such as `postgres://dacapo@db-1,db-2:5433/shop?log=orders`. It is shown without its password.
#[derive(Clone)]
pub struct Address {
    shown: String,
    parameters: BTreeMap<&'static str, String>,
    pub(super) hosts: Vec<Host>,
    /// Without host, password and TLS.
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

    /// Reads an address. Variables such as `PGUSER` stand in for what it leaves out.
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
        let (scheme, rest) = text
            .split_once("://")
            .filter(|_| Self::is_one(text))
            .ok_or("write it as postgres://USER@HOST:PORT/DATABASE")?;
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if rest.contains('@') {
            return Err("it has an @ behind a / or ?; within a password or a value, write %40, %2F and %3F".to_owned());
        }
        let (login, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = login.split_once(':').unwrap_or((login, ""));
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));

        let mut given = vec![("user", user), ("password", password), ("host", hosts)];
        given.push(("dbname", path.trim_start_matches('/')));
        let (mut shown, mut passed_on) = (Vec::new(), Vec::new());
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').ok_or("a parameter has no value; write NAME=VALUE")?;
            match OWN.iter().find(|(own, _)| *own == name) {
                Some((own, _)) => given.push((own, value)),
                None if PASSED_ON.contains(&name) => passed_on.push(pair),
                None => return Err(unknown(if query.contains("password=") { "one of its parameters" } else { name })),
            }
            shown.extend((name != "password").then_some(pair));
        }
        let mut parameters: BTreeMap<_, _> = OWN
            .iter()
            .filter_map(|(name, variable)| Some((*name, env::var((*variable)?).ok()?)))
            .filter(|(_, value)| !value.is_empty())
            .collect();
        // An empty name of a log is more likely a variable that was not set than a wish for the default.
        for (name, value) in given.into_iter().filter(|(name, value)| !value.is_empty() || *name == "log") {
            let value = percent_decode_str(value).decode_utf8().ok().filter(|value| !value.contains('\0'));
            parameters.insert(name, value.ok_or_else(|| format!("its {name} is no text; write a % as %25"))?.into());
        }

        let (at, mark) = (if user.is_empty() { "" } else { "@" }, if shown.is_empty() { "" } else { "?" });
        let address = Self {
            shown: format!("{scheme}://{user}{at}{hosts}{path}{mark}{}", shown.join("&")),
            hosts: Host::list(&parameters)?,
            config: Arc::new(config(&passed_on, &parameters)?),
            parameters,
        };
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_-".contains(&byte);
        if !(1..=LOG_BYTES_MAX).contains(&address.log().len()) || !address.log().bytes().all(is_plain) {
            return Err(format!("name the log with 1 to {LOG_BYTES_MAX} of the characters a-z, 0-9, _ and -"));
        }
        Mode::of(&address)?;
        Ok(address)
    }
}

fn unknown(name: &str) -> String {
    let known: Vec<_> = OWN.iter().map(|(name, _)| name).chain(PASSED_ON).copied().collect();
    format!("{name} is unknown; the parameters are {}", known.join(", "))
}

fn config(passed_on: &[&str], parameters: &BTreeMap<&str, String>) -> Result<Config, String> {
    let defaults = "application_name=dacapo&connect_timeout=5&keepalives_idle=30&keepalives_interval=5";
    let mut config: Config = format!("postgres://?{defaults}&{}", passed_on.join("&"))
        .parse()
        .map_err(|error| std::error::Error::source(&error).unwrap_or(&error).to_string())?;
    config.tcp_user_timeout(Duration::from_secs(60));
    if let Some(user) = parameters.get("user").cloned().or_else(|| env::var("USER").ok()) {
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

    fn list(parameters: &BTreeMap<&str, String>) -> Result<Vec<Self>, String> {
        let ports: Vec<_> = parameters.get("port").iter().flat_map(|ports| ports.split(',')).collect();
        let hosts = parameters.get("host").map_or("", String::as_str).split(',').enumerate();
        hosts.map(|(index, host)| Self::read(host, ports.get(index).or(ports.first()).copied())).collect()
    }

    fn read(text: &str, port: Option<&str>) -> Result<Self, String> {
        let (name, port) = match text.rsplit_once(':') {
            Some((name, port)) if name.ends_with(']') || !name.contains([':', '[']) => (name, Some(port)),
            _ => (text, port),
        };
        let name = name.trim_matches(['[', ']']).to_owned();
        let port = port.map_or(Some(DEFAULT_PORT), |port| port.parse().ok().filter(|port| *port > 0));
        let is_name = !name.is_empty() && (!name.contains(':') || name.parse::<std::net::Ipv6Addr>().is_ok());
        match port {
            Some(port) if is_name => Ok(Self { name, port }),
            _ => Err("write each host as NAME or NAME:PORT, with commas between them".to_owned()),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, port } = self;
        if name.contains(':') { write!(f, "[{name}]:{port}") } else { write!(f, "{name}:{port}") }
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
