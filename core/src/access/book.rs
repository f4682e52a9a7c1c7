//! The set of all access tokens, folded from the events on the keys `$token/{name}`.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use super::{Grant, Rights, SecretHash};
use crate::{
    event::{Data, Event, Expectation},
    names::{EventType, Key, TokenName, Version},
    store::SystemEvent,
    time::WallTime,
};

/// What the keys of tokens begin with.
const KEY_PREFIX: &str = "$token/";
/// The event type for a token that was created, or created again after it was revoked.
const TOKEN_MADE: &str = "$TokenMade";
const TOKEN_REVOKED: &str = "$TokenRevoked";

/// What the bus knows of a token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessToken {
    /// Its name.
    pub name: TokenName,
    /// What its secret hashes to.
    pub hash: SecretHash,
    /// What it allows.
    pub rights: Rights,
    /// When it stops being valid; `None` for never.
    pub expires: Option<WallTime>,
    /// When it was made.
    pub made: WallTime,
    /// Whether it was revoked.
    pub revoked: bool,
    /// The version of its key.
    pub version: Version,
}

/// The data of a `$TokenMade` event.
#[derive(Debug, Serialize, Deserialize)]
struct NewToken {
    hash: SecretHash,
    rights: Grant,
    #[serde(default)]
    expires: Option<WallTime>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<String>,
}

/// The data of a `$TokenRevoked` event.
#[derive(Debug, Serialize, Deserialize)]
struct Revocation {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by: Option<String>,
}

/// The reserved key of a token.
pub fn token_key(name: &TokenName) -> Key {
    Key::of(format!("{KEY_PREFIX}{name}"))
}

/// The event that creates a token. `head` is the current version of its key, or 0 if the name was never used.
pub fn made(
    name: &TokenName,
    hash: SecretHash,
    rights: Rights,
    expires: Option<WallTime>,
    by: Option<String>,
    head: Version,
) -> SystemEvent {
    granted(name, hash, rights.into(), expires, by, head)
}

/// The event of [`made`], for a token whose reading may be limited.
pub fn granted(
    name: &TokenName,
    hash: SecretHash,
    rights: Grant,
    expires: Option<WallTime>,
    by: Option<String>,
    head: Version,
) -> SystemEvent {
    SystemEvent {
        key: token_key(name),
        event_type: EventType::of(TOKEN_MADE),
        expectation: Expectation::Version(head),
        data: Data::of(&NewToken { hash, rights, expires, by }),
    }
}

/// The author of what a restore repeats, since it had happened after the backup.
pub const BY_RESTORE: &str = "$restore";

/// Whether it is a revocation that a restore has repeated.
pub fn is_repeated_revocation(event: &Event) -> bool {
    event.event_type.as_str() == TOKEN_REVOKED
        && event.data.to::<Revocation>().is_ok_and(|it| it.by.as_deref() == Some(BY_RESTORE))
}

/// The event by which a token is revoked.
pub fn revoked(token: &AccessToken, by: Option<String>) -> SystemEvent {
    SystemEvent {
        key: token_key(&token.name),
        event_type: EventType::of(TOKEN_REVOKED),
        expectation: Expectation::Version(token.version),
        data: Data::of(&Revocation { by }),
    }
}

/// All tokens, by name and by hash.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenBook {
    by_name: BTreeMap<TokenName, Arc<AccessToken>>,
    by_hash: BTreeMap<SecretHash, TokenName>,
    /// The grants of those tokens that may read only some event types.
    limited_grants: BTreeMap<TokenName, Arc<Grant>>,
}

impl FromIterator<AccessToken> for TokenBook {
    fn from_iter<I: IntoIterator<Item = AccessToken>>(tokens: I) -> Self {
        let mut book = Self::default();
        for token in tokens {
            book.by_hash.insert(token.hash.clone(), token.name.clone());
            book.by_name.insert(token.name.clone(), Arc::new(token));
        }
        book
    }
}

impl TokenBook {
    /// The types of the events that it is made of.
    pub fn types() -> Vec<EventType> {
        vec![EventType::of(TOKEN_MADE), EventType::of(TOKEN_REVOKED)]
    }

