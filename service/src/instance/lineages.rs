//! Which [lineage](dacapo_core::lineage) each event of a step gets. docs/FORMATS.md has the formulas.
//!
//! * It derives from the step's cause, the service, and the event's type and key. Data does not count, since it may differ
//!   when the step runs again. The index counts only among the events that agree in all of those.
//! * Timers also differ by name, and calls by what they ask for. In a log with personal fields, a call's path and own key
//!   do not count: the lineage is never forgotten, and would confirm a guess at them.
//! * The ids of a tick already derive from type and key, so only its timers and calls need a lineage.

use std::collections::BTreeMap;

use dacapo_core::{
    NewEvent, ServiceName,
    bookkeeping::{CALL_REQUESTED, is_bookkeeping},
    lineage,
    timer::SetTimer,
};

use crate::outside::keys::{self, Cause, Slot};

/// Gives the events of a step their lineages.
pub(super) fn assign(service: &ServiceName, cause: Cause<'_>, slot: Slot, events: &mut [NewEvent]) {
    if events.is_empty() {
        return;
    }
    // A courier, which has the name of the calls that it handles, emits one response. Its lineage follows from the call's.
    if let (Cause::Event(call), [response]) = (cause, &mut *events)
        && call.event_type.as_str().strip_prefix(CALL_REQUESTED) == Some(service.as_str())
    {
        return lineage::follow(call, response);
    }
    let mut step = Step { service, parent: parent(cause), counts: BTreeMap::new() };
    for event in events {
        // Bookkeeping gets no lineage, except for the reserved types, such as that of a timer.
        if is_bookkeeping(&event.event_type) && !event.event_type.is_reserved() {
            continue;
        }
        let details = details(event, slot);
        if matches!(cause, Cause::Tick(_)) && details.is_empty() {
            continue;
        }
        let name = step.name(event, &details);
        lineage::set(event, &name);
    }
}

/// A step whose events are named in their order.
struct Step<'a> {
    service: &'a ServiceName,
    parent: &'a str,
    /// How many events of each kind have been named.
    counts: BTreeMap<String, usize>,
}

impl Step<'_> {
    fn name(&mut self, event: &NewEvent, details: &[String]) -> String {
        let mut parts = vec![self.parent, self.service.as_str(), event.event_type.as_str(), event.key.as_str()];
        parts.extend(details.iter().map(String::as_str));
        let kind = parts.join("\n");
        let index = self.next_index(kind.clone());
        lineage::derive(&format!("{kind}\n{index}"))
    }

    fn next_index(&mut self, kind: String) -> usize {
        *self.counts.entry(kind).and_modify(|place| *place += 1).or_default()
    }
}

/// Returns the name of the cause, from which the lineages of its effects derive.
pub(super) fn parent(cause: Cause<'_>) -> &str {
    match cause {
        Cause::Request(correlation) | Cause::Tick(correlation) => correlation.as_str(),
        Cause::Event(handled) => lineage::of(handled).unwrap_or(handled.id.as_str()),
    }
}

/// Returns what distinguishes a timer or call from the others on its key. It is empty for any other event.
fn details(event: &NewEvent, slot: Slot) -> Vec<String> {
    match SetTimer::read(&event.event_type, &event.data) {
        Some(timer) => vec![timer.name],
        None => keys::details(event, slot),
    }
}
