//! One request over HTTP/1.1, on a connection of its own.

use std::{
    fmt,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
};

use bytes::Bytes;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::TcpSocket;

use super::spelling::{Respelling, Spelling};
use crate::{entry::AnyError, observe::protocols::http::Message, supervisor::host};

/// The largest answer that a customer reads.
pub(super) const BODY_BYTES_MAX: usize = 8 << 20;

/// One attempt at a request between two hosts, by their places in the run.
pub(super) struct Attempt<'a> {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) method: &'a str,
    pub(super) path: &'a str,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: &'a [u8],
}

/// What came back.
#[derive(Debug, Clone)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: String,
}

/// Why nothing did.
pub(super) enum NoResponse {
    /// HTTP has no way to say this request.
    Unsendable(AnyError),
    /// What came is not HTTP.
    NotHttp(AnyError),
    /// The connection was made, and ended before any answer.
    Closed(AnyError),
    /// The answer has more than [`BODY_BYTES_MAX`].
    TooLarge,
    /// Anything else, such as a refused connection.
    Other(AnyError),
}

impl fmt::Display for NoResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsendable(error) | Self::NotHttp(error) | Self::Closed(error) | Self::Other(error) => error.fmt(f),
            Self::TooLarge => f.write_str("the answer is too large"),
        }
    }
}

fn other(error: impl Into<AnyError>) -> NoResponse {
    NoResponse::Other(error.into())
}

fn address(host: usize, port: u16) -> SocketAddr {
    SocketAddrV4::new(Ipv4Addr::from_bits(host::address(host)), port).into()
}

/// Asks at a port that is found where the call arrives.
pub(super) async fn ask(attempt: Attempt<'_>) -> Result<Response, NoResponse> {
    let Message { status, headers, body, .. } = exchange(attempt, 0, Spelling::default()).await?;
    Ok(Response { status, headers, body: String::from_utf8_lossy(&body).into_owned() })
}

/// Names of headers are sent in small letters, unless the `spelling` has them.
pub(super) async fn exchange(attempt: Attempt<'_>, port: u16, spelling: Spelling) -> Result<Message, NoResponse> {
    let Attempt { from, to, method, path, headers, body } = attempt;
    let head = hyper::Request::builder().method(method).uri(spelling.placeholder().as_deref().unwrap_or(path));
    let head = headers.iter().fold(head, |head, (name, value)| head.header(name, value.as_bytes()));
    let request = head.body(Full::new(Bytes::copy_from_slice(body)));
    let request = request.map_err(|error| NoResponse::Unsendable(error.into()))?;
    let socket = TcpSocket::new_v4().map_err(other)?;
    socket.bind(address(from, 0)).map_err(other)?;
    let stream = Respelling::new(socket.connect(address(to, port)).await.map_err(other)?, spelling);
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(other)?;
    let _driving = Ends(tokio::task::spawn_local(async move {
        // What becomes of the connection is told to whoever waits for the answer.
        let _ = connection.await;
    }));
    let response = sender.send_request(request).await.map_err(|error| {
        if error.is_parse() { NoResponse::NotHttp(error.into()) } else { NoResponse::Closed(error.into()) }
    })?;
    let (head, body) = response.into_parts();
    let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
    let body =
        body.map_err(|error| if error.is::<LengthLimitError>() { NoResponse::TooLarge } else { other(error) })?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let headers = head.headers.iter().map(|(name, value)| (name.to_string(), text(value.as_bytes()))).collect();
    Ok(Message { status: head.status.as_u16(), headers, body: body.to_bytes().into(), ..Message::default() })
}

/// Ends a task when it is dropped, be it by a deadline.
struct Ends(tokio::task::JoinHandle<()>);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.abort();
    }
}
