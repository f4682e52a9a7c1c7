//! Translates the URLs of JDBC and `SQLAlchemy` into libpq's parameters, where those drivers read them otherwise.

use super::forms::Pairs;

/// Whose rules an address follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Libpq,
    Jdbc,
    /// `SQLAlchemy` with a driver that is built on libpq, such as psycopg.
    SqlAlchemy,
    /// `SQLAlchemy` with asyncpg, whose `ssl` is libpq's `sslmode`.
    Asyncpg,
    /// `SQLAlchemy` with pg8000.
    Pg8000,
}

impl Dialect {
    /// The dialect of a URL with the scheme `postgresql+DRIVER`.
    pub(super) fn of_driver(driver: &str) -> Self {
        match driver {
            "asyncpg" => Self::Asyncpg,
            "pg8000" => Self::Pg8000,
            _ => Self::SqlAlchemy,
        }
    }

    /// Whether its driver takes what an address leaves out from variables such as `PGPORT`.
    pub(super) fn reads_variables(self) -> bool {
        !matches!(self, Self::Jdbc | Self::Pg8000)
    }

    /// Returns libpq's `port` for the ports of a URL's hosts. A host without a port has an empty one.
    pub(super) fn port(self, ports: &[&str]) -> Result<String, String> {
        if matches!(self, Self::Libpq | Self::Jdbc) || !ports.contains(&"") {
            return Ok(ports.join(","));
        }
        if ports.concat().is_empty() {
            return Ok(String::new());
        }
        Err("only some hosts have a port, which SQLAlchemy and libpq read differently; give each its port".to_owned())
    }

    /// Returns the parameters that mean to libpq what this query means to the driver.
    pub(super) fn translate(self, query: Pairs) -> Result<Pairs, String> {
        match self {
            Self::Libpq => Ok(query),
            Self::Jdbc => Ok(of_jdbc(query)),
            Self::SqlAlchemy | Self::Pg8000 => of_sqlalchemy(query),
            Self::Asyncpg => of_sqlalchemy(query.into_iter().map(of_asyncpg).collect()),
        }
    }
}

/// `ssl=true` verifies the server, and `sslmode` overrides `ssl` wherever it stands.
fn of_jdbc(mut query: Pairs) -> Pairs {
    if query.iter().any(|(name, _)| name == "sslmode") {
        query.retain(|(name, _)| name != "ssl");
    } else if query.iter().any(|(name, value)| name == "ssl" && value.eq_ignore_ascii_case("true")) {
        query.push(("sslmode".to_owned(), "verify-full".to_owned()));
    }
    query
}

fn of_asyncpg((name, value): (String, String)) -> (String, String) {
    let is_mode = name == "ssl" && !["true", "false"].contains(&value.to_ascii_lowercase().as_str());
    (if is_mode { "sslmode".to_owned() } else { name }, value)
}

/// Repeated hosts and ports are lists, a host may be `NAME:PORT`, and an empty value counts as absent.
fn of_sqlalchemy(query: Pairs) -> Result<Pairs, String> {
    let (mut hosts, mut ports_in_hosts, mut ports, mut others) = (Vec::new(), Vec::new(), Vec::new(), Pairs::new());
    for (name, value) in query {
        match name.as_str() {
            _ if value.is_empty() && name != "log" => {}
            "host" => {
                for host in value.split(',') {
                    let has_port = !host.starts_with('/') && host.matches(':').count() == 1;
                    let (host, port) = host.split_once(':').filter(|_| has_port).unwrap_or((host, ""));
                    hosts.push(host.to_owned());
                    ports_in_hosts.push(port.to_owned());
                }
            }
            "port" => ports.push(value),
            _ if others.iter().any(|(other, _)| *other == name) => {
                return Err("a parameter stands twice; give it once".to_owned());
            }
            _ => others.push((name, value)),
        }
    }
    if ports.is_empty() {
        ports = ports_in_hosts;
    } else if !ports_in_hosts.concat().is_empty() {
        return Err("it has both host=NAME:PORT and port; give the ports in one place".to_owned());
    }
    let lists = [("host".to_owned(), hosts.join(",")), ("port".to_owned(), ports.join(","))];
    others.extend(lists.into_iter().filter(|(_, list)| !list.is_empty()));
    Ok(others)
}
