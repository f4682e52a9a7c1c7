//! A pool of idle connections.
//!
//! An external service may serve only a few connections at a time. An idle one then blocks the others, until their calls time
//! out with an unknown outcome. So such connections are closed soon, and none is kept while a new one waits long for its first response.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use tokio::time::{Instant, sleep};

/// At most this many idle connections are kept open.
const IDLE_MAX: usize = 8;

/// An idle connection to an external service is closed after this time, and so before a gateway silently drops it.
const IDLE_TIME_MAX: Duration = Duration::from_millis(200);

/// A new connection that has no response after this time may be waiting behind an idle one.
const HELD_UP_AFTER: Duration = Duration::from_millis(500);

pub(super) struct Pool<C> {
    is_of_outside: bool,
    idle: Arc<Mutex<Vec<Idle<C>>>>,
    unanswered: Mutex<Vec<Weak<ResponseWait>>>,
}

struct Idle<C> {
    since: Instant,
    connection: C,
}

/// A new connection holds this until its first response.
pub(super) struct ResponseWait {
    since: Instant,
}

impl<C: Send + 'static> Pool<C> {
    pub(super) fn new() -> Self {
        Self { is_of_outside: false, idle: Arc::default(), unanswered: Mutex::default() }
    }

    pub(super) fn of_outside() -> Self {
        Self { is_of_outside: true, ..Self::new() }
    }

    /// Records that a connection is being opened.
    pub(super) fn track_new(&self) -> Arc<ResponseWait> {
        let new = Arc::new(ResponseWait { since: Instant::now() });
        let mut unanswered = locked(&self.unanswered);
        unanswered.retain(|earlier| earlier.strong_count() > 0);
        unanswered.push(Arc::downgrade(&new));
        new
    }

    /// Keeps a connection for reuse, or closes it.
    pub(super) fn offer(&self, connection: C) {
        let mut idle = locked(&self.idle);
        if idle.len() >= IDLE_MAX || (self.is_of_outside && self.is_any_held_up()) {
            return;
        }
        idle.push(Idle { since: Instant::now(), connection });
        if self.is_of_outside {
            let idle = Arc::clone(&self.idle);
            tokio::spawn(async move {
                sleep(IDLE_TIME_MAX).await;
                locked(&idle).retain(Idle::is_fresh);
            });
        }
    }

    /// Takes the latest connection that fits, and closes those that do not.
    pub(super) fn take(&self, fits: impl Fn(&C) -> bool) -> Option<C> {
        let mut idle = locked(&self.idle);
        idle.retain(|idle| fits(&idle.connection));
        if self.is_of_outside {
            // The timer is late if a handler has blocked the thread.
            idle.retain(Idle::is_fresh);
        }
        idle.pop().map(|idle| idle.connection)
    }

    fn is_any_held_up(&self) -> bool {
        let oldest = locked(&self.unanswered).iter().find_map(Weak::upgrade);
        oldest.is_some_and(|oldest| oldest.since.elapsed() >= HELD_UP_AFTER)
    }
}

impl<C> Idle<C> {
    fn is_fresh(&self) -> bool {
        self.since.elapsed() < IDLE_TIME_MAX
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_idle_connection_to_an_external_service_is_closed_unasked() {
        for (pool, stays_open) in [(Pool::new(), true), (Pool::of_outside(), false)] {
            let connection = Arc::new(());
            pool.offer(Arc::clone(&connection));
            sleep(2 * IDLE_TIME_MAX).await;
            assert_eq!(Arc::strong_count(&connection) > 1, stays_open);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_connection_is_kept_while_a_new_one_is_held_up() {
        let pool = Pool::of_outside();
        let keeps = || {
            pool.offer(());
            pool.take(|()| true).is_some()
        };
        let unanswered = pool.track_new();
        assert!(keeps());
        sleep(HELD_UP_AFTER).await;
        assert!(!keeps());
        drop(unanswered);
        assert!(keeps());
    }
}
