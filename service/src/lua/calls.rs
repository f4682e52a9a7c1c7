//! Calls a script's listeners, routes and timers: builds their arguments, and converts what they return.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    CorrelationId, Event, Key, WallTime,
    digest::digest_of,
    invocation::{self, Kind},
    recorded::path_of,
    timer,
};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde_json::Value;

use super::{
    LuaService, LuaState,
    numbers::CounterChange,
    reads::Cause,
    registered::Handler,
    run::{CallKind, Demand, Run, SentEvent, ValueWrite},
    stack::ValueRef,
    value,
    visible_state::VisibleState,
    vm::{CallError, CallOutcome, Reader, is_old},
};
use crate::salt;
use crate::service::{Context, Inconsistent, Interrupt, Method, Request, Response, Route};
use crate::timer::ROUTE_PREFIX;

/// What a call asks of the bus: the events to send, the keys to guard, and the changes of counters.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Intent {
    pub(super) sends: Vec<SentEvent>,
    pub(super) guards: BTreeSet<Key>,
    /// The names that `redis:get` has read. Those that are states of keys are guarded too.
    pub(super) reads: BTreeSet<String>,
    /// Those of them that the call has written afterwards.
    pub(super) writes: BTreeSet<String>,
    /// The other names that it has read.
    pub(super) unguarded_reads: BTreeSet<String>,
    pub(super) numbers: Vec<CounterChange>,
}

impl Intent {
    /// Makes the expectations and guards that the script has stated itself count every event of their keys.
    pub(super) fn keep_whole(&self, context: &mut Context<'_, LuaState>) {
        let explicit = self.sends.iter().filter(|sent| sent.demand == Demand::Version).map(|sent| &sent.key);
        explicit.chain(&self.guards).for_each(|key| context.count_all_types(key));
    }

    pub(super) fn of(run: &Run) -> Self {
        let (sends, guards, reads) = (run.sends.clone(), run.guards.clone(), run.guarded_reads.clone());
        let writes = reads.iter().filter(|name| run.writes.contains_key(*name)).cloned().collect();
        let unguarded_reads = run.reads.difference(&reads).cloned().collect();
        Self { sends, guards, reads, writes, unguarded_reads, numbers: run.numbers.values().cloned().collect() }
    }
}

impl Run {
    /// Whether the commit of a listener's call guards a key that it has read. If the listener sends nothing, its own key needs no
    /// guard: it has seen that key as of its event or later, so it could have ended then.
    pub(super) fn listener_guards(&self, key: &Key, handled: &Event) -> bool {
        let is_read = self.guarded_reads.contains(key.as_str());
        if *key == handled.key {
            (is_read && !self.sends.is_empty()) || self.guarded_keys().any(|it| it == key)
        } else {
            is_read
        }
    }
}

impl LuaService {
    /// Begins a decision of a script that is not of the old platform. Its intent names the guards, and only rebuild handlers fold states.
    pub(super) fn begin_decision(&self, context: &mut Context<'_, LuaState>) {
        let registered = &self.vm.registered;
        // An empty list would stand for every type.
        let types = if registered.rebuilds.is_empty() {
            registered.types()
        } else {
            registered.rebuilds.keys().cloned().collect()
        };
        context.unguarded();
        context.set_folded_types(Some(types));
    }

    /// Whether a call of this service has sent the event. A scheduled one has the same source, but the bus appends it.
    pub(super) fn has_sent(&self, event: &Event) -> bool {
        event.source.as_str() == self.name.as_str() && !event.id.as_str().starts_with(timer::ID_PREFIX)
    }

    /// Notes the long numbers that a call receives. The old platform rounded them.
    fn note_numbers(&self, run: &mut Run, json: &str) {
        if !self.is_old {
            run.long_numbers.note(json);
        }
    }

