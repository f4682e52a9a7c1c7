//! Sessions with the bus for an instance that has its own loop. It finds the leader and handles refusals as the driver does.

use std::collections::VecDeque;

use dacapo_core::{
    Timestamp,
    wire::{FromBus, Hello, ToBus, Welcome},
};
use tokio::time::timeout;

use super::{
    CONNECT_DEADLINE, Connect,
    buses::Buses,
    connect::open,
    refusal::{Obstacle, Obstacles, Refusal},
    socket::{Socket, SocketEvent},
};

/// Opens one session after the other.
pub struct Link<C> {
    buses: Buses<C>,
    obstacles: Obstacles,
}

/// Why there is no session.
#[derive(Debug)]
#[non_exhaustive]
pub struct NoSession {
    /// The reason, in a sentence.
    pub why: String,
    /// It is set if trying again is pointless.
    pub refusal: Option<Refusal>,
}

/// A connection that the bus has welcomed.
pub struct Session<C: Connect> {
    socket: Socket<C::Io>,
    unread: VecDeque<FromBus>,
}

impl<C: Connect> Link<C> {
    /// For the buses of one log.
    pub fn new(buses: Vec<C>) -> Self {
        Self { buses: Buses::new(buses), obstacles: Obstacles::default() }
    }

    /// Makes one attempt to open a session.
    pub async fn join(&mut self, hello: Hello, now: Timestamp) -> Result<(Session<C>, Welcome), NoSession> {
        let greeted = self.handshake(hello).await;
        if greeted.is_ok() {
            self.obstacles.on_welcome();
        }
        greeted.map_err(|obstacle| NoSession { why: obstacle.to_string(), refusal: self.obstacles.add(obstacle, now) })
    }

    async fn handshake(&self, hello: Hello) -> Result<(Session<C>, Welcome), Obstacle> {
        let (stream, _) = open(&self.buses).await?;
        let mut session = Session { socket: Socket::new(stream, 0), unread: VecDeque::new() };
        session.send(&[hello.into()]).await;
        match timeout(CONNECT_DEADLINE, session.next_frame()).await {
            Ok(Ok(FromBus::Welcome(welcome))) => Ok((session, welcome)),
            Ok(Ok(FromBus::Error(error))) => Err(Obstacle::from_error(&error)),
            Ok(Ok(other)) => Err(Obstacle::Away(format!("it responded to `hello` with `{}`", other.kind()))),
            Ok(Err(why)) => Err(Obstacle::Away(why)),
            Err(_) => Err(Obstacle::Away("it did not respond to `hello`".to_owned())),
        }
    }
}

impl<C: Connect> Session<C> {
    /// Sends frames in one message. It never waits for the network.
    pub async fn send(&mut self, frames: &[ToBus]) {
        if !frames.is_empty() {
            let encoded: Vec<String> = frames.iter().map(ToBus::encode).collect();
            self.socket.send(format!("[{}]", encoded.join(","))).await;
        }
    }

    /// The next frame, or why the connection has ended. The future may be dropped at any time.
    pub async fn next_frame(&mut self) -> Result<FromBus, String> {
        loop {
            if let Some(frame) = self.unread.pop_front() {
                return Ok(frame);
            }
            match self.socket.receive().await {
                SocketEvent::Text(text) => {
                    self.unread = FromBus::decode(&text).map_err(|error| error.to_string())?.into();
                }
                SocketEvent::Ended(why) => return Err(why),
            }
        }
    }

    /// Says `bye`, and waits a moment for the bus to close the connection.
    pub async fn leave(mut self) {
        self.send(&[dacapo_core::wire::Bye {}.into()]).await;
        self.socket.sent_bye = true;
        let _ = timeout(super::run::DRAIN_DEADLINE, self.socket.finish()).await;
        self.socket.close().await;
    }
}
