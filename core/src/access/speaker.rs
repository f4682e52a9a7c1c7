//! Authenticates the peer of a connection (its *speaker*), and decides whether the peer may send a frame.

use std::sync::Arc;

use super::{AccessToken, Rights, SecretHash, TokenBook};
use crate::{
    event::{NewEvent, Receipt, Refusal},
    names::{EventType, ServiceName, TokenName},
    personal::Rule,
    read_model,
    tick::TickFailed,
    time::WallTime,
    timer::SetTimer,
    trace::What,
    wire::{Error, ErrorCode, FromBus, Hello, Receipts, Rejected, ToBus},
};

/// The identity of a connection's peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Speaker {
    /// Anyone: this bus demands no tokens.
    Anyone,
    /// A token is required, and none was sent yet.
    Nobody,
    /// The holder of this token.
    Bearer(Arc<AccessToken>),
}

/// Why something is not allowed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// No token was sent.
    #[error("this bus requires a token, and none was sent; send `Authorization: Bearer …` (commands: --token-file)")]
    NoToken,
    /// The bus does not know the token that was sent, or the token was revoked.
    #[error("the token is unknown or was revoked; have an administrator make one with `dacapo token new`")]
    UnknownToken,
    /// It has expired.
    #[error("the token {name} has expired; have an administrator make another")]
    Expired {
        /// Its name.
        name: TokenName,
    },
    /// It does not allow this.
    #[error("the token {name} does not allow {what}; it allows: {rights}")]
    NotAllowed {
        /// Its name.
        name: TokenName,
        /// What was tried.
        what: String,
        /// What it allows.
        rights: String,
    },
}

impl Denied {
    /// Whether authentication failed. If not, the token is valid but lacks a right.
    pub fn is_about_identity(&self) -> bool {
        !matches!(self, Self::NotAllowed { .. })
    }

    /// The error frame that reports the denial.
    pub fn to_frame(&self, request: Option<u64>) -> Error {
        let (code, help) = if self.is_about_identity() {
            (ErrorCode::Unauthorized, "send a valid token, when connecting or in `hello`")
        } else {
            (ErrorCode::Forbidden, "use a token with that right, or have an administrator make one")
        };
        Error { request, ..Error::new(code, self.to_string(), help) }
    }
}

/// What becomes of a frame.
#[derive(Debug, Clone, PartialEq)]
pub enum Judgement {
    /// The frame is passed to the bus's state machine.
    Pass,
    /// The frame is dropped, and this response is sent.
    Answer(FromBus),
    /// The frame is dropped, and the connection ends with this error.
    End(Error),
}

impl Speaker {
    /// Identifies a peer by the hash of the token that it sent, if any. This is for a bus that demands tokens.
    pub fn of(book: &TokenBook, shown: Option<&SecretHash>, now: WallTime) -> Result<Self, Denied> {
        let Some(hash) = shown else { return Ok(Self::Nobody) };
        let speaker = Self::Bearer(Arc::clone(book.find(hash).ok_or(Denied::UnknownToken)?));
        speaker.valid_rights(now)?;
        Ok(speaker)
    }

    /// The name of the token, for records of who did something.
    pub fn name(&self) -> Option<&TokenName> {
        match self {
            Self::Bearer(token) => Some(&token.name),
            Self::Anyone | Self::Nobody => None,
        }
    }

    /// Whether its token is still valid: it has been neither revoked nor recreated since the peer sent it.
    pub fn is_current(&self, book: &TokenBook) -> bool {
        match self {
            Self::Bearer(shown) => {
                book.get(&shown.name).is_some_and(|token| !token.revoked && token.version == shown.version)
            }
            Self::Anyone | Self::Nobody => true,
        }
    }

    /// The token's name and rights, or `None` if everything is allowed. Expiry goes by the wall clock, because it was given
    /// as a wall time. If the clock jumps, the token is valid for longer or shorter, as a certificate would be.
    fn valid_rights(&self, now: WallTime) -> Result<Option<(&TokenName, &Rights)>, Denied> {
        match self {
            Self::Anyone => Ok(None),
            Self::Nobody => Err(Denied::NoToken),
            Self::Bearer(token) if token.expires.is_some_and(|expires| expires <= now) => {
                Err(Denied::Expired { name: token.name.clone() })
            }
            Self::Bearer(token) => Ok(Some((&token.name, &token.rights))),
        }
    }

    fn require(&self, now: WallTime, what: &str, allows: impl Fn(&Rights) -> bool) -> Result<(), Denied> {
        match self.valid_rights(now)? {
            Some((name, rights)) if !allows(rights) => {
                Err(Denied::NotAllowed { name: name.clone(), what: what.to_owned(), rights: rights.to_string() })
            }
            _ => Ok(()),
        }
    }

