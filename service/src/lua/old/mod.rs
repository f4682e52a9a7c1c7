//! Runs scripts with the semantics (*meaning*) that they had on the old platform. docs/guides/migration.md is the manual.
//!
//! There, listeners and routes wrote to one Redis server, and rebuild handlers were only for past events. Here, a call's
//! writes become an entry in the service's *journal*, in the same commit as what it sends. An entry expects the journal's
//! version, so the calls of all instances take effect one after the other, each on the state that it saw.
//!
//! | file | content |
//! |---|---|
//! | `meaning`, `reading`, `trial` | which meaning a script has: by its text, and by trying its functions |
//! | `journal`, `edits`, `beginning` | the entries, and the state that they produce; the first entry |
//! | `unhandled` | deciding on events that are in the log and not yet in the state |
//! | `lua53.lua` | Lua 5.3, where it differs |

mod beginning;
mod edits;
mod journal;
mod meaning;
mod reading;
mod trial;
mod unhandled;

use std::sync::Arc;

use dacapo_core::{Data, Event, EventType, Expectation, Position, trace::Check, underway::repeating};
use serde_json::Value;

use self::journal::{Begins, Entry, LanePosition, SKIPPED};
pub use self::meaning::Meaning;
pub(super) use self::{beginning::Beginning, journal::Journal, meaning::HINT, unhandled::UnhandledEvents};
use super::{
    LuaService, LuaState,
    api::EVENTS_OF,
    calls::{Intent, to_interrupt},
    checks,
    gathered::Writes,
    run::Run,
};
use crate::{
    bookkeeping::{SCRIPT_COUNTED, SCRIPT_WROTE},
    service::{Context, Interrupt, Method, Request, Response},
};

/// The Lua code that runs after the prelude for an old script.
pub(super) const LUA_53: &str = include_str!("lua53.lua");

/// The event types that the view follows besides the script's own.
pub(super) const FOLLOWED: [&str; 3] = [SCRIPT_WROTE, SKIPPED, SCRIPT_COUNTED];

impl LuaService {
    pub(super) fn handle_old(&self, event: &Event, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        // An instance that has lost the lane may see the event's own effect, and fail through no fault of the script.
        let is_open = event.position > self.done_until(&event.key);
        self.decide(event, context).inspect_err(|error| {
            if is_open {
                self.report(error, Some(event), context);
            }
        })
    }