    /// Calls one handler with an event as its arguments. `status` is given to a receipt listener, as its first argument.
    pub(super) fn call_handler(
        &self,
        event: &Event,
        doing: CallKind,
        handler: &Handler,
        read: &mut Reader<'_>,
        status: Option<&'static str>,
    ) -> CallOutcome<MultiValue> {
        let mut run = Run::new(doing, digest_of(salt::current(), event.id.as_str()), event.time);
        run.correlation = Some(event.correlation.clone());
        self.note_numbers(&mut run, event.data.as_str());
        // For a story, the open invocation learns where the handler was registered.
        invocation::note(|open| match (doing, open.kind) {
            (CallKind::Listening, Kind::Delivery) => {
                (open.kind, open.stack) = (Kind::Handler, handler.caller.stack(self.script()));
                open.is_script = true;
            }
            (CallKind::Rebuilding, Kind::Fold) => open.stack = handler.caller.stack(self.script()),
            _ => {}
        });
        self.vm.invoke(run, read, &handler.function, |lua| event_arguments(lua, event, status))
    }

    /// Calls the listeners of an event: its listener, and the receipt listener if this service sent it.
    pub(super) fn listen(
        &self,
        event: &Event,
        visible: &VisibleState,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Run, Interrupt> {
        self.listen_after(&BTreeMap::new(), event, visible, context)
    }

    /// Calls the listeners of an event, on top of what an earlier call wrote.
    pub(super) fn listen_after(
        &self,
        earlier: &BTreeMap<String, ValueWrite>,
        event: &Event,
        visible: &VisibleState,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Run, Interrupt> {
        let call = |read: &mut Reader<'_>| {
            let mut combined = Run::idle();
            combined.writes.clone_from(earlier);
            self.call_listeners(combined, event, read)
        };
        self.call_reading(Cause::Event(event, Some(visible)), context, call, |run, key| run.listener_guards(key, event))
    }

    pub(super) fn call_listeners(
        &self,
        mut combined: Run,
        event: &Event,
        read: &mut Reader<'_>,
    ) -> Result<Run, Interrupt> {
        let registered = &self.vm.registered;
        let listener = registered.listeners.get(&event.event_type).map(|handler| (handler, None));
        let is_own = self.has_sent(event);
        let receipt = registered.receipts.get(&event.event_type).filter(|_| is_own).map(|it| (it, Some("success")));
        // On the old platform a receipt came before its event.
        let in_order = if self.is_old { [receipt, listener] } else { [listener, receipt] };
        for (handler, status) in in_order.into_iter().flatten() {
            let mut read = |asked: &str| {
                if let Some(written) = combined.writes.get(asked) {
                    return Ok(written.value.clone());
                }
                read(asked)
            };
            let outcome = self.call_handler(event, CallKind::Listening, handler, &mut read, status);
            outcome.result.map_err(to_interrupt)?;
            combined.extend(outcome.run);
        }
        Ok(combined)
    }

    pub(super) fn run_request(
        &self,
        request: &Request,
        context: &mut Context<'_, LuaState>,
    ) -> Result<(Response, Intent), Interrupt> {
        // The bus gets no guards of a request that commits nothing. A response without events is stored if the request has a key.
        let is_command = request.method != Method::Get && request.idempotency_key.is_some();
        let now = context.now().wall;
        let call = |read: &mut Reader<'_>| {
            let (response, mut run) = self.call_route(request, now, read)?;
            run.take_numbers();
            let has_events = response.status < 400 && !(run.sends.is_empty() && run.numbers.is_empty());
            let commits = has_events || (is_command && response.status < 500);
            Ok((response, if commits { Intent::of(&run) } else { Intent::default() }))
        };
        let cause = if is_command { Cause::Command } else { Cause::Query };
        self.call_reading(cause, context, call, |(_, intent), key| intent.reads.contains(key.as_str()))
    }

