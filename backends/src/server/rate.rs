//! Rate limits: how much a connection may send, and all connections with one token together.
//!
//! Nothing is dropped. The bus reads a connection that is too fast more slowly, until TCP slows the sender down. A
//! message counts once it was read, so that none is split.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dacapo_core::{limits::Limits, time::Timestamp};

/// The burst that is allowed after a pause, as a time's worth of the rate.
const BURST: Duration = Duration::from_secs(1);

/// A limit on some quantity per second.
#[derive(Debug)]
struct Rate {
    /// 0 means unlimited.
    per_second: u64,
    /// The time at which everything taken so far will have been paid for at this rate.
    paid_until: Mutex<Timestamp>,
}

impl Rate {
    fn new(per_second: u64) -> Self {
        Self { per_second, paid_until: Mutex::default() }
    }

    /// Charges `count` units, and returns how long the sender must wait.
    fn take(&self, now: Timestamp, count: u64) -> Duration {
        if self.per_second == 0 || count == 0 {
            return Duration::ZERO;
        }
        let cost_us = u128::from(count) * 1_000_000 / u128::from(self.per_second);
        let cost = Duration::from_micros(u64::try_from(cost_us).unwrap_or(u64::MAX));
        let mut paid = self.paid_until.lock().unwrap_or_else(PoisonError::into_inner);
        *paid = (*paid).max(now) + cost;
        paid.since(now).saturating_sub(BURST)
    }
}

/// Limits on frames and bytes per second.
#[derive(Debug)]
pub(super) struct RateLimits {
    frames: Rate,
    bytes: Rate,
}

impl RateLimits {
    pub(super) fn new(frames_per_second: u64, bytes_per_second: u64) -> Self {
        Self { frames: Rate::new(frames_per_second), bytes: Rate::new(bytes_per_second) }
    }

    /// Charges frames and bytes, and returns how long the sender must wait.
    pub(super) fn take(&self, now: Timestamp, frames: u64, bytes: u64) -> Duration {
        self.frames.take(now, frames).max(self.bytes.take(now, bytes))
    }
}

/// The combined usage of all clients that present the same token.
#[derive(Debug)]
pub(super) struct TokenUsage {
    rates: RateLimits,
    open: AtomicUsize,
}

impl TokenUsage {
    pub(super) fn new(limits: &Limits) -> Self {
        let rates = RateLimits::new(limits.token_frames_per_second_max, limits.token_bytes_per_second_max);
        Self { rates, open: AtomicUsize::new(0) }
    }
}

/// A token has reached its limit of open connections and requests.
#[derive(Debug, thiserror::Error)]
#[error("{open_max} connections and requests are open with this token, which is the limit")]
pub(super) struct TooMany {
    open_max: usize,
}

/// One slot in a token's limit of open connections and requests. It is released on drop.
#[derive(Debug)]
pub(super) struct TokenShare(Arc<TokenUsage>);

impl TokenShare {
    pub(super) fn acquire(usage: Arc<TokenUsage>, open_max: usize) -> Result<Self, TooMany> {
        let more = |open| (open < open_max).then_some(open + 1);
        match usage.open.try_update(Ordering::Relaxed, Ordering::Relaxed, more) {
            Ok(_) => Ok(Self(usage)),
            Err(_) => Err(TooMany { open_max }),
        }
    }

    pub(super) fn rates(&self) -> &RateLimits {
        &self.0.rates
    }
}

impl Drop for TokenShare {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_is_free_after_a_pause_and_then_each_one_waits_its_turn() {
        let rate = Rate::new(100);
        let at = |millis: u64| Timestamp(millis * 1_000);
        assert_eq!(rate.take(at(0), 100), Duration::ZERO);
        assert_eq!(rate.take(at(0), 50), Duration::from_millis(500));
        assert_eq!(rate.take(at(1_000), 50), Duration::ZERO, "a second later the first hundred are paid for");
        assert_eq!(rate.take(at(90_000), 101), Duration::from_millis(10), "no more than a second is saved up");
        assert_eq!(Rate::new(0).take(at(0), u64::MAX), Duration::ZERO);
    }

    #[test]
    fn a_token_has_so_many_open_and_not_one_more() {
        let pace = Arc::new(TokenUsage::new(&Limits::default()));
        let share = || TokenShare::acquire(Arc::clone(&pace), 2);
        let (one, other) = (share().expect("first"), share().expect("second"));
        assert!(share().expect_err("third").to_string().contains("2 connections"));
        drop(one);
        let again = share().expect("one was given back");
        drop((other, again));
        assert_eq!(pace.open.load(Ordering::Relaxed), 0);
    }
}
