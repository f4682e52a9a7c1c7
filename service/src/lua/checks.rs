//! Checks that a script is deterministic, and that its rebuild handlers change state as its listeners do.
//!
//! For this, a call is made a second time with the same state, and the rebuild handler is called for the same event.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    sync::Arc,
};

use dacapo_core::{
    Event, Position,
    invocation::{self, Failure},
    trace::{Check, What},
};
use serde_json::Value;

use super::{
    LuaService,
    calls::{Intent, to_interrupt},
    run::{Run, SentEvent, ValueWrite},
    state::LuaState,
    visible_state::VisibleState,
    vm::CallError,
};
use crate::service::{Context, Interrupt, Response};

type Writes = BTreeMap<String, ValueWrite>;

/// Samples the calls that are checked in production, and remembers the warnings given, since one for each type is enough.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    /// The number of calls by type.
    calls: BTreeMap<String, u64>,
    reported: BTreeSet<String>,
}

impl Warnings {
    /// Counts a call, and returns whether to check it: the first calls of a type are checked, and then an occasional one.
    pub(super) fn should_check(&mut self, what: &str) -> bool {
        const CHECK_FIRST: u64 = 32;
        const CHECK_EVERY: u64 = 256;
        let calls = match self.calls.get_mut(what) {
            Some(calls) => calls,
            None => self.calls.entry(what.to_owned()).or_default(),
        };
        *calls += 1;
        *calls <= CHECK_FIRST || calls.is_multiple_of(CHECK_EVERY)
    }

    /// Returns true only the first time that a warning is given.
    pub(super) fn is_new(&mut self, what: &str) -> bool {
        self.reported.insert(what.to_owned())
    }
}

pub(super) fn preview(value: Option<&Arc<Value>>) -> String {
    const CHARS_MAX: usize = 200;
    let text = value.map_or_else(|| "nothing".to_owned(), |it| super::state_numbers::to_json(it));
    if text.chars().count() > CHARS_MAX {
        format!("{}…", text.chars().take(CHARS_MAX).collect::<String>())
    } else {
        text
    }
}

/// Calls the rebuild handler twice in the same state. Returns the check and its flaw: a failure, a difference, or none.
pub(super) fn check_rebuild(service: &LuaService, event: &Event, visible: &VisibleState) -> (Check, Option<String>) {
    let base = |key: &str| service.visible_value(visible, key);
    let call = || service.rebuild(event, &mut |asked| Ok(base(asked)));
    let (Some(first), Some(again)) = (call(), call()) else { return (Check::Errors, None) };
    if let Err(CallError::Failed(sentence)) = first.result {
        return (Check::Errors, failure_in_order(service, event, &first.run, &sentence));
    }
    let again = again.result.map(|_| again.run).map_err(to_interrupt);
    diff_rerun(&first.run, &again).map_or((Check::Errors, None), |flaw| (Check::SecondCall, Some(flaw)))
}

/// Returns a rebuild handler's failure only if it also fails in the order of the log. What a listener sees may include later
/// events, and a rebuild handler need not work after those.
fn failure_in_order(service: &LuaService, event: &Event, run: &Run, sentence: &str) -> Option<String> {
    // The key's own state includes the event, and is not broken.
    let reads_only_its_key = || run.reads.iter().all(|name| name == event.key.as_str());
    let works = service.gathered().has_folded(event.position).unwrap_or_else(reads_only_its_key);
    (!works).then(|| format!("{sentence} (in the rebuild handler for {})", event.event_type))
}