    /// Calls a route or a timer.
    pub(super) fn call_route(
        &self,
        request: &Request,
        now: WallTime,
        read: &mut Reader<'_>,
    ) -> Result<(Response, Run), Interrupt> {
        let registered = &self.vm.registered;
        if let Some(timer) = request.route.strip_prefix(ROUTE_PREFIX) {
            let Some((every, handler)) = registered.timers.get(timer) else {
                return Ok((Response::error(404, "there is no such timer"), Run::idle()));
            };
            invocation::note(|open| open.stack = handler.caller.stack(self.script()));
            // The timer sees the start of its interval as the time, whenever the call is made.
            let interval: u64 = request.idempotency_key.as_deref().and_then(|key| key.parse().ok()).unwrap_or_default();
            let time = WallTime(interval.saturating_mul(every.as_micros() as u64));
            let run = Run::new(CallKind::Answering, digest_of(salt::current(), &(timer, interval)), time);
            let outcome = self.vm.invoke(run, read, &handler.function, |lua| timer.into_lua_multi(lua));
            outcome.result.map_err(|ended| match to_interrupt(ended) {
                Interrupt::Failed(sentence) => Interrupt::Failed(format!("{sentence} (in the timer {timer})")),
                other => other,
            })?;
            return Ok((Response { status: 200, body: String::new(), position: None }, outcome.run));
        }
        let matches = |route: &Route| route.method == request.method && route.path == request.route;
        let Some((_, handler)) = registered.routes.iter().find(|(route, _)| matches(route)) else {
            return Ok((Response::error(404, "there is no such route"), Run::idle()));
        };
        invocation::note(|open| open.stack = handler.caller.stack(self.script()));
        let data: Value = match request.body.trim() {
            "" => Value::Null,
            body => match serde_json::from_str(body) {
                Ok(data) => data,
                Err(_) if self.is_old => Value::Null,
                Err(error) => {
                    let sentence = format!("the body is not valid JSON: {error}; send one JSON value");
                    return Ok((Response::error(400, &sentence), Run::idle()));
                }
            },
        };
        let seed = match &request.idempotency_key {
            Some(key) => digest_of(salt::current(), key),
            None => digest_of(salt::current(), request),
        };
        let mut run = Run::new(CallKind::Answering, seed, now);
        run.idempotency_key.clone_from(&request.idempotency_key);
        self.note_numbers(&mut run, &request.body);
        let outcome = self.vm.invoke(run, read, &handler.function, |lua| {
            let arguments = lua.create_table()?;
            for (name, text) in &request.parameters {
                arguments.raw_set(name.as_str(), text.as_str())?;
            }
            let route =
                if self.is_old { path_of(request.route, &request.parameters) } else { request.route.to_owned() };
            (request.method.as_str(), route, arguments, value::to_lua(lua, &data)?).into_lua_multi(lua)
        });
        // An invalid key is the client's mistake if the request has supplied its fault, and the script's otherwise.
        if let (Err(CallError::Failed(sentence)), Some(key)) = (&outcome.result, &outcome.run.invalid_key)
            && sentence.contains(&key.why)
            && (key.is_fault_of_json(&data) || request.parameters.values().any(|value| key.is_fault_of(value)))
        {
            return Ok((Response::error(400, &format!("invalid id: {}", key.why)), Run::idle()));
        }
        let mut returned = outcome.result.map_err(to_interrupt)?;
        let status = returned.pop_front().unwrap_or(LuaValue::Nil);
        let body = returned.pop_front().unwrap_or(LuaValue::Nil);
        let bad_return = |what: &str| Interrupt::Failed(format!("{}: the route returned {what}", handler.line));
        let status = match status {
            LuaValue::Integer(status @ 100..=599) => status as u16,
            other => {
                let what = format!(
                    "{} instead of a status; return a status such as HTTP_OK, then a table or nil",
                    other.type_name()
                );
                return Err(bad_return(&what));
            }
        };
        let body = match body {
            LuaValue::Nil => String::new(),
            body => value::of_lua(self.vm.lua(), &body)
                .map_err(|error| super::vm::message_of(&error))
                .and_then(|body| outcome.run.long_numbers.write(&body))
                .map_err(|why| bad_return(&format!("a body that cannot be sent: {why}")))?
                .as_str()
                .to_owned(),
        };
        Ok((Response { status, body, position: None }, outcome.run))
    }

    /// Calls the receipt listeners for events of a request that were inconsistent.
    pub(super) fn call_receipts(
        &self,
        inconsistent: &Inconsistent<'_>,
        context: &mut Context<'_, LuaState>,
    ) -> Result<Intent, Interrupt> {
        let now = context.now().wall;
        let call = |read: &mut Reader<'_>| self.call_receipt_listeners(inconsistent, now, read);
        self.call_reading(Cause::Command, context, call, |intent, key| intent.reads.contains(key.as_str()))
    }

