//! Adds a call's history to its delivered copy, since a courier cannot know about earlier deliveries.
//!
//! * **Time in which no attempt could be made is added to `deadline_ms`**: a stop, a pause of the service, a backlog. Only
//!   attempts and the pauses after them use the deadline up. An attempt counts for at most its timeout, since a courier may
//!   hold a call for its rate limit. The field itself is changed, so that couriers need no code for it. An
//!   attribute says if it was the default, which attempts that cannot have acted do not use up either.
//! * **A courier may report that a call is *untried*: no attempt so far can have taken effect.** The next delivery passes
//!   that on, whoever gets it. A delivery that ends without this report leaves the call in doubt.
//!
//! To a bus that has just started, a call has waited since its commit. It is in doubt, unless the previous bus has
//! [recorded it as untried](super::untried_calls).

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde_json::value::RawValue;

use super::{Bus, calls::is_call_of, existing::Existing};
use crate::{
    call::{DEFAULT_DEADLINE, DEFAULT_DEADLINE_MS, UNTRIED, WAIT_MS_MAX},
    event::{Data, Event},
    names::{Key, ServiceName},
    time::WallTime,
    wire::Deliver,
};

/// A shorter wait is not added to the deadline. Every delivery has one, and it is not worth copying the data.
const WAIT_MIN: Duration = Duration::from_secs(1);

/// The history of the first call in a lane.
#[derive(Debug, Clone, Default)]
pub(super) struct CallHistory {
    /// How long it has waited for an attempt, up to `counted_until`.
    waited: Duration,
    /// None before its first delivery.
    counted_until: Option<WallTime>,
    /// Up to this delivery, none of its attempts can have taken effect.
    pub(super) untried_through: Option<u32>,
}

type Fields<'a> = BTreeMap<String, &'a RawValue>;

impl Bus {
    /// Adds what this bus knows of a call to the delivered copy, and records the delivery in the history.
    pub(super) fn add_call_history(
        &mut self,
        name: &ServiceName,
        deliver: &mut Deliver,
        is_first_of_lane: bool,
        is_untried: bool,
    ) {
        if !is_call_of(&deliver.event.event_type, name) {
            return;
        }
        let (now, mut blank) = (self.now.wall, CallHistory::default());
        let is_inherited = deliver.event.position <= self.position_at_start;
        let Some(lane) = self.lane_mut(name, &deliver.event.key) else { return };
        // Only the first call of a lane keeps a history. A later one starts from nothing at each delivery.
        let history = if is_first_of_lane { &mut lane.call } else { &mut blank };
        let since = history.counted_until.replace(now).unwrap_or(deliver.event.time);
        // The clock may have been set back.
        history.waited = (history.waited + now.since(since)).min(now.since(deliver.event.time));
        let mut has_changed_default = false;
        if history.waited >= WAIT_MIN
            && let Some(data) = with_later_deadline(&deliver.event.data, history.waited)
        {
            has_changed_default = millis_of(&deliver.event, "deadline_ms") == Some(DEFAULT_DEADLINE_MS);
            Arc::make_mut(&mut deliver.event).data = data;
        }
        let attempt = deliver.token.attempt;
        if is_untried {
            history.untried_through = Some(attempt - 1);
        }
        // A courier knows by itself that the first delivery of a new call is untried.
        let is_obvious = attempt <= 1 && !is_inherited;
        if history.untried_through == Some(attempt - 1)
            && !is_obvious
            && let Ok(attributes) = deliver.event.attributes.clone().with(UNTRIED, &attempt.to_string())
        {
            Arc::make_mut(&mut deliver.event).attributes = attributes;
        }
        if has_changed_default && let Ok(attributes) = deliver.event.attributes.clone().with(DEFAULT_DEADLINE, "true") {
            Arc::make_mut(&mut deliver.event).attributes = attributes;
        }
    }

    /// Records that a courier is about to pause the open call of a lane after an attempt.
    pub(super) fn record_attempt(&mut self, name: &ServiceName, key: &Key, pause: Duration) {
        let now = self.now;
        let Some(lane) = self.lane_mut(name, key).filter(|lane| lane.call.counted_until.is_some()) else { return };
        let (Some(first), Some(open)) = (lane.pending.front(), lane.open.front()) else { return };
        let held = now.monotonic.since(open.since);
        // What the courier held it for beyond the timeout was waiting. The coming pause is not, so counting resumes after it.
        let timeout = millis_of(&first.event, "timeout_ms").map_or(held, Duration::from_millis);
        lane.call.waited += held.saturating_sub(timeout);
        lane.call.counted_until = Some(WallTime(now.wall.0.saturating_add(pause.as_micros() as u64)));
    }

    /// Records that a call's pause is over. If a courier is ready, time that the wall clock has skipped counts as pause.
    pub(super) fn record_pause_end(&mut self, name: &ServiceName, key: &Key) {
        let Some(service) = self.services.existing_mut(name) else { return };
        let is_served = !service.is_paused && service.instances.values().any(super::service::Instance::is_available);
        if let Some(until) = service.lanes.existing_mut(key).and_then(|lane| lane.call.counted_until.as_mut())
            && is_served
        {
            *until = self.now.wall;
        }
    }
}

fn millis_of(call: &Event, field: &str) -> Option<u64> {
    let data: serde_json::Value = call.data.to().ok()?;
    data["call"][field].as_u64()
}

/// Extends a call's deadline, and keeps the text of all other values. `None` if it is no call, or is at the maximum.
fn with_later_deadline(data: &Data, by: Duration) -> Option<Data> {
    let mut requested: Fields<'_> = serde_json::from_str(data.as_str()).ok()?;
    let mut call: Fields<'_> = serde_json::from_str(requested.get("call")?.get()).ok()?;
    let deadline_ms: u64 = call.get("deadline_ms")?.get().parse().ok().filter(|ms| *ms < WAIT_MS_MAX)?;
    let later_ms = deadline_ms.saturating_add(by.as_millis() as u64).min(WAIT_MS_MAX);
    // A courier would take a stated deadline that has grown to exactly this for the default.
    let later_ms = later_ms + u64::from(later_ms == DEFAULT_DEADLINE_MS);
    let later = RawValue::from_string(later_ms.to_string()).ok()?;
    call.insert("deadline_ms".to_owned(), &later);
    let call = serde_json::value::to_raw_value(&call).ok()?;
    requested.insert("call".to_owned(), &call);
    Some(Data::of(&requested))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn later(text: &str, by_seconds: u64) -> Option<String> {
        let data = Data::from_text(text).unwrap();
        with_later_deadline(&data, Duration::from_secs(by_seconds)).map(|data| data.as_str().to_owned())
    }

    #[test]
    fn only_the_deadline_changes_and_it_stays_in_the_range_of_couriers() {
        let call = |ms: u64| format!(r#"{{"answer":"A","call":{{"about":[1.10,1e400],"deadline_ms":{ms}}}}}"#);
        assert_eq!(later(&call(600_000), 900), Some(call(1_500_000)));
        assert_eq!(later(&call(600_000), 40 * 86_400), Some(call(WAIT_MS_MAX)));
        assert_eq!(later(&call(599_000), 1), Some(call(600_001)));
        assert_eq!(later(&call(WAIT_MS_MAX + 1), 900), None);
        assert_eq!(later(r#"{"call":7}"#, 900), None);
    }
}