/// Describes how the rebuild handler's writes differ from the listener's. `None` if they agree.
pub(super) fn diff_rebuild(service: &LuaService, event: &Event, visible: &VisibleState, run: &Run) -> Option<String> {
    // If the listener writes nothing but taken numbers, which reach the log as events of their own, there is nothing to compare.
    run.writes.keys().find(|key| !run.has_taken(key))?;
    let base = |key: &str| service.visible_value(visible, key);
    let Some(called) = service.rebuild(event, &mut |asked| Ok(base(asked))) else {
        // There is no rebuild handler. A write is still safe if the listener sends an event whose rebuild handler makes it.
        let (first, ValueWrite { value, line }) =
            run.writes.iter().find(|(key, _)| !run.has_taken(key) && !service.is_sent_on(key, event, run))?;
        return Some(format!(
            "{line}: the listener for {} writes {first} = {}, but no rebuild handler does for this event, so this write is \
             lost in a rebuild; \
             add bus:add_rebuild_handler({:?}, …)",
            event.event_type,
            preview(value.as_ref()),
            event.event_type.as_str(),
        ));
    };
    if let Err(CallError::Failed(sentence)) = &called.result {
        return failure_in_order(service, event, &called.run, sentence);
    }
    let rebuilt = called.run.writes;
    let after = |writes: &Writes, key: &String| match writes.get(key) {
        Some(written) => written.value.clone(),
        None => base(key),
    };
    let keys: BTreeSet<&String> = run.writes.keys().chain(rebuilt.keys()).collect();
    let key = keys.into_iter().find(|key| !run.has_taken(key) && after(&run.writes, key) != after(&rebuilt, key))?;
    let describe = |who: &str, writes: &Writes| match writes.get(key) {
        Some(written) => format!("{who} changes it to {} ({})", preview(written.value.as_ref()), written.line),
        None => format!("{who} does not change it"),
    };
    Some(format!(
        "{key} was {} before {} {}: {}, {}; use the same function for both",
        preview(base(key).as_ref()),
        event.event_type,
        event.id,
        describe("the listener", &run.writes),
        describe("the rebuild handler", &rebuilt),
    ))
}

/// Describes how a second call in the same state differs from the first. `None` if it does the same.
pub(super) fn diff_rerun(first: &Run, again: &Result<Run, Interrupt>) -> Option<String> {
    let again = match again {
        Ok(run) => run,
        Err(Interrupt::Failed(sentence)) => return Some(format!("{sentence} (in a second call)")),
        Err(_) => return None,
    };
    let mut flaw = diff_sends(&first.sends, &again.sends).unwrap_or_default();
    if flaw.is_empty() && first.writes != again.writes {
        let keys: BTreeSet<&String> = first.writes.keys().chain(again.writes.keys()).collect();
        let key = keys.into_iter().find(|key| first.writes.get(*key) != again.writes.get(*key))?;
        let value = |run: &Run| preview(run.writes.get(key).and_then(|written| written.value.as_ref()));
        let line = first.writes.get(key).or_else(|| again.writes.get(key)).map_or("", |written| written.line.as_str());
        let _ = write!(flaw, "{line}: wrote {key} = {}, and in a second call {}", value(first), value(again));
    }
    (!flaw.is_empty()).then(|| flaw + VARIABLE_HINT)
}

/// Describes how a second call of a route differs from the first. `None` if it does the same.
pub(super) fn diff_route_rerun(
    route: &str,
    first: &(Response, Intent),
    again: &Result<(Response, Intent), Interrupt>,
) -> Option<String> {
    let again = match again {
        Ok(answered) => answered,
        Err(Interrupt::Failed(sentence)) => return Some(format!("{sentence} (in a second call)")),
        Err(_) => return None,
    };
    let flaw = diff_sends(&first.1.sends, &again.1.sends).or_else(|| {
        let shown = |response: &Response| format!("{} {}", response.status, response.body);
        let (one, other) = (shown(&first.0), shown(&again.0));
        (one != other).then(|| format!("{route} answered {one}, and in a second call {other}"))
    });
    flaw.map(|flaw| flaw + VARIABLE_HINT)
}

/// The explanation for a script whose second call does something else.
const VARIABLE_HINT: &str = ": a variable of the script keeps its value between calls; keep state in redis instead";

fn diff_sends(first: &[SentEvent], again: &[SentEvent]) -> Option<String> {
    for (one, other) in first.iter().zip(again) {
        if one != other {
            return Some(format!(
                "{}: sent {} {} on {}, and in a second call with the same state {} {} on {}",
                one.line,
                one.event_type,
                one.data.as_str(),
                one.key,
                other.event_type,
                other.data.as_str(),
                other.key
            ));
        }
    }
    let longer = if first.len() > again.len() { first } else { again };
    let line = &longer.get(first.len().min(again.len()))?.line;
    Some(format!("{line}: sent {} events, and in a second call {}", first.len(), again.len()))
}

/// Records in the trace which checks were made, and what they found.
pub(super) fn record(
    service: &LuaService,
    context: &mut Context<'_, LuaState>,
    position: Position,
    found: impl IntoIterator<Item = (Check, Option<String>)>,
) {
    for (check, flaw) in found {
        if let Some(flaw) = &flaw {
            invocation::note(|open| {
                let noted = if check == Check::Errors { &mut open.failure } else { &mut open.flaw };
                noted.get_or_insert_with(|| Failure::new(flaw, service.script().source_in(flaw)));
            });
        }
        context.record(What::HandlerChecked { position, check, flaw });
    }
}
