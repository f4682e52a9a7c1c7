//! A connection to one Redis server, on which every call has a time-out.
//!
//! The `redis` crate encodes commands and parses replies. This module owns the socket, so that a pipeline ends at its first
//! time-out, and certificates are trusted by the same rules as those of a bus.

use std::{
    io::{self, Read, Write},
    net::{TcpStream, ToSocketAddrs as _},
    path::Path,
    time::Duration,
};

use redis::{
    ConnectionAddr, ConnectionLike, IntoConnectionInfo as _, Parser, RedisConnectionInfo, RedisError, RedisResult,
    Value,
};

use super::tls::Tls;

/// How long the server may take to accept a connection, to take a byte, and to send one.
const TIMEOUT: Duration = Duration::from_secs(2);

const NO_CLUSTER: &str = "Redis Cluster and Sentinel are not supported, since a state is written in transactions over \
                          many keys; name a single server";

/// A plain or encrypted socket.
pub(super) trait Socket: Read + Write + Send {}

impl<T: Read + Write + Send> Socket for T {}

/// Where a server is, and how to log in.
pub(super) struct Address {
    host: String,
    port: u16,
    login: RedisConnectionInfo,
    tls: Option<Tls>,
}

impl Address {
    /// Parses a URL. No error quotes a part of it, which may be a password.
    pub(super) fn parse(url: &str, tls_ca: Option<&Path>) -> RedisResult<Self> {
        let unreadable = || {
            failure(
                "its address is not of the form redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], with a password \
                 that is percent-encoded",
            )
        };
        let (scheme, rest) = url.split_once("://").ok_or_else(unreadable)?;
        let (login, location) = rest.rsplit_once('@').unwrap_or(("", rest));
        if scheme.contains("cluster") || scheme.contains("sentinel") || location.contains(',') {
            return Err(failure(NO_CLUSTER));
        }
        if !matches!(scheme, "redis" | "rediss") || login.contains(['/', '?', '#']) {
            return Err(unreadable());
        }
        let info = format!("redis://{rest}").into_connection_info().map_err(|_| unreadable())?;
        let ConnectionAddr::Tcp(host, port) = info.addr().clone() else { return Err(unreadable()) };
        let tls = (scheme == "rediss").then(|| Tls::new(&host, tls_ca)).transpose()?;
        Ok(Self { host, port, login: info.redis_settings().clone(), tls })
    }

    /// Connects and logs in.
    pub(super) fn connect(&self) -> RedisResult<Connection> {
        let socket = match &self.tls {
            Some(tls) => tls.connect(|| self.tcp()),
            None => self.tcp().map(|tcp| Box::new(tcp) as Box<dyn Socket>),
        };
        let socket = socket.map_err(|error| explain(error.into()))?;
        let mut connection = Connection { socket, parser: Parser::new(), db: self.login.db() };
        if let Some(password) = self.login.password() {
            let answer = redis::cmd("AUTH").arg(self.login.username()).arg(password).exec(&mut connection);
            // A server that does not know the command echoes its arguments, which include the password.
            answer.map_err(|error| match error.code() {
                Some(code) => failure(&format!("it does not accept the user and the password ({code})")),
                None => error,
            })?;
        }
        // If the user may not run `INFO`, a cluster is detected at the first transaction.
        match redis::cmd("INFO").arg("server").query::<String>(&mut connection) {
            Ok(info) if info.contains("_mode:cluster") || info.contains("_mode:sentinel") => {
                return Err(failure(NO_CLUSTER));
            }
            // An error without a code is not the server's answer, so the connection has failed.
            Err(error) if error.code().is_none() => return Err(error),
            _ => {}
        }
        if connection.db != 0 {
            redis::cmd("SELECT").arg(connection.db).exec(&mut connection)?;
        }
        Ok(connection)
    }

    fn tcp(&self) -> io::Result<TcpStream> {
        let mut connected = Err(io::Error::other("its host name has no address"));
        for address in (self.host.as_str(), self.port).to_socket_addrs()? {
            connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
        }
        let tcp = connected?;
        tcp.set_read_timeout(Some(TIMEOUT))?;
        tcp.set_write_timeout(Some(TIMEOUT))?;
        tcp.set_nodelay(true)?;
        Ok(tcp)
    }
}

/// Returns a URL for display, without its user, password and query, even if it cannot be parsed.
pub(in crate::lua::store) fn without_password(url: &str) -> String {
    let is_scheme = |end: &usize| !url[..*end].contains([':', '@']);
    let (scheme, rest) = url.split_at(url.find("://").filter(is_scheme).map_or(0, |end| end + 3));
    match rest.rsplit_once('@') {
        // A `?` in the password, or an `@` in the query.
        Some((login, _)) if login.contains('?') => format!("{scheme}***"),
        Some((_, place)) => format!("{scheme}***@{}", place.split('?').next().unwrap_or_default()),
        None => format!("{scheme}{}", rest.split('?').next().unwrap_or_default()),
    }
}

/// A connection to the server. It is dropped after an error in a pipeline, since unread replies may be left on it.
pub(super) struct Connection {
    socket: Box<dyn Socket>,
    parser: Parser,
    db: i64,
}

impl Connection {
    fn send(&mut self, commands: &[u8]) -> RedisResult<()> {
        self.socket.write_all(commands).and_then(|()| self.socket.flush()).map_err(|error| explain(error.into()))
    }

    fn read_reply(&mut self) -> RedisResult<Value> {
        self.parser.parse_value(&mut self.socket).and_then(Value::extract_error).map_err(explain)
    }
}

impl ConnectionLike for Connection {
    fn req_packed_command(&mut self, command: &[u8]) -> RedisResult<Value> {
        self.send(command)?;
        self.read_reply()
    }

    fn req_packed_commands(&mut self, commands: &[u8], offset: usize, count: usize) -> RedisResult<Vec<Value>> {
        self.send(commands)?;
        for _ in 0..offset {
            self.read_reply()?;
        }
        (0..count).map(|_| self.read_reply()).collect()
    }

    fn get_db(&self) -> i64 {
        self.db
    }

    fn check_connection(&mut self) -> bool {
        redis::cmd("PING").exec(self).is_ok()
    }

    fn is_open(&self) -> bool {
        true
    }
}

fn explain(error: RedisError) -> RedisError {
    match error.code() {
        Some("MOVED" | "ASK" | "CROSSSLOT" | "CLUSTERDOWN") => failure(NO_CLUSTER),
        _ if error.is_timeout() => failure(&format!("it did not answer within {} seconds", TIMEOUT.as_secs())),
        _ => error,
    }
}

fn failure(message: &str) -> RedisError {
    io::Error::other(message).into()
}
