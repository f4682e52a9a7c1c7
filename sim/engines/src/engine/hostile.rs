//! The frames of a hostile client, for all engines.
//!
//! If the bus requires tokens, the client uses none, an unknown one, a revoked one, or its own, which allows almost
//! nothing; then it tries what the token does not allow. Otherwise every client may do everything, and it sends what no
//! client may: answers to deliveries of others, frames out of order, floods, and queries whose answers it does not
//! read. The properties must hold as if it did not exist.

use dacapo_core::{
    EventId, EventType, InstanceName, Key, NewEvent, Position, ServiceName, Source, Term,
    access::Secret,
    event::Data,
    wire::{Bye, Complete, Credit, Extend, Hello, Nack, Ping, Publish, Read, ReadWhat, Ready, Rebuild, ToBus, Token},
};

use super::setup;

/// How many frames a flood has.
const FLOOD_FRAMES: u64 = 60;
/// How many queries the client sends without reading their responses.
const UNREAD_QUERIES: u64 = 24;

/// The token that the client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenChoice {
    Nothing,
    /// Its own token.
    Own,
    /// A token that was never issued.
    Unknown,
    /// A token that was revoked.
    Revoked,
}

impl TokenChoice {
    pub(crate) fn secret(self) -> Option<Secret> {
        match self {
            Self::Nothing => None,
            Self::Own => Some(setup::secret(setup::STRANGER)),
            Self::Unknown => Some(setup::secret("nobody")),
            Self::Revoked => Some(setup::secret(setup::REVOKED)),
        }
    }

    /// Whether a bus that requires tokens refuses any connection with this token.
    pub(crate) fn is_refused_on_connect(self) -> bool {
        matches!(self, Self::Unknown | Self::Revoked)
    }
}

/// One connection of the hostile client.
#[derive(Debug, Clone)]
pub(crate) struct Visit {
    pub(crate) token: TokenChoice,
    /// The frames, which are sent at once in this order. If there are none, the connection is only held open.
    pub(crate) frames: Vec<ToBus>,
    /// Whether the client reads the responses.
    pub(crate) reads: bool,
}

impl Visit {
    /// Draws the connection with this `number` from the random value `drawn`. `guarded` says whether the bus requires tokens.
    pub(crate) fn draw(drawn: u64, number: u64, guarded: bool) -> Self {
        // Sometimes the client sends what its token allows, to test that the bus distinguishes the two.
        if number % 4 == 1 {
            let frames = vec![publish(drawn, number, "Rumour", "rumour-1")];
            return Self { token: TokenChoice::Own, frames, reads: true };
        }
        let token = match (guarded, (drawn >> 8) % 6) {
            (false, _) | (true, 0 | 1) => TokenChoice::Nothing,
            (true, 2) => TokenChoice::Unknown,
            (true, 3) => TokenChoice::Revoked,
            (true, _) => TokenChoice::Own,
        };
        // Kinds 6 to 9 lack the rights that they need, so they are sent only to a bus that checks rights.
        let kind = drawn % if guarded { 10 } else { 6 };
        let frames = match kind {
            0 => Vec::new(),
            1 => forged(drawn, number),
            2 => out_of_order(number),
            3 => (0..FLOOD_FRAMES).map(|nonce| Ping { nonce }.into()).collect(),
            4 => (0..UNREAD_QUERIES).map(rebuild).collect(),
            5 => (0..UNREAD_QUERIES).map(|request| read(request, "heirloom-1")).collect(),
            6 => vec![hello()],
            7 => vec![publish(drawn, number, "Rumour", "acc-1")],
            8 => vec![publish(drawn, number, "ConfirmedCredit", "rumour-1")],
            _ => (0..FLOOD_FRAMES).map(|n| publish(drawn ^ n, number, "ConfirmedCredit", "acc-alice-1")).collect(),
        };
        let is_unread_queries = matches!(kind, 4 | 5);
        Self { token, frames, reads: !is_unread_queries }
    }
}

/// A `hello` under the name of another instance, to get its deliveries.
fn hello() -> ToBus {
    Hello::new(ServiceName::of("accounts"), InstanceName::of("accounts-0"), 1, Vec::new(), 8).into()
}

/// Answers to a delivery of another instance, with a guessed token. Each guess comes from other bits of `drawn`.
fn forged(drawn: u64, number: u64) -> Vec<ToBus> {
    let position = Position(1 + (drawn >> 16) % 60);
    let token = Token {
        term: Term(1 + (drawn >> 24) % 3),
        session: 1 + (drawn >> 32) % 12,
        epoch: 1 + (drawn >> 40) % 2,
        attempt: 1,
    };
    let events = vec![event(drawn, number, "Rumour", "rumour-2")];
    vec![
        Complete::new(position, token, events).into(),
        Complete::new(position, token, Vec::new()).into(),
        Nack::new(position, token, "because").into(),
        Extend::new(position, token).into(),
    ]
}

/// Frames that only an instance may send, before and after a `bye`.
fn out_of_order(number: u64) -> Vec<ToBus> {
    let credit = Credit { request: Some(number), credit: u32::MAX };
    vec![
        Ready {}.into(),
        credit.into(),
        Credit { request: None, credit: 5 }.into(),
        Bye {}.into(),
        read(number, "rumour-1"),
        Ready {}.into(),
    ]
}

fn rebuild(request: u64) -> ToBus {
    Rebuild { request, after: Position::ZERO, types: Vec::new(), follow: true, credit: 64 }.into()
}

fn read(request: u64, key: &str) -> ToBus {
    let what = if request.is_multiple_of(2) {
        ReadWhat::Keys { after: None }
    } else {
        ReadWhat::Key { key: Key::of(key), after: dacapo_core::Version::ZERO, types: Vec::new() }
    };
    Read { request, what }.into()
}

fn publish(drawn: u64, number: u64, event_type: &str, key: &str) -> ToBus {
    let events = vec![event(drawn, number, event_type, key)];
    Publish::new(number, events).into()
}

fn event(drawn: u64, number: u64, event_type: &str, key: &str) -> NewEvent {
    NewEvent::new(
        EventId::of(format!("{key}-{number}-{drawn:x}")),
        EventType::of(event_type),
        Key::of(key),
        Data::null(),
    )
    .with_source(Source::of("stranger"))
}