    /// Applies the next event of the log, and returns the name of the token that it concerns, if any. An event that cannot
    /// be decoded revokes its token.
    pub fn apply(&mut self, event: &Event) -> Option<TokenName> {
        let name = TokenName::new(event.key.as_str().strip_prefix(KEY_PREFIX)?).ok()?;
        if let Some(previous) = self.by_name.get(&name) {
            self.by_hash.remove(&previous.hash);
        }
        match (event.event_type.as_str(), event.data.to::<NewToken>()) {
            (TOKEN_MADE, Ok(NewToken { hash, rights: grant, expires, .. })) => {
                let rights = grant.rights.clone();
                if grant.read_types.is_empty() {
                    self.limited_grants.remove(&name);
                } else {
                    self.limited_grants.insert(name.clone(), Arc::new(grant));
                }
                self.by_hash.insert(hash.clone(), name.clone());
                let token = AccessToken {
                    name: name.clone(),
                    hash,
                    rights,
                    expires,
                    made: event.time,
                    revoked: false,
                    version: event.version,
                };
                self.by_name.insert(name.clone(), Arc::new(token));
            }
            _ => {
                if let Some(token) = self.by_name.get_mut(&name).map(Arc::make_mut) {
                    token.revoked = true;
                    token.version = event.version;
                }
            }
        }
        Some(name)
    }

    /// The token with this hash, unless it was revoked. The caller must check whether it has expired.
    pub fn find(&self, hash: &SecretHash) -> Option<&Arc<AccessToken>> {
        self.by_name.get(self.by_hash.get(hash)?).filter(|token| !token.revoked)
    }

    /// The token of this name, revoked ones too.
    pub fn get(&self, name: &TokenName) -> Option<&Arc<AccessToken>> {
        self.by_name.get(name)
    }

    /// What the token of this name allows, if it may read only some types. [`Speaker`](super::Speaker) does not know that
    /// limit, so all code that exposes events must check it here.
    pub fn limited(&self, name: &TokenName) -> Option<&Arc<Grant>> {
        self.limited_grants.get(name)
    }

    /// All that a token allows.
    pub fn grant(&self, token: &AccessToken) -> Grant {
        self.limited(&token.name).map_or_else(|| token.rights.clone().into(), |grant| Grant::clone(grant))
    }

    /// All tokens by name, revoked ones too.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<AccessToken>> {
        self.by_name.values()
    }

    /// The number of token names, including revoked ones.
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether there never was a token.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        access::Secret,
        event::NewEvent,
        names::{CorrelationId, EventId, Position, Source},
    };

    fn as_event(event: SystemEvent, version: u64) -> Event {
        NewEvent::new(EventId::of(format!("$bus/1/{version}")), event.event_type, event.key, event.data)
            .with_correlation(CorrelationId::of("c"))
            .with_source(Source::of("$bus"))
            .accepted(Position(version), Version(version), WallTime(version))
    }

    #[test]
    fn a_token_counts_from_its_making_to_its_revocation_and_may_be_made_again() {
        let (name, mut book) = (TokenName::of("teller"), TokenBook::default());
        let (one, other) = (Secret::of([1; 32]), Secret::of([2; 32]));
        let by = Some("ops".to_owned());
        let event = made(&name, one.hash(), Rights::all(), Some(WallTime(9)), by.clone(), Version::ZERO);
        assert_eq!(book.apply(&as_event(event, 1)), Some(name.clone()));
        let token = book.find(&one.hash()).expect("it was made").clone();
        assert_eq!((token.version, token.expires, token.revoked), (Version(1), Some(WallTime(9)), false));
        assert_eq!(book.find(&other.hash()), None);

        book.apply(&as_event(revoked(&token, by.clone()), 2));
        assert_eq!(book.find(&one.hash()), None);
        let token = book.get(&name).expect("its name is known").clone();
        assert!(token.revoked);

        book.apply(&as_event(made(&name, other.hash(), Rights::default(), None, by, token.version), 3));
        assert_eq!(book.find(&one.hash()), None, "the old secret stays void");
        assert!(book.find(&other.hash()).is_some());
        assert_eq!((book.len(), book.tokens().count()), (1, 1));
    }

    #[test]
    fn what_cannot_be_read_allows_nothing() {
        let (name, mut book, secret) = (TokenName::of("teller"), TokenBook::default(), Secret::of([1; 32]));
        book.apply(&as_event(made(&name, secret.hash(), Rights::all(), None, None, Version::ZERO), 1));
        let mut strange = as_event(made(&name, secret.hash(), Rights::all(), None, None, Version(1)), 2);
        strange.data = Data::of(&serde_json::json!({ "hash": "?", "rights": "all" }));
        book.apply(&strange);
        assert_eq!(book.find(&secret.hash()), None);
        let mut other = strange.clone();
        other.key = Key::of("$service/teller");
        assert_eq!(book.apply(&other), None, "other events of the bus are not about tokens");
    }

    #[test]
    fn what_stands_in_the_log_is_the_hash_and_never_the_secret() {
        let secret = Secret::of([0xA7; 32]);
        let event = made(&TokenName::of("t"), secret.hash(), Rights::all(), None, None, Version::ZERO);
        assert!(!event.data.as_str().contains("a7a7a7"), "{:?}", event.data);
        assert!(event.data.as_str().contains(&String::from(secret.hash())));
    }
}
