//! How a server is set up.

use std::{sync::Arc, time::Duration};

use dacapo_core::{access::TokenBook, limits::Limits, personal::Retention, planted::Planted};

/// What a server does about tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tokens {
    /// The server ignores tokens, and does not even read them from the log.
    Ignored,
    /// Tokens can be created, listed and revoked, but everyone may do everything without one.
    Kept,
    /// Every request needs a token that allows it.
    Demanded,
    /// Every request needs one of these tokens, whatever the log says: for simulations, and tests.
    Fixed(Arc<TokenBook>),
}

use super::spans::Spans;

/// The limits of the bus, and the server's own.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// What the bus may keep and how long it waits.
    pub limits: Limits,
    /// How long the contents of recorded requests are kept. With `None` none expires, as in most simulations.
    pub retention: Option<Retention>,
    /// A planted bug, for the harness's own test.
    pub planted: Planted,
    /// Whether a token is demanded of everyone.
    pub tokens: Tokens,
    /// How many frames, or arrays of them, may wait for the bus. Beyond that, the server stops reading from connections.
    pub inbox_max: usize,
    /// How many bytes of frames may wait for the bus. Large frames reach this limit before `inbox_max`.
    pub inbox_bytes_max: usize,
    /// How long an HTTP request may take to arrive, and how long it waits for the bus. What became of a publish is
    /// unknown afterwards; repeating it with the same ids is harmless.
    pub request_deadline: Duration,
    /// How long a connection may take to send the headers of a request, the idle time before them included.
    pub header_deadline: Duration,
    /// How long a connection that is being closed may take to read what was sent to it.
    pub close_deadline: Duration,
    /// Where spans of sampled traces go; nowhere by default.
    pub spans: Option<Spans>,
    /// Origins whose pages may send requests, such as `https://console.example`; none by default.
    pub cors_origins: Vec<String>,
    /// The host names that the server accepts besides its addresses and `localhost`. `None` accepts any. Where no token is
    /// demanded, this keeps an attacker's page from leading a browser here.
    pub hosts: Option<Vec<String>>,
    /// How long a peer may read nothing of what is written to it before its connection is closed. It is longer than any
    /// working network needs, and short enough not to hold data for a client that is long gone.
    pub write_deadline: Duration,
    /// How long a shutdown waits for owners to answer what was delivered to them; nothing more is delivered meanwhile.
    pub drain_deadline: Duration,
    /// How long a shutdown waits for commits in flight, then for followers, and then for connections to end.
    pub shutdown_deadline: Duration,
    /// The first wait before recovering a bus that stopped; it doubles up to `restart_max`.
    pub restart_first: Duration,
    /// The longest wait before recovering again.
    pub restart_max: Duration,
    /// A connection is closed after this many consecutive messages that are not valid frames.
    pub malformed_messages_max: u32,
}

impl Default for ServerConfig {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            retention: Some(Retention::default()),
            planted: Planted::NONE,
            tokens: Tokens::Kept,
            inbox_max: 1_024,
            inbox_bytes_max: 64 << 20,
            request_deadline: Duration::from_secs(10),
            header_deadline: Duration::from_secs(10),
            close_deadline: Duration::from_secs(1),
            spans: None,
            cors_origins: Vec::new(),
            hosts: None,
            write_deadline: Duration::from_secs(30),
            drain_deadline: Duration::from_secs(5),
            shutdown_deadline: Duration::from_secs(5),
            restart_first: Duration::from_millis(100),
            restart_max: Duration::from_secs(5),
            malformed_messages_max: 16,
        }
    }
}
