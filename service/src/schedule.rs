//! Timers for keys. A step requests them by emitting events, and the bus stores and fires them.

use std::time::Duration;

use dacapo_core::{
    Data, EventType, Key, WallTime,
    timer::{self, CancelTimer, SetTimer},
};
use serde::{Deserialize, Serialize};

use crate::service::{Context, Interrupt};

/// When a [scheduled](Context::schedule) event enters the log, and the name of its timer.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "nothing is scheduled before `Context::schedule`"]
pub struct Due {
    time: Time,
    name: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Time {
    At(WallTime),
    After(Duration),
}

impl Due {
    /// At this time of the bus's clock; at once, if it has passed.
    pub fn at(time: WallTime) -> Self {
        Self { time: Time::At(time), name: None }
    }

    /// This long after the commit of the step.
    pub fn after(delay: Duration) -> Self {
        Self { time: Time::After(delay), name: None }
    }

    /// Names the timer. By default its name is the type of its event.
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }
}

impl<State: Default> Context<'_, State> {
    /// Schedules an event for a key, in the commit of this decision. When it is due, it enters the log once, in the same
    /// correlation. It replaces this service's waiting timer of the same key and [name](Due::named), and
    /// fails if this very step has set that.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use dacapo_service::{Due, prelude::*};
    ///
    /// fn handle(event: &Event, context: &mut Context<'_, ()>) -> Result<(), Interrupt> {
    ///     let (key, hour) = (event.key.clone(), Duration::from_secs(3_600));
    ///     match event.event_type.as_str() {
    ///         "Ordered" => context.schedule(EventType::of("PaymentDue"), key, &(), Due::after(hour)),
    ///         "Paid" => context.cancel(key, "PaymentDue"),
    ///         _ => Ok(()),
    ///     }
    /// }
    /// ```
    #[track_caller]
    pub fn schedule<T: Serialize + ?Sized>(
        &mut self,
        event_type: EventType,
        key: Key,
        data: &T,
        due: Due,
    ) -> Result<(), Interrupt> {
        let (request, data) =
            set_event(event_type, &key, Data::of(data), due, self.emitted_on(&key)).map_err(Interrupt::Failed)?;
        self.emit(request, key, &data);
        Ok(())
    }

    /// Cancels this service's timer of a key, if it still waits. An event that has entered the log is handled all the
    /// same, so its handler should look at the state.
    #[track_caller]
    pub fn cancel(&mut self, key: Key, name: &str) -> Result<(), Interrupt> {
        let (request, data) = cancel_event(&key, name).map_err(Interrupt::Failed)?;
        self.emit(request, key, &data);
        Ok(())
    }
}

/// Builds the type and data of the event that sets a timer. `earlier` has what the step has emitted on this key.
pub(crate) fn set_event<'a>(
    event_type: EventType,
    key: &Key,
    data: Data,
    due: Due,
    earlier: impl DoubleEndedIterator<Item = (&'a EventType, &'a Data)>,
) -> Result<(EventType, Data), String> {
    let name = due.name.unwrap_or_else(|| event_type.to_string());
    let set = match due.time {
        Time::At(time) => SetTimer::at(time, &name, event_type, data),
        Time::After(delay) => SetTimer::after(delay, &name, event_type, data),
    };
    check_key(key).and(set.check()).map_err(|why| format!("{} cannot be scheduled: {why}", set.event_type))?;
    let data = Data::of(&set);
    if last_request(&name, earlier).is_some_and(|(request, other)| request.as_str() == timer::SET && *other != data) {
        return Err(format!(
            "this step has set the timer {name} of {key} already; give each a name, or cancel the first"
        ));
    }
    Ok((EventType::of(timer::SET), data))
}

/// The last of these events that sets or cancels the timer of this name.
fn last_request<'a>(
    name: &str,
    mut events: impl DoubleEndedIterator<Item = (&'a EventType, &'a Data)>,
) -> Option<(&'a EventType, &'a Data)> {
    #[derive(Deserialize)]
    struct Request {
        name: String,
    }
    // The search for the text spares most events their parsing.
    let quoted = Data::of(name);
    events.rfind(|(event_type, data)| {
        timer::is_request(event_type)
            && data.as_str().contains(quoted.as_str())
            && data.to::<Request>().is_ok_and(|request| request.name == name)
    })
}

/// Builds the type and data of the event that cancels a timer.
pub(crate) fn cancel_event(key: &Key, name: &str) -> Result<(EventType, Data), String> {
    let cancel = CancelTimer::new(name);
    check_key(key).and(cancel.check()).map_err(|why| format!("the timer cannot be cancelled: {why}"))?;
    Ok((EventType::of(timer::CANCELLED), Data::of(&cancel)))
}

fn check_key(key: &Key) -> Result<(), String> {
    if key.is_reserved() {
        return Err(format!("the key {key} begins with `$`, which is reserved for the bus"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_replaces_none_of_its_own_step() {
        let (key, after) = (Key::of("order-1"), |seconds| Due::after(Duration::from_secs(seconds)));
        let set = |due, earlier: &[(EventType, Data)]| {
            set_event(EventType::of("Due"), &key, Data::null(), due, earlier.iter().map(|(kind, data)| (kind, data)))
        };
        let mut earlier = vec![set(after(1), &[]).unwrap()];
        assert!(set(after(2), &earlier).is_err_and(|why| why.contains("has set the timer Due of order-1 already")));
        assert!(set(after(1), &earlier).is_ok() && set(after(2).named("other"), &earlier).is_ok());
        earlier.push(cancel_event(&key, "Due").unwrap());
        assert!(set(after(2), &earlier).is_ok());
    }
}
