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
    calls::{Left, interrupt_of},
    run::{Run, SentEvent, ValueWrite},
    state::LuaState,
    visible_state::VisibleState,
    vm::CallError,
};
use crate::service::{Context, Interrupt, Response};

type Writes = BTreeMap<String, ValueWrite>;

/// Which calls are looked into in production, and what was warned of already: once for each type is enough.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    /// Calls by type.
    calls: BTreeMap<String, u64>,
    reported: BTreeSet<String>,
}

impl Warnings {
    /// Whether this call is looked into: the first ones of a type, and now and then one.
    pub(super) fn is_due(&mut self, what: &str) -> bool {
        const FIRST: u64 = 32;
        const ONE_OF: u64 = 256;
        let calls = match self.calls.get_mut(what) {
            Some(calls) => calls,
            None => self.calls.entry(what.to_owned()).or_default(),
        };
        *calls += 1;
        *calls <= FIRST || calls.is_multiple_of(ONE_OF)
    }

    pub(super) fn is_news(&mut self, what: &str) -> bool {
        self.reported.insert(what.to_owned())
    }
}

pub(super) fn shown(value: Option<&Arc<Value>>) -> String {
    const CHARS_MAX: usize = 200;
    let text = value.map_or_else(|| "nothing".to_owned(), ToString::to_string);
    if text.chars().count() > CHARS_MAX {
        format!("{}…", text.chars().take(CHARS_MAX).collect::<String>())
    } else {
        text
    }
}

/// How the rebuild handler fails, or what it does otherwise in a second call in the same state; no flaw if it does
/// neither.
pub(super) fn of_rebuild(service: &LuaService, event: &Event, visible: &VisibleState) -> (Check, Option<String>) {
    let base = |key: &str| service.visible_value(visible, key);
    let call = || service.rebuild(event, &mut |asked| Ok(base(asked)));
    let (Some(first), Some(again)) = (call(), call()) else { return (Check::Errors, None) };
    if let Err(CallError::Failed(sentence)) = first.result {
        return (Check::Errors, failure_in_order(service, event, &first.run, &sentence));
    }
    let again = again.result.map(|_| again.run).map_err(interrupt_of);
    against_again(&first.run, &again).map_or((Check::Errors, None), |flaw| (Check::SecondCall, Some(flaw)))
}

/// What a listener sees may hold later events, and a rebuild handler need not work after those. So its failure counts only if
/// it fails in the order of the log too.
fn failure_in_order(service: &LuaService, event: &Event, run: &Run, sentence: &str) -> Option<String> {
    // The key's own state has the event, and is not broken.
    let reads_only_its_key = || run.reads.iter().all(|name| name == event.key.as_str());
    let works = service.gathered().has_folded(event.position).unwrap_or_else(reads_only_its_key);
    (!works).then(|| format!("{sentence} (in the rebuild handler for {})", event.event_type))
}

/// What the rebuild handler makes otherwise than the listener did; none if they agree.
pub(super) fn against_rebuild(
    service: &LuaService,
    event: &Event,
    visible: &VisibleState,
    run: &Run,
) -> Option<String> {
    // Who writes in the rebuild handler alone has said it once.
    run.writes.keys().find(|key| !run.has_taken(key))?;
    let base = |key: &str| service.visible_value(visible, key);
    let Some(called) = service.rebuild(event, &mut |asked| Ok(base(asked))) else {
        let (first, ValueWrite { value, line }) =
            run.writes.iter().find(|(key, _)| !run.has_taken(key) && !service.is_sent_on(key, event, run))?;
        return Some(format!(
            "{line}: the listener for {} writes {first} = {}, but no rebuild handler does for this event, so this write is \
             lost in a rebuild; \
             add bus:add_rebuild_handler({:?}, …)",
            event.event_type,
            shown(value.as_ref()),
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
        Some(written) => format!("{who} changes it to {} ({})", shown(written.value.as_ref()), written.line),
        None => format!("{who} does not change it"),
    };
    Some(format!(
        "{key} was {} before {} {}: {}, {}; use the same function for both",
        shown(base(key).as_ref()),
        event.event_type,
        event.id,
        describe("the listener", &run.writes),
        describe("the rebuild handler", &rebuilt),
    ))
}

/// What a second call in the same state does otherwise than the first; none if it does the same.
pub(super) fn against_again(first: &Run, again: &Result<Run, Interrupt>) -> Option<String> {
    let again = match again {
        Ok(run) => run,
        Err(Interrupt::Failed(sentence)) => return Some(format!("{sentence} (in a second call)")),
        Err(_) => return None,
    };
    let mut words = sends_again(&first.sends, &again.sends).unwrap_or_default();
    if words.is_empty() && first.writes != again.writes {
        let keys: BTreeSet<&String> = first.writes.keys().chain(again.writes.keys()).collect();
        let key = keys.into_iter().find(|key| first.writes.get(*key) != again.writes.get(*key))?;
        let value = |run: &Run| shown(run.writes.get(key).and_then(|written| written.value.as_ref()));
        let line = first.writes.get(key).or_else(|| again.writes.get(key)).map_or("", |written| written.line.as_str());
        let _ = write!(words, "{line}: wrote {key} = {}, and in a second call {}", value(first), value(again));
    }
    (!words.is_empty()).then(|| words + OUTLIVES)
}

/// What a second call of a route does otherwise than the first; none if it does the same.
pub(super) fn answer_again(
    route: &str,
    first: &(Response, Left),
    again: &Result<(Response, Left), Interrupt>,
) -> Option<String> {
    let again = match again {
        Ok(answered) => answered,
        Err(Interrupt::Failed(sentence)) => return Some(format!("{sentence} (in a second call)")),
        Err(_) => return None,
    };
    let words = sends_again(&first.1.sends, &again.1.sends).or_else(|| {
        let shown = |response: &Response| format!("{} {}", response.status, response.body);
        let (one, other) = (shown(&first.0), shown(&again.0));
        (one != other).then(|| format!("{route} answered {one}, and in a second call {other}"))
    });
    words.map(|words| words + OUTLIVES)
}

/// What is wrong with a script whose second call does something else.
const OUTLIVES: &str = ": a variable of the script keeps its value between calls; keep state in redis instead";

fn sends_again(first: &[SentEvent], again: &[SentEvent]) -> Option<String> {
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

/// Tells the trace what was asked and found.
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
                noted.get_or_insert_with(|| Failure::new(flaw, service.script().line_in(flaw)));
            });
        }
        context.record(What::HandlerChecked { position, check, flaw });
    }
}
