//! Says what a request has waited for when its deadline passes, so that its 503 names the cause.

use dacapo_core::Key;

use super::{AnyInstance, Waiter};

/// A message names this many keys, and counts the others.
const KEYS_NAMED_MAX: usize = 3;

impl AnyInstance {
    /// Returns what keeps a request's code from its next run.
    pub(super) fn awaited_by(&self, waiter: Waiter) -> String {
        let fetched = self.fetches.awaited_by(waiter);
        let queried = self.queries.awaited_by(waiter);
        if !self.connection.is_up() {
            "a connection to the bus".to_owned()
        } else if !fetched.is_empty() {
            format!("the state of {}", list(&fetched))
        } else if !queried.is_empty() {
            format!("the events of {}", list(&queried))
        } else if let Some(place) = self.queues.place(waiter) {
            format!("its turn to write {}", list(&place.claims.keys().collect::<Vec<_>>()))
        } else if self.view.is_awaited_by(waiter) {
            format!("the instance to follow the log beyond position {}", self.view.position)
        } else if self.read_models.is_awaited_by(waiter) {
            "a read model to reach the end of the log".to_owned()
        } else {
            "a reply of the bus".to_owned()
        }
    }
}

fn list(keys: &[&Key]) -> String {
    let named: Vec<&str> = keys.iter().take(KEYS_NAMED_MAX).map(|key| key.as_str()).collect();
    match keys.len() - named.len() {
        0 => named.join(", "),
        others => format!("{} and {others} more", named.join(", ")),
    }
}
