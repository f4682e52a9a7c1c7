//! Authentication and authorisation: who uses a connection (its *speaker*), and what their token allows.
//!
//! The rules are the core's ([`Speaker`], [`TokenBook`]); this module applies them. Tokens are read from the log at a
//! recovery and followed commit by commit. A revoked token stops working before its revocation is acknowledged, and
//! connections that use it are closed.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};

use dacapo_core::{
    access::{Denied, Judgement, Secret, Speaker, TokenBook},
    bookkeeping::REQUEST_ANSWERED,
    event::{Event, NewEvent, Receipt, Refusal},
    hooks::World,
    limits::Limits,
    names::{EventType, Position, TokenName},
    origin::{Origin, TIMERS_HELD},
    recorded::Answered,
    store::{Query, StoreError},
    streams::{READINGS_NOTED, Readings, Retirements},
    time::WallTime,
    wire::{Publish, Receipts},
};

use super::{
    config::{ServerConfig, Tokens},
    metrics::Metrics,
    rate::{TokenShare, TokenUsage, TooMany},
};
use crate::port::StorePort;

/// The tokens of this bus, and the other state that decides or records who reads.
#[derive(Debug)]
pub struct Access {
    tokens: Tokens,
    limits: Limits,
    book: Mutex<TokenBook>,
    retirements: Mutex<Arc<Retirements>>,
    readings: Mutex<Readings>,
    /// Whether the log is a fork on which timers have no effect.
    holds_timers: AtomicBool,
    usage: Mutex<BTreeMap<TokenName, Arc<TokenUsage>>>,
}

impl Access {
    /// Fixed tokens are valid at once. Those in the log are valid from the first recovery on.
    pub fn new(config: &ServerConfig) -> Self {
        let (tokens, limits) = (config.tokens.clone(), config.limits.clone());
        let book = if let Tokens::Fixed(book) = &tokens { TokenBook::clone(book) } else { TokenBook::default() };
        Self {
            tokens,
            limits,
            book: Mutex::new(book),
            retirements: Mutex::default(),
            readings: Mutex::default(),
            holds_timers: AtomicBool::new(false),
            usage: Mutex::default(),
        }
    }

    pub(super) fn book(&self) -> MutexGuard<'_, TokenBook> {
        // Nothing panics while it holds this lock, and the book would stay consistent even then.
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn retirements(&self) -> Arc<Retirements> {
        Arc::clone(&self.retirements.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether [`load`](Self::load) reads the log.
    pub(super) fn is_from_the_log(&self) -> bool {
        matches!(self.tokens, Tokens::Kept | Tokens::Demanded)
    }

    /// Reads tokens and retirements from the log up to `through`: from scratch, or only the changes after `after`.
    pub(super) async fn load(
        &self,
        port: &dyn StorePort,
        after: Option<Position>,
        through: Position,
    ) -> Result<(), StoreError> {
        match &self.tokens {
            Tokens::Ignored => return Ok(()),
            Tokens::Fixed(book) => {
                *self.book() = TokenBook::clone(book);
                return Ok(());
            }
            Tokens::Kept | Tokens::Demanded => {}
        }
        let mut book = after.map_or_default(|_| self.book().clone());
        let mut retirements = after.map_or_default(|_| Retirements::clone(&self.retirements()));
        let mut cursor = after;
        loop {
            let query =
                Query { cursor, types: [TokenBook::types(), Retirements::types()].concat(), ..Query::default() };
            let answer = port.query(query).await?;
            for event in answer.events.iter().filter(|event| event.position <= through) {
                book.apply(event);
                retirements.apply(event);
            }
            cursor = answer.next;
            if cursor.is_none() {
                break;
            }
        }
        *self.book() = book;
        *self.retirements.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(retirements);
        // The rest is read only from scratch: whether this is a fork that holds timers, and who has read which types.
        if after.is_some() {
            return Ok(());
        }
        let origin = port.query(Origin::query()).await?.events.first().and_then(|event| Origin::of(event));
        self.holds_timers.store(origin.is_some_and(|it| it.holds_timers), Ordering::Relaxed);
        let newest =
            Query { types: vec![EventType::of(READINGS_NOTED)], newest_first: true, limit: 1, ..Query::default() };
        if let Some(noted) = port.query(newest).await?.events.first() {
            self.readings().apply(noted);
        }
        Ok(())
    }

    /// Applies committed events, and returns whether a token has changed.
    pub(super) fn apply(&self, events: &[Arc<Event>]) -> bool {
        let mut about_tokens = events.iter().filter(|event| event.key.is_reserved()).peekable();
        if about_tokens.peek().is_none() {
            return false;
        }
        for event in events.iter().filter(|event| Retirements::concern(event)) {
            Arc::make_mut(&mut self.retirements.lock().unwrap_or_else(PoisonError::into_inner)).apply(event);
        }
        let mut book = self.book();
        // `count`, not `any`: every event must be applied, not only the first that changes something.
        about_tokens.filter_map(|event| book.apply(event)).count() > 0
    }

    /// Identifies the speaker who presents this token, or who presents no token.
    pub fn speaker(&self, secret: Option<&Secret>, now: WallTime) -> Result<Speaker, Denied> {
        if matches!(self.tokens, Tokens::Ignored | Tokens::Kept) {
            return Ok(Speaker::Anyone);
        }
        let hash = secret.map(Secret::hash);
        Speaker::of(&self.book(), hash.as_ref(), now)
    }

    /// Takes one of the connections that this speaker's token may have open. `None` if the speaker has no token.
    pub(super) fn share(&self, metrics: &Metrics, speaker: &Speaker) -> Result<Option<Arc<TokenShare>>, TooMany> {
        let Some(name) = speaker.name() else { return Ok(None) };
        let usage = {
            let mut by_token = self.usage.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(by_token.entry(name.clone()).or_insert_with(|| Arc::new(TokenUsage::new(&self.limits))))
        };
        let share = TokenShare::acquire(usage, self.limits.connections_per_token_max).map(Arc::new).map(Some);
        share.inspect_err(|_| metrics.token_limits.add(1))
    }

    /// Whether the speaker's token has not been replaced or revoked.
    pub(super) fn is_current(&self, speaker: &Speaker) -> bool {
        speaker.is_current(&self.book())
    }

    /// Whether a speaker may continue a long-running read.
    pub(super) fn may_read(&self, world: &World, speaker: &Speaker) -> bool {
        self.is_current(speaker) && speaker.may_read(world.clock.now().wall).is_ok()
    }

    pub(super) fn holds_timers(&self) -> bool {
        self.holds_timers.load(Ordering::Relaxed)
    }

    /// Refuses the requests of timers on a fork that holds them.
    pub(super) fn judge_timers(&self, publish: &Publish) -> Judgement {
        if !(self.holds_timers() && publish.events.iter().any(is_timer_request)) {
            return Judgement::Pass;
        }
        let refused = Receipt::Refused { reason: Refusal::Forbidden, message: TIMERS_HELD.to_owned() };
        Judgement::Answer(Receipts { request: publish.request, receipts: vec![refused; publish.events.len()] }.into())
    }
}

fn is_timer_request(event: &NewEvent) -> bool {
    event.event_type.as_str() == REQUEST_ANSWERED
        && event.data.to::<Answered>().is_ok_and(|answered| answered.request.is_some_and(|it| it.is_timer()))
}
