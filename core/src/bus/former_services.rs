//! Finds out whether a commit repeats the work of a *former service*: one that is not connected, and may be the same service
//! under another name.
//!
//! | the commit | repeats it if the former service |
//! |---|---|
//! | completes an event from before its service first ran | has called the same provider for it, or has emitted the same type |
//! | completes an event that waited when its instance joined, as after a rename is rolled back | has made the very same request, or has emitted the very same event |
//! | is a tick | has emitted the same type on the same key, in the tick of that name and interval |

use std::sync::Arc;

use serde_json::Value;

use super::{
    Bus,
    judge::{Message, QueuedMessage},
    paired_calls::Search,
    service::Service,
};
use crate::{
    bookkeeping::{CALL_REQUESTED, REQUEST_ANSWERED, is_bookkeeping},
    derived::{tick_correlation, tick_id},
    event::{Data, Event, NewEvent},
    names::{EventType, InstanceName, ServiceName},
    personal::FORGOTTEN,
    recorded::{Answered, Recorded},
    timer,
    wire::{Complete, Publish},
};

impl Bus {
    /// Notes the former service whose work the next message to judge repeats. The message may have to wait for a look-up.
    pub(super) fn find_former_service(&mut self) {
        let is_due = |front: &&mut QueuedMessage| front.look_up.is_none() && !self.config.is_simulated();
        let Some(QueuedMessage { message, facts, look_up, .. }) = self.inbox.waiting.front_mut().filter(is_due) else {
            return;
        };
        let gone = self.services.values().filter(|it| it.instances.values().all(|instance| instance.conn.is_none()));
        if gone.clone().next().is_none() {
            return;
        }
        let (results, next_look_up) = (facts.looked_up.get_or_insert_default(), &mut self.inbox.next_look_up);
        let mut search = Search { knowledge: &self.knowledge, results, next_look_up, needs_look_up: false };
        let former = match message {
            Message::Complete { service, instance, complete, .. } => self
                .services
                .get(service)
                .and_then(|handler| of_completion(&mut search, gone, handler, instance, complete)),
            Message::Publish { speaker: Some(service), publish } => of_tick(&mut search, gone, service, publish),
            _ => None,
        };
        if search.needs_look_up {
            *look_up = Some(self.inbox.next_look_up_id);
        }
        facts.former_service = former.map(|it| it.name.clone());
    }
}

fn of_completion<'a>(
    search: &mut Search<'_>,
    gone: impl Iterator<Item = &'a Service>,
    handler: &Service,
    instance: &InstanceName,
    complete: &Complete,
) -> Option<&'a Service> {
    let has_waited =
        handler.instances.get(instance).is_some_and(|it| !it.asks_for_old_calls && complete.position <= it.joined_at);
    if !has_waited || complete.events.is_empty() {
        return None;
    }
    let is_new = handler.registered_after(complete.position, instance).is_some();
    let is_repeated = |former: &Arc<Event>| {
        complete.events.iter().any(|own| is_like(own, former) && (is_new || is_copy(own, former)))
    };
    let shares_a_type = |other: &&Service| handler.type_names().iter().any(|it| other.since(it).is_some());
    // All are searched, so that one look-up asks for them together.
    gone.filter(|other| is_new || shares_a_type(other))
        .filter(|other| search.produced(&other.name, complete.position).iter().any(is_repeated))
        .last()
}

fn of_tick<'a>(
    search: &mut Search<'_>,
    gone: impl Iterator<Item = &'a Service>,
    service: &ServiceName,
    publish: &Publish,
) -> Option<&'a Service> {
    let (record, events) =
        publish.events.split_last().filter(|(last, _)| last.event_type.as_str() == REQUEST_ANSWERED)?;
    // Most records are those of routes, which need not be parsed.
    let data = Some(&record.data).filter(|data| data.as_str().contains("\"timer "))?;
    let tick = data.to::<Answered>().ok()?.request.filter(Recorded::is_timer)?;
    let own_calls = format!("{CALL_REQUESTED}{service}.");
    let has_run_it = |other: &&Service| {
        let correlation = tick_correlation(&other.name, &tick.route, &tick.key);
        let former_ids = events.iter().filter_map(|own| {
            let event_type = match own.event_type.as_str().strip_prefix(&own_calls) {
                Some(outside) => EventType::new(format!("{CALL_REQUESTED}{}.{outside}", other.name)).ok()?,
                None => own.event_type.clone(),
            };
            Some(tick_id(&other.name, &correlation, &event_type, &own.key, 0))
        });
        former_ids.filter_map(|id| search.event(&id)).count() > 0
    };
    gone.filter(|other| other.name != *service).filter(has_run_it).last()
}

/// Whether both call one provider, or are of one type. Requests for timers must be for one type of event.
fn is_like(own: &NewEvent, former: &Event) -> bool {
    match (provider_of(&own.event_type), provider_of(&former.event_type)) {
        (Some(own), Some(former)) => own == former,
        _ if own.event_type != former.event_type => false,
        _ if timer::is_request(&own.event_type) => agree_in(&own.data, &former.data, &["/type", "/name"]),
        _ => !is_bookkeeping(&own.event_type),
    }
}

/// Whether two like events say the same, as far as a forgetting has left that.
fn is_copy(own: &NewEvent, former: &Event) -> bool {
    let has_same_data = || match provider_of(&own.event_type) {
        Some(_) => agree_in(&own.data, &former.data, &["/call/request/path", "/call/request/body"]),
        None => timer::is_request(&own.event_type) || own.data == former.data,
    };
    own.key == former.key && (former.attributes.get(FORGOTTEN).is_some() || has_same_data())
}

fn agree_in(one: &Data, other: &Data, pointers: &[&str]) -> bool {
    let [one, other] = [one, other].map(|data| data.to::<Value>().unwrap_or_default());
    pointers.iter().all(|pointer| one.pointer(pointer) == other.pointer(pointer))
}

/// The external service that an event of this type calls.
pub(super) fn provider_of(event_type: &EventType) -> Option<&str> {
    event_type.as_str().strip_prefix(CALL_REQUESTED)?.rsplit('.').next()
}