    fn call_receipt_listeners(
        &self,
        inconsistent: &Inconsistent<'_>,
        now: WallTime,
        read: &mut Reader<'_>,
    ) -> Result<Intent, Interrupt> {
        let mut all = Run::idle();
        for event in inconsistent.events {
            let Some(handler) = self.vm.registered.receipts.get(&event.event_type) else { continue };
            let mut run = Run::new(CallKind::Answering, digest_of(salt::current(), event.id.as_str()), now);
            run.idempotency_key.clone_from(&inconsistent.request.idempotency_key);
            run.writes.clone_from(&all.writes);
            self.note_numbers(&mut run, event.data.as_str());
            let outcome = self.vm.invoke(run, read, &handler.function, |lua| {
                let data: Value = event.data.to().map_err(mlua::Error::external)?;
                let correlation = event.correlation.as_ref().map(CorrelationId::as_str);
                let (event_type, key) = (event.event_type.as_str(), event.key.as_str());
                ("inconsistent", event_type, key, correlation, value::to_lua(lua, &data)?).into_lua_multi(lua)
            });
            outcome.result.map_err(to_interrupt)?;
            let is_sent_again = |sent: &SentEvent| sent.event_type == event.event_type && sent.key == event.key;
            if outcome.run.guarded_reads.is_empty() && outcome.run.sends.iter().any(is_sent_again) {
                // That would bypass the route's checks. With nothing in the event's place, the route runs again.
                return Ok(Intent::default());
            }
            all.extend(outcome.run);
        }
        all.take_numbers();
        Ok(Intent::of(&all))
    }
}

/// Returns an event in the form in which scripts see the events that they query.
pub(super) fn event_json(event: &Event) -> Value {
    let data = event.data.to().unwrap_or(Value::Null);
    ValueRef::Object(&fields_of(event, &data, event.time)).into()
}

/// The fields of an event's table, with its data parsed.
pub(super) fn fields_of<'a>(event: &'a Event, data: &'a Value, time: WallTime) -> [(&'static str, ValueRef<'a>); 11] {
    let causation = event.causation.as_ref();
    [
        ("causation", causation.map_or(ValueRef::Json(&Value::Null), |id| ValueRef::Text(id.as_str()))),
        ("correlation", ValueRef::Text(event.correlation.as_str())),
        ("data", ValueRef::Json(data)),
        ("happened", ValueRef::Integer((event.happened().0 / 1_000) as i64)),
        ("id", ValueRef::Text(event.id.as_str())),
        ("key", ValueRef::Text(event.key.as_str())),
        ("position", ValueRef::Integer(event.position.0 as i64)),
        ("source", ValueRef::Text(event.source.as_str())),
        ("timestamp", ValueRef::Integer((time.0 / 1_000) as i64)),
        ("type", ValueRef::Text(event.event_type.as_str())),
        ("version", ValueRef::Integer(event.version.0 as i64)),
    ]
}

fn event_arguments(lua: &Lua, event: &Event, status: Option<&'static str>) -> mlua::Result<MultiValue> {
    let data: Value = event.data.to().map_err(|error| mlua::Error::RuntimeError(error.to_string()))?;
    let (event_type, key) = (event.event_type.as_str(), event.key.as_str());
    let data = value::to_lua(lua, &data)?;
    // A script of the old platform gets the correlation as a number, and seconds instead of milliseconds.
    let (correlation, unit_us) = if is_old(lua) {
        (lua.pack(event.correlation.number())?, 1_000_000)
    } else {
        (lua.pack(event.correlation.as_str())?, 1_000)
    };
    let [timestamp, happened] = [event.time, event.happened()].map(|time| (time.0 / unit_us) as i64);
    match status {
        Some(status) => (status, event_type, key, correlation, data).into_lua_multi(lua),
        None => (event_type, key, correlation, data, timestamp, happened).into_lua_multi(lua),
    }
}

/// The arguments of a form: the stored data, when the bus accepted the event, and when it happened.
pub(super) fn form_arguments(lua: &Lua, data: LuaValue, event: &Event) -> mlua::Result<MultiValue> {
    let [timestamp, happened] = [event.time, event.happened()].map(|time| (time.0 / 1_000) as i64);
    (data, timestamp, happened).into_lua_multi(lua)
}

pub(super) fn to_interrupt(error: CallError) -> Interrupt {
    match error {
        CallError::Interrupt(interrupt) => interrupt,
        CallError::Failed(sentence) => Interrupt::Failed(sentence),
    }
}