    /// Whether it may read the log and the bus's status.
    pub fn may_read(&self, now: WallTime) -> Result<(), Denied> {
        self.require(now, "reading", Rights::may_read)
    }

    /// Whether it may administer.
    pub fn may_administer(&self, now: WallTime) -> Result<(), Denied> {
        self.require(now, "administering", |rights| rights.administer)
    }

    /// Whether it may be an instance of this service.
    pub fn may_be(&self, now: WallTime, service: &ServiceName) -> Result<(), Denied> {
        self.require(now, &format!("being an instance of {service}"), |rights| rights.may_be(service))
    }

    /// Whether it may publish these events.
    pub fn may_publish(&self, now: WallTime, events: &[NewEvent]) -> Result<(), Denied> {
        let Some((_, rights)) = self.valid_rights(now)? else { return Ok(()) };
        for event in events {
            if let Some(event_type) = forbidden_type(rights, event) {
                return self.require(now, &format!("publishing {event_type} on {}", event.key), |_| false);
            }
        }
        Ok(())
    }

    /// Judges a frame before the state machine gets it. A token in a `hello` becomes the speaker's identity from then on.
    pub fn admit(&mut self, book: &TokenBook, frame: &ToBus, now: WallTime) -> Judgement {
        if let ToBus::Hello(Hello { bearer: Some(shown), .. }) = frame
            && *self != Self::Anyone
        {
            match Self::of(book, Some(&shown.hash()), now) {
                Ok(speaker) => *self = speaker,
                Err(denied) => return Judgement::End(denied.to_frame(None)),
            }
        }
        self.judge(frame, now)
    }

    /// The trace record for this speaker; `None` if the bus demands no token.
    pub fn recorded(&self, connection: u64) -> Option<What> {
        let (token, rights) = match self {
            Self::Anyone => return None,
            Self::Nobody => (None, Rights::default()),
            Self::Bearer(token) => (Some(token.name.clone()), token.rights.clone()),
        };
        Some(What::Showed { connection, token, rights })
    }

    /// Judges a frame by what the speaker's token allows.
    pub fn judge(&self, frame: &ToBus, now: WallTime) -> Judgement {
        if let Err(denied) = self.valid_rights(now) {
            return Judgement::End(denied.to_frame(None));
        }
        match frame {
            ToBus::Hello(hello) => match self.may_be(now, &hello.service) {
                Ok(()) => Judgement::Pass,
                Err(denied) => Judgement::End(denied.to_frame(None)),
            },
            ToBus::Publish(publish) => match self.may_publish(now, &publish.events) {
                Ok(()) => Judgement::Pass,
                Err(denied) => {
                    let receipt = Receipt::Refused { reason: Refusal::Forbidden, message: denied.to_string() };
                    let receipts = vec![receipt; publish.events.len().max(1)];
                    Judgement::Answer(Receipts { request: publish.request, receipts }.into())
                }
            },
            ToBus::Complete(complete) => match self.may_publish(now, &complete.events) {
                Ok(()) => Judgement::Pass,
                Err(denied) => Judgement::Answer(
                    Rejected {
                        position: complete.position,
                        token: complete.token,
                        reason: Refusal::Forbidden,
                        message: denied.to_string(),
                    }
                    .into(),
                ),
            },
            ToBus::Read(read) => self.judge_read(read.request, now),
            ToBus::Rebuild(rebuild) => self.judge_read(rebuild.request, now),
            // These frames concern the connection itself, or deliveries, which only an instance has.
            ToBus::Ready(_) | ToBus::Nack(_) | ToBus::Extend(_) | ToBus::Credit(_) | ToBus::Ping(_) | ToBus::Bye(_) => {
                Judgement::Pass
            }
        }
    }

    fn judge_read(&self, request: u64, now: WallTime) -> Judgement {
        match self.may_read(now) {
            Ok(()) => Judgement::Pass,
            Err(denied) => Judgement::Answer(denied.to_frame(Some(request)).into()),
        }
    }
}

