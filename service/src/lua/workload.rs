//! The workload of a simulation in Lua: the requests of customers, and invariants of the log.
//!
//! It runs in the same sandbox as services. The function of `bus:workload(function)` returns a list of requests, and
//! may use `math.random`, which is seeded by the plan; `bus:invariant(name, function)` is called for each event, in the
//! order of the log, `bus:at_the_end(name, function)` once with all of them, and `bus:sometimes(name, function)` until it
//! returns true.
//!
//! Programs are simulated without a bus. Their workloads have no events: an invariant is called with what customers and
//! programs see ([`judge`](LuaWorkload::judge)), and `bus:inspect(function)` returns what customers ask in the end.

use std::fmt;

use dacapo_core::{Event, Position, WallTime};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde::Deserialize;
use serde_json::Value;

use super::{
    LuaSettings, Script, ScriptError,
    calls::told,
    registered::Handler,
    run::{Doing, Run},
    value,
    vm::{CallError, Vm, sentence},
    watch::{ask, asks},
};
use crate::service::Method;

/// The service that publishes what a workload says as an event.
pub const OUTSIDE: &str = "outside";

/// A request that a customer makes.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Asked {
    /// Who: customers are numbered from 0.
    #[serde(default)]
    pub customer: u32,
    /// Not before so many seconds of the run.
    #[serde(default)]
    pub at: f64,
    /// The service that is asked.
    pub service: String,
    /// The method.
    #[serde(default = "post")]
    pub method: Method,
    /// The path, with its query.
    pub path: String,
    /// What is sent: any value; null sends nothing.
    #[serde(default)]
    pub body: Value,
    /// Only after these have succeeded: their places in the list, from 1.
    #[serde(default)]
    pub after: Vec<u64>,
}

fn post() -> Method {
    Method::Post
}

/// A loaded workload.
pub struct LuaWorkload {
    script: Script,
    settings: LuaSettings,
    vm: Vm,
    position: Position,
}

impl LuaWorkload {
    /// Loads the workload of services.
    pub fn load(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::read(script, settings)?;
        if workload.vm.registered.of_a_service().is_some() {
            return Err(ScriptError::Broken(format!(
                "{} is a workload, but also registers functions of a service; move these to another script",
                script.file()
            )));
        }
        if let Some(inspect) = &workload.vm.registered.inspect {
            return Err(ScriptError::Broken(format!(
                "{}: bus:inspect is for programs; an invariant of services sees every event, so nothing has to be \
                 asked at the end",
                inspect.line
            )));
        }
        Ok(workload)
    }

    /// Loads the workload of programs, for which there is no bus.
    pub fn for_programs(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::read(script, settings)?;
        match workload.vm.registered.of_a_service() {
            None => Ok(workload),
            Some(call) => Err(ScriptError::Broken(format!(
                "{} calls {call}, but programs are simulated without a bus, so there are no events and no services in \
                 Lua; judge what programs answer with bus:invariant",
                script.file()
            ))),
        }
    }

    fn read(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let vm = Vm::load(script, &settings.limits)?;
        if vm.registered.workload.is_none() {
            return Err(ScriptError::Broken(format!(
                "{} never calls bus:workload(function), so there are no requests to send; return a list of \
                 requests from it",
                script.file()
            )));
        }
        Ok(Self { script: script.clone(), settings: settings.clone(), vm, position: Position::ZERO })
    }

    /// The names of the invariants.
    pub fn names(&self) -> Vec<String> {
        self.vm.registered.invariants.keys().cloned().collect()
    }

    /// The names of what must happen in some run (`bus:sometimes`).
    pub fn situations(&self) -> Vec<String> {
        self.vm.registered.situations.keys().cloned().collect()
    }

    /// The names of what must hold when a run is over (`bus:at_the_end`).
    pub fn endings(&self) -> Vec<String> {
        self.vm.registered.endings.keys().cloned().collect()
    }

    /// What goes wrong at which time (`bus:faults`).
    pub fn faults(&self) -> Vec<Value> {
        self.vm.registered.faults.clone()
    }

    /// Whether it may ask for events from elsewhere, as far as its text tells.
    pub fn publishes(&self) -> bool {
        let text: String = self.script.text().chars().filter(|letter| !letter.is_whitespace()).collect();
        text.match_indices("event=").any(|(at, found)| !text[at + found.len()..].starts_with('='))
    }

    /// Whether something that was seen is what must happen in some run.
    pub fn met(&self, name: &str, seen: &Value, time: WallTime) -> Result<bool, String> {
        let Some(handler) = self.vm.registered.situations.get(name) else { return Ok(false) };
        let met = asks(&self.vm, handler, time, |lua| value::to_lua(lua, seen)?.into_lua_multi(lua))?;
        Ok(!matches!(met, LuaValue::Nil | LuaValue::Boolean(false)))
    }

    /// Asks what must hold when a run is over about all that was seen; what is broken, in a sentence.
    pub fn judge_end(&self, name: &str, seen: &[Value], time: WallTime) -> Result<(), String> {
        let Some(handler) = self.vm.registered.endings.get(name) else { return Ok(()) };
        ask(&self.vm, handler, time, |lua| value::to_lua(lua, &Value::from(seen))?.into_lua_multi(lua))
    }

