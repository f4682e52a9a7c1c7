//! Has the bus write an attempt down before it begins, if the key lifetime is 0. A crash then leaves only that call in doubt.
//!
//! The courier sends an `extend` that says so, and then a read. The bus responds to the read when the note is durable, and
//! before that takes the delivery back if it was not the courier's any more. An attempt whose delivery has ended is not sent.

use dacapo_core::{
    Key, Now, Position, Version,
    wire::{Extend, Read, ReadWhat, Token},
};

use super::{Courier, READS_FROM, SendStatus};
use crate::outside::{Attempt, Body, Transport};

/// A read after this version returns no event.
const BEYOND_THE_HEAD: Version = Version(1 << 52);

/// An attempt that waits until its note is durable.
#[derive(Debug, Clone)]
pub(super) struct NotedAttempt {
    call: Position,
    token: Token,
    attempt: Attempt,
}

impl<T: Transport> Courier<T> {
    /// Sends these attempts, or first their notes.
    pub(super) fn send_attempts(&mut self, now: Now, attempts: Vec<Attempt>) {
        if !self.instance.inner.notes_attempts() {
            return attempts.into_iter().for_each(|attempt| self.transport.send(now, attempt));
        }
        let mut last: Option<(u64, Key)> = None;
        for attempt in attempts {
            let call = attempt.event.position;
            let Some(token) = self.instance.inner.token_of(call) else {
                self.end_unsent_attempt(now, attempt.id);
                continue;
            };
            self.instance.inner.send_if_up(Extend { position: call, token, attempts: true });
            last = Some((attempt.id, attempt.event.key.clone()));
            self.noted.insert(attempt.id, NotedAttempt { call, token, attempt });
        }
        if let Some((id, key)) = last {
            let what = ReadWhat::Key { key, after: BEYOND_THE_HEAD, types: Vec::new() };
            self.instance.inner.send_if_up(Read { request: READS_FROM + id, what });
        }
    }

    /// Called with the response to any read of the courier. The notes that were sent before that read are durable.
    pub(super) fn send_noted_attempts(&mut self, now: Now, request: u64) {
        self.end_void_attempts(now);
        while let Some(entry) = self.noted.first_entry().filter(|entry| READS_FROM + entry.key() <= request) {
            self.transport.send(now, entry.remove().attempt);
        }
    }

    /// Ends the attempts that wait for their notes, if their deliveries have ended, or their time is up.
    pub(super) fn end_void_attempts(&mut self, now: Now) {
        let is_void = |NotedAttempt { call, token, .. }: &NotedAttempt| {
            let is_late = self.open.get(call).is_none_or(|open| open.due <= now.monotonic);
            is_late || self.instance.inner.token_of(*call) != Some(*token)
        };
        let void: Vec<u64> = self.noted.iter().filter(|(_, noted)| is_void(noted)).map(|(id, _)| *id).collect();
        for id in void {
            self.noted.remove(&id);
            self.end_unsent_attempt(now, id);
        }
    }

    fn end_unsent_attempt(&mut self, now: Now, id: u64) {
        let why = "the bus has not written the attempt down".to_owned();
        self.on_ended(now, id, Body::Missing(why), SendStatus::NotSent);
    }
}