/// The type that these rights forbid for an event, if any: the event's own, or that of the timer which it sets.
fn forbidden_type(rights: &Rights, event: &NewEvent) -> Option<EventType> {
    let is_allowed = if let Some(rule) = Rule::published(event) {
        // A token that may publish a type may also declare which of its fields are personal.
        rights.publish.iter().any(|right| right.types.matches(rule.event_type.as_str()))
    } else if let Some(reporter) = TickFailed::reporter(event).or_else(|| read_model::reporter(event)) {
        // Only a service itself may report on its ticks and its read models.
        rights.may_be(&reporter)
    } else {
        rights.may_publish(&event.event_type, &event.key)
    };
    if !is_allowed {
        return Some(event.event_type.clone());
    }
    let scheduled = SetTimer::read(&event.event_type, &event.data)?.event_type;
    (!rights.may_publish(&scheduled, &event.key)).then_some(scheduled)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access::{Glob, Secret},
        event::Data,
        names::{EventId, EventType, InstanceName, Key, ServiceName, Version},
        wire::{Ping, Publish, Read, ReadWhat, Start},
    };

    const NOW: WallTime = WallTime(100);

    fn bearer(rights: Rights) -> Speaker {
        Speaker::Bearer(Arc::new(AccessToken {
            name: TokenName::of("teller"),
            hash: Secret::of([7; 32]).hash(),
            rights,
            expires: Some(WallTime(200)),
            made: WallTime(1),
            revoked: false,
            version: Version(1),
        }))
    }

    fn publish(event_type: &'static str, key: &'static str) -> ToBus {
        let event = NewEvent::new(EventId::of("e-1"), EventType::of(event_type), Key::of(key), Data::null());
        Publish::new(7, vec![event]).into()
    }

    fn hello(service: &'static str) -> ToBus {
        Hello { start: Start::Now, ..Hello::new(ServiceName::of(service), InstanceName::of("one"), 1, Vec::new(), 1) }
            .into()
    }

    fn read() -> ToBus {
        Read { request: 3, what: ReadWhat::Key { key: Key::of("k"), after: Version::ZERO, types: Vec::new() } }.into()
    }

    #[test]
    fn every_frame_is_judged_by_what_the_token_allows() {
        let teller =
            bearer(Rights { publish: vec!["Deposited@acc-*".parse().expect("is a right")], ..Rights::default() });
        assert_eq!(teller.judge(&publish("Deposited", "acc-1"), NOW), Judgement::Pass);
        let Judgement::Answer(FromBus::Receipts(receipts)) = teller.judge(&publish("Deposited", "user-1"), NOW) else {
            panic!("a forbidden publish is answered with receipts");
        };
        let [Receipt::Refused { reason: Refusal::Forbidden, message }] = &receipts.receipts[..] else {
            panic!("one receipt for its one event: {receipts:?}");
        };
        assert!(message.contains("teller does not allow publishing Deposited on user-1"), "{message}");
        assert!(
            matches!(teller.judge(&hello("accounts"), NOW), Judgement::End(error) if error.code == ErrorCode::Forbidden)
        );
        let Judgement::Answer(FromBus::Error(error)) = teller.judge(&read(), NOW) else { panic!("reads are answered") };
        assert_eq!((error.code, error.request), (ErrorCode::Forbidden, Some(3)));
        assert_eq!(teller.judge(&Ping { nonce: 1 }.into(), NOW), Judgement::Pass);
        assert!(teller.may_administer(NOW).is_err());

        let accounts = bearer(Rights { services: vec![Glob::new("accounts").expect("fits")], ..Rights::default() });
        assert_eq!(accounts.judge(&hello("accounts"), NOW), Judgement::Pass);
        assert_eq!(accounts.judge(&read(), NOW), Judgement::Pass);
        assert!(matches!(accounts.judge(&hello("users"), NOW), Judgement::End(_)));
    }

    #[test]
    fn a_timer_needs_the_right_to_set_it_and_to_publish_its_event() {
        let set = SetTimer::at(NOW, "renewal", EventType::of("Due"), Data::null());
        let event = [NewEvent::new(EventId::of("e-1"), EventType::of(crate::timer::SET), Key::of("sub-1"), &set)];
        let refusal = |rights: &[&str]| {
            let publish = rights.iter().map(|right| right.parse().expect("is a right")).collect();
            bearer(Rights { publish, ..Rights::default() }).may_publish(NOW, &event).map_err(|it| it.to_string())
        };
        assert_eq!(refusal(&["$Timer*@sub-*", "Due@sub-*"]), Ok(()));
        assert!(refusal(&["Due@*"]).is_err_and(|why| why.contains("publishing $TimerSet on sub-1")));
        assert!(refusal(&["$Timer*@*", "Due@other"]).is_err_and(|why| why.contains("publishing Due on sub-1")));
    }

    #[test]
    fn nothing_is_heard_of_who_shows_no_token_or_one_that_has_expired() {
        for frame in [publish("T", "k"), hello("s"), read(), Ping { nonce: 1 }.into()] {
            assert_eq!(Speaker::Anyone.judge(&frame, NOW), Judgement::Pass);
            assert!(
                matches!(Speaker::Nobody.judge(&frame, NOW), Judgement::End(error) if error.code == ErrorCode::Unauthorized)
            );
            let expired = bearer(Rights::all()).judge(&frame, WallTime(200));
            assert!(matches!(expired, Judgement::End(error) if error.message.contains("has expired")));
        }
        assert_eq!(Speaker::of(&TokenBook::default(), None, NOW), Ok(Speaker::Nobody));
        let unknown = Secret::of([1; 32]).hash();
        assert_eq!(Speaker::of(&TokenBook::default(), Some(&unknown), NOW), Err(Denied::UnknownToken));
    }
}
