//! CloudEvents over a WebSocket, sub-protocol `cloudevents.json`: each text message is one event in structured mode.
//!
//! Events that arrive are published in order; accepted events are sent to clients that follow, from a cursor on. The
//! binding has no receipts: an event that can never be accepted closes the connection with the reason, and one that
//! meets a full bus waits.
//!
//! The close codes are those of RFC 6455: 1001 going away, 1003 unsupported data, 1007 invalid payload, 1008 policy
//! violation, 1009 too big, 1011 internal error.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension,
    extract::{
        State, WebSocketUpgrade,
        ws::{CloseFrame, Message, WebSocket, rejection::WebSocketUpgradeRejection},
    },
    http::{HeaderMap, StatusCode, Uri},
    response::Response,
};
use dacapo_core::{
    digest::digest_of,
    event::{NewEvent, Receipt},
    limits,
    wire::Publish,
};
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite;

use super::{incoming, outgoing};
use crate::server::{
    http::{
        HttpError, Permit, events,
        fields::Fields,
        follow::{FollowItem, Follower},
        place::OtherLog,
    },
    shared::{PublishAnswer, Shared},
};

/// The name of the sub-protocol.
const SUBPROTOCOL: &str = "cloudevents.json";
/// How soon an event that found the bus full tries again.
const PAUSE: Duration = Duration::from_millis(100);
/// The longest reason that a close frame can carry.
const REASON_BYTES_MAX: usize = 120;

/// Opens the WebSocket. With `follow=false` the client only publishes.
pub(in crate::server::http) async fn open(
    State(shared): State<Arc<Shared>>,
    Extension(permit): Extension<Permit>,
    headers: HeaderMap,
    uri: Uri,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Result<Response, HttpError> {
    let fields = Fields::of(&uri, &["key", "type", "correlation", "causation", "source", "cursor", "follow"])?;
    let follows = fields.text("follow")?.is_none() || fields.flag("follow")?;
    let upgrade = upgrade
        .map_err(|rejection| {
            HttpError::new(StatusCode::UPGRADE_REQUIRED, rejection.body_text(), "open this path as a WebSocket")
        })?
        .protocols([SUBPROTOCOL]);
    if upgrade.selected_protocol().is_none() {
        return Err(HttpError::bad("the sub-protocol cloudevents.json was not offered", "offer cloudevents.json"));
    }
    let query = events::query(&fields)?;
    let (follower, other_log) = if follows {
        let (follower, other_log) = Follower::start(&shared, permit.clone(), &fields, query, &headers).await?;
        (Some(follower), other_log)
    } else {
        (None, None)
    };
    Ok(upgrade
        .max_message_size(limits::FRAME_BYTES_MAX)
        .max_frame_size(limits::FRAME_BYTES_MAX)
        .on_upgrade(move |socket| serve(socket, shared, permit, follower, other_log)))
}

async fn serve(
    mut socket: WebSocket,
    shared: Arc<Shared>,
    permit: Permit,
    follower: Option<Follower>,
    other_log: Option<OtherLog>,
) {
    let _counted = shared.count_socket();
    let end = match other_log {
        // The log does not have the client's cursor. Every message must be an event, so only the close frame can report this.
        Some(other) => Some((1_008, other.reason())),
        None => run(&mut socket, &shared, &permit, follower).await,
    };
    if let Some((code, reason)) = end {
        close(&mut socket, &shared, code, &reason).await;
    }
}

/// Runs a connection. Returns how to close it, if it is still open.
async fn run(
    socket: &mut WebSocket,
    shared: &Arc<Shared>,
    permit: &Permit,
    mut follower: Option<Follower>,
) -> Option<(u16, String)> {
    loop {
        let next = async {
            match &mut follower {
                Some(follower) => follower.next().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = shared.dead() => return None,
            () = shared.closing() => return Some((1_001, "the bus is shutting down".to_owned())),
            () = shared.closing_to_writers() => return Some((1_001, "another bus leads now".to_owned())),
            message = socket.recv() => match message {
                Some(Ok(Message::Text(text))) => {
                    if let Err(end) = publish(shared, permit, &text).await {
                        return Some(end);
                    }
                }
                Some(Ok(Message::Binary(_))) => {
                    return Some((1_003, "send text messages, one CloudEvent each".to_owned()));
                }
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Err(error)) => return protocol_error(error),
                Some(Ok(Message::Close(_))) | None => return None,
            },
            followed = next => match followed {
                Some(FollowItem::Event(event)) => {
                    let event = shared.access.retirements().marked(&event);
                    let sent = tokio::select! {
                        biased;
                        () = shared.dead() => return None,
                        sent = socket.send(Message::text(outgoing::structured(&event))) => sent,
                    };
                    if sent.is_err() {
                        return None;
                    }
                }
                Some(FollowItem::Nothing(_)) => {}
                Some(FollowItem::Failed(error)) => return Some((1_011, error.message().to_owned())),
                None if shared.access.may_read(&shared.world, &permit.speaker) => {
                    return Some((1_001, "the bus is shutting down".to_owned()));
                }
                None => return Some((1_008, "the token was revoked, or has expired".to_owned())),
            },
        }
    }
}

/// The close code and reason for a peer that violated the WebSocket protocol. `None` if the peer is simply gone.
fn protocol_error(error: axum::Error) -> Option<(u16, String)> {
    match *error.into_inner().downcast::<tungstenite::Error>().ok()? {
        tungstenite::Error::Capacity(_) => {
            Some((1_009, format!("a message has at most {} bytes", limits::FRAME_BYTES_MAX)))
        }
        tungstenite::Error::Utf8(_) => Some((1_007, "encode text as UTF-8".to_owned())),
        _ => None,
    }
}

/// Sends the close frame, and waits until the peer has closed too, so that the frame is read and not reset.
async fn close(socket: &mut WebSocket, shared: &Shared, code: u16, reason: &str) {
    let reason = super::truncate(reason, REASON_BYTES_MAX);
    let close = Message::Close(Some(CloseFrame { code, reason: reason.into() }));
    let closed = async {
        // The peer may be gone already.
        if socket.send(close).await.is_err() {
            return;
        }
        while let Some(received) = socket.recv().await {
            if received.is_err() {
                // The peer's close frame cannot be read any more. Wait anyway, since closing with unread bytes resets the connection.
                sleep(shared.config.close_deadline).await;
            }
        }
    };
    let _ = timeout(shared.config.close_deadline, closed).await;
}

/// Publishes one event. An error holds the code and reason with which to close the connection.
async fn publish(shared: &Arc<Shared>, permit: &Permit, text: &str) -> Result<(), (u16, String)> {
    let event = incoming::of_text(text).map_err(|error| (1_007, error.to_string()))?;
    loop {
        let request = digest_of(0, &event.id);
        let publish = |events: Vec<NewEvent>| Publish::new(request, events);
        let answer = super::publish(shared, permit, std::slice::from_ref(&event), publish).await;
        let answer = answer.map_err(|error| (1_001, error.message().to_owned()))?;
        match answer {
            PublishAnswer::Receipts(receipts) => match receipts.receipts.into_iter().next() {
                Some(Receipt::Throttled) => sleep(PAUSE).await,
                Some(Receipt::Inconsistent { key, head, .. }) => {
                    return Err((1_008, format!("{} expected another version of {key}, which is at {head}", event.id)));
                }
                Some(Receipt::Refused { message, .. }) => return Err((1_008, message)),
                Some(Receipt::Accepted { .. } | Receipt::Duplicate { .. }) | None => return Ok(()),
            },
            PublishAnswer::Error(error) => return Err((1_008, error.message)),
        }
    }
}
