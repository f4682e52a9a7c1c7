//! Opens a connection to the bus: a [`Connect`] provides the stream, and this module opens the WebSocket over it.

use std::{future::Future, io, sync::Arc};

use dacapo_core::{limits, wire};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_tungstenite::{
    WebSocketStream, client_async_with_config,
    tungstenite::{
        Error,
        client::IntoClientRequest,
        error::ProtocolError,
        http::{HeaderValue, header::SEC_WEBSOCKET_PROTOCOL},
        protocol::WebSocketConfig,
    },
};

use super::{
    BusAddress, CONNECT_DEADLINE,
    buses::{Buses, Choice, Miss, NoBus, SAME_SCHEME, redirect_of},
    refusal::{Obstacle, Refusal},
};

/// The advice for a response that is not HTTP: a server with TLS answers plain text with an alert.
pub(crate) const NO_HTTP: &str =
    "what listens there does not speak HTTP; if it uses TLS, try https:// instead of http://";

/// The size of the read buffer. An instance has one connection with small frames, so the library's default of 128 KiB
/// would cost more to clear than it saves.
const READ_BUFFER_BYTES: usize = 4 << 10;

/// How to reach the bus.
pub trait Connect: Send + Sync {
    /// The stream.
    type Io: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    /// Opens a stream. The driver gives it a deadline.
    fn connect(&self) -> impl Future<Output = io::Result<Self::Io>> + Send;

    /// The value of the `Host` header: `name` or `name:port`.
    fn host(&self) -> &str;

    /// Connects like this one, to the bus that a standby names as its leader. By default, redirects are not followed.
    fn redirected(&self, _to: &BusAddress) -> io::Result<Self>
    where
        Self: Sized,
    {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this connector follows no redirects"))
    }
}

/// Reaches the bus over TCP.
#[derive(Debug, Clone)]
pub struct TcpConnect {
    address: String,
}

impl TcpConnect {
    /// The bus at this `host:port`; the name is resolved at each attempt.
    pub fn new(address: impl Into<String>) -> Self {
        Self { address: address.into() }
    }
}

impl Connect for TcpConnect {
    type Io = TcpStream;

    async fn connect(&self) -> io::Result<TcpStream> {
        let stream = TcpStream::connect(&self.address).await?;
        // Frames are small and each is awaited by somebody.
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    fn host(&self) -> &str {
        &self.address
    }

    fn redirected(&self, to: &BusAddress) -> io::Result<Self> {
        to.check_redirect(false).map(|()| Self::new(to.authority()))
    }
}

/// The bus that leads, among these and those that they name; none if it is not found within [`CONNECT_DEADLINE`]. For
/// programs that open their connections themselves.
///
/// # Panics
/// When there are no buses.
pub async fn find_leader<C: Connect + Clone>(buses: Vec<C>) -> Option<C> {
    let buses = Buses::new(buses);
    if buses.are_several() {
        tokio::time::timeout(CONNECT_DEADLINE, buses.find_leader()).await.ok()?;
    } else {
        buses.ask_for_leader(&buses.choose()).await;
    }
    Some(C::clone(&buses.choose().bus))
}

/// A WebSocket, and the bus at its other end.
pub(super) type Opened<C> = Result<(WebSocketStream<<C as Connect>::Io>, Choice<C>), Obstacle>;

/// Opens a WebSocket to the bus that leads.
pub(super) async fn open<C: Connect>(buses: &Buses<C>) -> Opened<C> {
    buses.try_each(open_at, || Ok(())).await.map_err(|error| match error {
        NoBus::Failed(obstacle) => obstacle,
        NoBus::Unsettled(why) => Obstacle::Away(why),
        NoBus::Misdirected(message) => {
            Obstacle::NoBus(Refusal { code: wire::ErrorCode::Malformed, message, help: SAME_SCHEME.to_owned() })
        }
    })
}

/// Opens the stream and the WebSocket within [`CONNECT_DEADLINE`].
async fn open_at<C: Connect>(connector: Arc<C>) -> Result<WebSocketStream<C::Io>, Miss<Obstacle>> {
    let away = |why| Miss::TryNext(Obstacle::Away(why));
    let handshake = async {
        let io = connector.connect().await.map_err(|error| away(error.to_string()))?;
        let url = format!("ws://{}{}", connector.host(), wire::PATH);
        let mut request = url.into_client_request().map_err(|error| away(error.to_string()))?;
        request.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(wire::SUBPROTOCOL));
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .write_buffer_size(0)
            .max_message_size(Some(limits::FRAME_BYTES_MAX))
            .max_frame_size(Some(limits::FRAME_BYTES_MAX));
        let greeted = client_async_with_config(request, io, Some(config)).await;
        if let Err(Error::Http(answer)) = &greeted
            && let Some(leader) = redirect_of(answer.status(), answer.headers())
        {
            return Err(Miss::Redirect(leader));
        }
        let greeted = greeted.map(|(socket, _)| socket).map_err(|error| match error {
            Error::Protocol(ProtocolError::HttparseError(_)) => Obstacle::NoBus(Refusal {
                code: wire::ErrorCode::Malformed,
                message: error.to_string(),
                help: NO_HTTP.to_owned(),
            }),
            Error::Protocol(ProtocolError::SecWebSocketSubProtocolError(why)) => Obstacle::other_protocol(&why),
            Error::Http(answer) => {
                Obstacle::from_response(answer.status().as_u16(), answer.body().as_deref().unwrap_or_default())
            }
            _ => Obstacle::Away(error.to_string()),
        });
        // A bus that has refused this instance ends the round. If nothing or something else is there, the next bus is tried.
        greeted.map_err(|obstacle| match obstacle {
            Obstacle::Refused(_) => Miss::Final(obstacle),
            Obstacle::Away(_) | Obstacle::NoBus(_) => Miss::TryNext(obstacle),
        })
    };
    match tokio::time::timeout(CONNECT_DEADLINE, handshake).await {
        Ok(result) => result,
        Err(_) => Err(away(format!("no response within {} s", CONNECT_DEADLINE.as_secs()))),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn plain_text_to_a_bus_with_tls_is_told_to_use_https() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
        let address = listener.local_addr().expect("is bound").to_string();
        let bus = async {
            let (mut stream, _) = listener.accept().await.expect("connects");
            assert_ne!(stream.read(&mut [0; 1_024]).await.expect("is asked"), 0);
            // As rustls answers: an alert, `decode_error`.
            stream.write_all(&[0x15, 3, 3, 0, 2, 2, 50]).await.expect("is sent");
        };
        let buses = Buses::new(vec![TcpConnect::new(address)]);
        let (opened, ()) = tokio::join!(open(&buses), bus);
        let why = opened.map(drop).expect_err("is no HTTP").to_string();
        assert!(why.ends_with("if it uses TLS, try https:// instead of http://"), "{why}");
    }
}