    /// Something that was seen, in the words of the script (`bus:words`).
    pub fn tell(&self, seen: &Value) -> Option<String> {
        let handler = self.vm.registered.words.as_ref()?;
        let told = asks(&self.vm, handler, WallTime(0), |lua| value::to_lua(lua, seen)?.into_lua_multi(lua));
        match told {
            Ok(LuaValue::String(words)) => Some(words.to_string_lossy()),
            _ => None,
        }
    }

    /// An event as the functions of a workload see it; none if the bus or the host wrote it for themselves.
    pub fn shown(event: &Event) -> Option<Value> {
        let of_the_host =
            event.event_type.is_reserved() || event.event_type.as_str() == crate::instance::REQUEST_ANSWERED;
        (!of_the_host).then(|| told(event))
    }

    /// What customers do, drawn from this number.
    pub fn draw(&self, seed: u64, customers: u32, operations: usize, seconds: f64) -> Result<Vec<Asked>, String> {
        let Some(handler) = &self.vm.registered.workload else { return Ok(Vec::new()) };
        let requests =
            self.requests(handler, seed, |lua| (customers, operations as i64, seconds).into_lua_multi(lua))?;
        let nothing = || format!("{}: the workload returns no requests; return at least one", handler.line);
        requests.ok_or_else(nothing)?.into_iter().map(|(shown, request)| read(handler, &shown, request)).collect()
    }

    /// What customers ask in the end, after they have asked this list of requests. These are read with GET, unless they
    /// name a method.
    pub fn inspect(&self, asked: &Value) -> Result<Vec<Asked>, String> {
        let Some(handler) = &self.vm.registered.inspect else { return Ok(Vec::new()) };
        let requests = self.requests(handler, 0, |lua| value::to_lua(lua, asked)?.into_lua_multi(lua))?;
        let read = |(shown, mut request): (String, Value)| {
            if let Value::Object(request) = &mut request {
                request.entry("method").or_insert_with(|| "GET".into());
            }
            read(handler, &shown, request)
        };
        requests.unwrap_or_default().into_iter().map(read).collect()
    }

    /// The requests that a function returns, each with its name for people; none if it returns no list, or an empty one.
    fn requests(
        &self,
        handler: &Handler,
        seed: u64,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> Result<Option<Vec<(String, Value)>>, String> {
        let run = Run::new(Doing::Judging, seed, WallTime(0));
        let called = self.vm.invoke(run, &mut |_| Ok(None), &handler.function, arguments);
        let mut returned = called.result.map_err(|error| match error {
            CallError::Failed(sentence) => sentence,
            CallError::Interrupt(interrupt) => format!("{}: it was stopped: {interrupt:?}", handler.line),
        })?;
        let list = returned.pop_front().unwrap_or(LuaValue::Nil);
        let list = value::of_lua(self.vm.lua(), &list)
            .map_err(|error| format!("{}: the workload does not return a list: {}", handler.line, sentence(&error)))?;
        let Value::Array(items) = list else { return Ok(None) };
        let named = |(place, item): (usize, Value)| (format!("request {} of the workload, {item}", place + 1), item);
        Ok(Some(items.into_iter().enumerate().map(named).collect()))
    }

    /// Asks an invariant about something that was seen in a run of programs; what is broken, in a sentence.
    pub fn judge(&self, name: &str, seen: &Value, time: WallTime) -> Result<(), String> {
        let Some(handler) = self.vm.registered.invariants.get(name) else { return Ok(()) };
        ask(&self.vm, handler, time, |lua| value::to_lua(lua, seen)?.into_lua_multi(lua))
    }

    /// Takes the next event of the log; what is broken of this invariant, in a sentence.
    pub fn observe(&mut self, name: &str, event: &Event) -> Result<(), String> {
        // What was proved durable later comes once more.
        if event.position <= self.position {
            return Ok(());
        }
        let Some(shown) = Self::shown(event) else { return Ok(()) };
        self.position = event.position;
        let Some(handler) = self.vm.registered.invariants.get(name) else { return Ok(()) };
        let verdict = ask(&self.vm, handler, event.time, |lua| value::to_lua(lua, &shown)?.into_lua_multi(lua));
        verdict.map_err(|why| {
            format!("{} on {}@{} {}: {why}", event.event_type, event.key, event.version, event.data.as_str())
        })
    }
}

fn read(handler: &Handler, shown: &str, mut request: Value) -> Result<Asked, String> {
    if let Some(event) = request.as_object_mut().and_then(|request| request.remove("event")) {
        request["service"] = OUTSIDE.into();
        request["path"] = "/events".into();
        request["body"] = event;
    }
    serde_json::from_value(request).map_err(|error| format!("{}: {shown}: {error}", handler.line))
}

impl Clone for LuaWorkload {
    fn clone(&self) -> Self {
        Self::read(&self.script, &self.settings).expect("a workload that was loaded once loads again")
    }
}

impl fmt::Debug for LuaWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LuaWorkload").field("script", &self.script.file()).finish_non_exhaustive()
    }
}
