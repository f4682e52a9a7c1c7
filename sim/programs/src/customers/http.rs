//! Sends one request over HTTP/1.1, on a connection of its own.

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

/// The largest response body that a customer reads.
pub(super) const BODY_BYTES_MAX: usize = 8 << 20;

/// One attempt at a request. `from` and `to` are the indices of the two hosts in the run.
pub(super) struct Attempt<'a> {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) method: &'a str,
    pub(super) path: &'a str,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: &'a [u8],
}

/// The response to an attempt.
#[derive(Debug, Clone)]
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) headers: Vec<(String, String)>,
    pub(super) body: String,
}

/// Why an attempt got no response.
pub(super) enum NoResponse {
    /// The request cannot be expressed in HTTP.
    Unsendable(AnyError),
    /// What was received is not HTTP.
    NotHttp(AnyError),
    /// The connection was made, and closed before any response.
    Closed(AnyError),
    /// The response has more than [`BODY_BYTES_MAX`].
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

/// Sends a request to port 0, for which the simulator chooses the port of the receiving host.
pub(super) async fn ask(attempt: Attempt<'_>) -> Result<Response, NoResponse> {
    let Message { status, headers, body, .. } = exchange(attempt, 0, Spelling::default()).await?;
    Ok(Response { status, headers, body: String::from_utf8_lossy(&body).into_owned() })
}

/// Sends a request to a given port. Header names are sent in lower case, unless `spelling` has another form for them.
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
    let _driving = AbortOnDrop(tokio::task::spawn_local(async move {
        // An error of the connection also reaches the caller that waits for the response.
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

/// Aborts a task when it is dropped, such as after a timeout.
struct AbortOnDrop(tokio::task::JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