    /// Calls an event's listeners, or its rebuild handler if the event was missed, and commits their writes as an entry.
    fn decide(&self, event: &Event, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        context.unguarded();
        context.must_have_seen(event.position);
        let registered = &self.vm.registered;
        let is_own = self.has_sent(event);
        let has_listener = registered.listeners.contains_key(&event.event_type)
            || (is_own && registered.receipts.contains_key(&event.event_type));
        // An event from before this instance's start is *missed*, and gets its rebuild handler if it has no listener. An own
        // event is not: the call that sent it has already written what that handler would write.
        let is_missed = !is_own && event.position <= self.journal().started_at;
        // The *past* is the log before the journal began. The rebuild handlers have folded it into the state already.
        let is_past = event.position <= self.end_of_past().ok_or(Interrupt::Behind)?;
        if is_past || !(has_listener || is_missed) {
            return Ok(());
        }
        if self.gathered().position() < event.position {
            return Err(Interrupt::Behind);
        }
        self.take_turn(context)?;
        // `over` holds writes that the call sees on top of the state.
        let call = |over: &Writes, context: &mut Context<'_, LuaState>| {
            let run = if has_listener { self.listen_old(event, over, context) } else { self.rebuild_old(event, over) };
            run.map(|run| ((), run))
        };
        let first = call(&Writes::new(), context)?;
        if self.settings.compares {
            let again = repeating(|| call(&Writes::new(), context)).map(|((), run)| run);
            let found = [
                (Check::SecondCall, checks::diff_rerun(&first.1, &again)),
                (Check::RebuildHandler, repeating(|| self.contradiction(event, &first.1))),
                (Check::Errors, None),
            ];
            checks::record(self, context, event.position, found);
        }
        let ((), run) = self.with_unhandled(first, Some(event), call, context)?;
        let handled = Some(LanePosition { key: event.key.clone(), position: event.position });
        let entry = Entry { handled, writes: self.edits_of(run.values()), ..Entry::default() };
        self.commit(&entry, Intent::of(&run), event.id.as_str(), context)
    }

    pub(super) fn request_old(
        &self,
        request: &Request,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Response, Interrupt> {
        context.unguarded();
        context.viewing();
        if let Some(position) = Beginning::position_in(request) {
            return self.begin(position, context).map(|()| Response::json(200, &()));
        }
        self.end_of_past().ok_or(Interrupt::Behind)?;
        if request.method == Method::Get {
            // A GET takes no turn, but waits until the view has all known entries of the journal.
            let key = self.journal_key();
            context.followed_version(&key, self.gathered().version(&key))?;
        } else {
            self.take_turn(context)?;
        }
        let call = |overlay: &Writes, context: &mut Context<'_, LuaState>| {
            self.call_route(request, context.now().wall, &mut |asked| self.read_old(overlay, asked, context))
        };
        let first = call(&Writes::new(), context)?;
        if self.settings.compares {
            let again = repeating(|| call(&Writes::new(), context));
            let effects = |(response, run): &(Response, Run)| (response.clone(), Intent::of(run));
            let answer = checks::diff_route_rerun(
                request.route,
                &effects(&first),
                &again.as_ref().map(effects).map_err(Clone::clone),
            );
            let flaw = checks::diff_rerun(&first.1, &again.map(|(_, run)| run)).or(answer);
            checks::record(self, context, Position::ZERO, [(Check::SecondCall, flaw), (Check::Errors, None)]);
        }
        let (response, run) = self.with_unhandled(first, None, call, context)?;
        let entry = Entry { writes: self.edits_of(run.values()), ..Entry::default() };
        let intent = Intent::of(&run);
        if !entry.writes.is_empty() || intent != Intent::default() {
            self.commit(&entry, intent, &self.cause_of(request), context)?;
            context.publish_despite_status();
        }
        Ok(response)
    }

    /// Writes the first entry, or an entry for the listeners that the journal does not know yet.
    fn begin(&self, end_of_log: Position, context: &mut Context<'_, LuaState>) -> Result<(), Interrupt> {
        self.journal().started_at = end_of_log;
        let listened = self.vm.registered.listeners.keys();
        let types: Vec<EventType> = listened.filter(|it| self.listens_after(it).is_none()).cloned().collect();
        let is_first = self.end_of_past().is_none();
        if !is_first && types.is_empty() {
            return Ok(());
        }
        // In a simulation all services are there from the beginning, however late a fault lets them connect.
        let after = if self.settings.compares { Position::ZERO } else { end_of_log };
        let intent = if is_first { Intent::of(&self.vm.initial) } else { Intent::default() };
        self.commit(&Entry { begins: Some(Begins { after, types }), ..Entry::default() }, intent, "", context)
    }

    fn take_turn(&self, context: &mut Context<'_, LuaState>) -> Result<Expectation, Interrupt> {
        let key = self.journal_key();
        context.version_in_turn(&key, self.gathered().version(&key)).map(Expectation::Version)
    }

    fn commit(
        &self,
        entry: &Entry,
        intent: Intent,
        cause: &str,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(), Interrupt> {
        let expectation = self.take_turn(context)?;
        self.send(intent, cause, context)?;
        context.emit_as(EventType::of(SCRIPT_WROTE), self.journal_key(), Data::of(entry), expectation, None);
        Ok(())
    }

    fn read_old(
        &self,
        overlay: &Writes,
        name: &str,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Option<Arc<Value>>, Interrupt> {
        match name.strip_prefix(EVENTS_OF) {
            Some(key) => self.read_events(key, context),
            None => Ok(self.value_with(overlay, name)),
        }
    }

    fn listen_old(&self, event: &Event, over: &Writes, context: &mut Context<'_, LuaState>) -> Result<Run, Interrupt> {
        self.call_listeners(Run::idle(), event, &mut |asked| self.read_old(over, asked, context))
    }

    fn rebuild_old(&self, event: &Event, overlay: &Writes) -> Result<Run, Interrupt> {
        let called = self.rebuild(event, &mut |asked| Ok(self.value_with(overlay, asked)));
        called.map_or_else(|| Ok(Run::idle()), |called| called.result.map(|_| called.run).map_err(to_interrupt))
    }

    /// Describes a contradiction, if any. A listener and its rebuild handler may differ. But if one adds to a number what the
    /// other subtracts from it, the script cannot be rebuilt from its past.
    fn contradiction(&self, event: &Event, run: &Run) -> Option<String> {
        let rebuilt = self.rebuild_old(event, &Writes::new()).ok()?;
        run.writes.iter().find_map(|(name, live)| {
            let (past, before) = (rebuilt.writes.get(name)?, self.value_with(&Writes::new(), name).unwrap_or_default());
            let (one, other) = (live.value.as_deref()?, past.value.as_deref()?);
            are_opposed(&before, one, other).then(|| {
                format!(
                    "{name} was {} before {}: the listener changes it to {} ({}), the rebuild handler the other way, to {} ({})",
                    checks::preview(Some(&before).filter(|before| !before.is_null())),
                    event.event_type,
                    checks::preview(live.value.as_ref()),
                    live.line,
                    checks::preview(past.value.as_ref()),
                    past.line,
                )
            })
        })
    }
}

fn are_opposed(before: &Value, one: &Value, other: &Value) -> bool {
    if let Value::Object(fields) = one {
        return fields.iter().any(|(name, one)| are_opposed(&before[name], one, &other[name]));
    }
    let before = before.as_f64().unwrap_or_default();
    one.as_f64().zip(other.as_f64()).is_some_and(|(one, other)| (one - before) * (other - before) < 0.0)
}
