//! Collects what a run's page shows of the id that failed: its events, who wrote each, and the requests and jumps among them.

use std::collections::BTreeSet;

use dacapo_core::{
    CorrelationId, Event,
    bookkeeping::{REQUEST_ANSWERED, SCRIPT_COUNTED, SCRIPT_WROTE},
    finding::outermost,
    readable::readable,
    trace::Record,
};
use dacapo_picture::{
    detail::{self, Breach, Detail},
    words::clipped,
};
use dacapo_properties::{Scenario, Violation};

use super::{
    Past, handlings,
    origins::Origins,
    rule::{LOOKUPS_MAX, VALUE_CHARS_MAX},
    subject::{Ending, Subject, is_fact},
};
use crate::{
    plans::{plan::Plan, secrets},
    runs::invariants::Retelling,
};

/// At most this many events are shown, the newest. Finding each one's line of code searches all invocations.
const EVENTS_MAX: usize = 200;

/// Returns `None` unless services on a bus have broken a promise about some id or key.
pub(crate) fn build_breach(
    scenario: &dyn Scenario,
    plan: &Plan,
    (records, detail): (&[Record], &Detail),
    violation: &Violation,
) -> Option<Breach> {
    let past = Past { detail, ..Past::of(scenario, records, violation) };
    if !past.is_about_events() || !past.is_of_service() || plan.has_trial() {
        return None;
    }
    // Rules are judged again over the records, to learn which id has failed and which states were looked up.
    let has_rules = scenario.declarations().rules().next().is_some();
    let retelling = has_rules.then(|| Retelling::of(scenario, plan, past.records, violation)).flatten();
    let subject = Subject::of(&past, plan);
    let mut breach = Breach::default();
    if let Some(subject) = &subject {
        describe(&mut breach, &past, subject);
    }
    let mask = |text: &str| readable(&secrets::masked(text, &detail.secrets)).into_owned();
    match retelling {
        Some(Retelling { breach: found, .. }) => {
            for lookup in found.rule.iter().flat_map(|rule| &rule.lookups).take(LOOKUPS_MAX) {
                let state = lookup.state.as_ref().map_or("it has no event".to_owned(), ToString::to_string);
                breach.read.push((lookup.id.clone(), clipped(&mask(&state), VALUE_CHARS_MAX)));
            }
            (breach.id, breach.line) = (found.id, found.line);
        }
        None if subject.is_none() => return None,
        None => {}
    }
    let message = violation.message.lines().next().unwrap_or_default();
    breach.message = mask(message.strip_prefix(&format!("{}: ", breach.id)).unwrap_or(message));

    let (origins, keys) = (Origins::of(&past, plan), subject.as_ref().map_or_default(Subject::keys));
    let requests = origins.of_keys(&keys).into_iter().map(|origin| origin.operation.id);
    breach.requests = requests.filter(|operation| !origins.has_events(*operation)).collect();
    breach.jumps = super::time::jumps_that_matter(&past, plan, subject.as_ref()).iter().map(|it| it.step).collect();
    Some(breach)
}

fn describe(breach: &mut Breach, past: &Past<'_>, subject: &Subject<'_>) {
    breach.id.clone_from(&subject.id);
    breach.line = subject.line.clone().unwrap_or_default();
    let earlier = subject.events.iter().map(|event| event.position).filter(|it| *it < subject.last.position);
    breach.positions = earlier.chain([subject.last.position]).collect();
    breach.ending = match subject.ending {
        Ending::Violates => detail::Ending::Violates,
        Ending::Stuck(_) => detail::Ending::Stuck,
        Ending::Precedes => detail::Ending::Precedes,
    };
    let events = events_around(past, subject);
    for (event, line) in events.iter().zip(handlings::lines_of(past, &events)) {
        let instance = past.writes.sending(event).map(|sending| sending.node.to_string());
        let line = line.as_ref().map(outermost).map(|source| format!("{}:{}", source.path, source.line));
        breach.writers.insert(event.position, (instance, line));
    }
}

/// The events of the correlations that have an event of the id or of its key, the newest first.
fn events_around<'a>(past: &Past<'a>, subject: &Subject<'a>) -> Vec<&'a Event> {
    let log = past.writes.log.values().copied();
    let of_key = log.clone().filter(|event| event.key.as_str() == subject.id && is_fact(event));
    let own = subject.events.iter().copied().chain([subject.last]).chain(of_key);
    // A request without events gets its row from the trace, which also has the requests that the log does not record.
    let own = own.filter(|event| event.event_type.as_str() != REQUEST_ANSWERED);
    let correlations: BTreeSet<&CorrelationId> = own.map(|event| &event.correlation).collect();
    let is_shown = |event: &&Event| {
        correlations.contains(&event.correlation)
            && ![SCRIPT_COUNTED, SCRIPT_WROTE].contains(&event.event_type.as_str())
    };
    log.rev().filter(is_shown).take(EVENTS_MAX).collect()
}
