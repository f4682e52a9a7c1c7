//! The workload of a simulation in Lua: the requests of customers, and invariants of the log.
//!
//! It runs in the same sandbox as services. The function of `bus:workload(function)` returns a list of requests, and
//! may use `math.random`, which is seeded by the plan; `bus:invariant(name, function)` is called for each event, in the
//! order of the log, `bus:at_the_end(name, function)` once with all of them, and `bus:sometimes(name, function)` until it
//! returns true.
//!
//! The workloads of programs without a bus have no events: an invariant is called with what customers and
//! programs see ([`judge`](LuaWorkload::judge)), and `bus:inspect(function)` returns what customers ask in the end.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, OnceLock},
};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, WallTime,
    call::{CallRequest, Served},
    details::{Details as _, Encoding, RequestDetails},
};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde::Deserialize;
use serde_json::Value;

use super::{
    LuaSettings, Script, ScriptError, awaited,
    calls::event_json,
    judging::{Objection, ask, call, fields_read},
    registered::{DeclaredActions, Handler, TypeRule},
    run::{Doing, Run},
    value,
    vm::{CallError, Vm, sentence},
};
use crate::{
    driver::routing::{method_name, nearest_method},
    outside::MockResponse,
    service::Method,
};

/// What stands in for a system that publishes events: a workload asks it to.
const PUBLISHER: &str = include_str!("publisher.lua");

/// An event that a workload publishes.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Published")]
struct PublishTable {
    r#type: EventType,
    key: Key,
    #[serde(default)]
    data: Value,
}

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
    /// The method, unless its details name another.
    #[serde(default = "post")]
    pub method: Method,
    /// The path, with its query. It carries the request's [details](dacapo_core::details).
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
    pub(super) script: Script,
    pub(super) settings: LuaSettings,
    pub(super) vm: Vm,
    /// Clones share it.
    pub(super) facts: Arc<OnceLock<Arc<super::declared::ScriptFacts>>>,
    position: Position,
}

impl LuaWorkload {
    /// Loads the workload of services.
    pub fn load(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::read(script, settings)?.with_requests()?.without_service()?.without_programs_as_mocks()
    }

    /// Loads a workload of services whose requests come from elsewhere, so that it need not have any.
    pub fn without_requests(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::read(script, settings)?.without_service()?.without_programs_as_mocks()
    }

    /// Loads the workload of programs on a bus. Clients may bring the operations.
    #[doc(hidden)]
    pub fn on_bus(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::read(script, settings)?.without_service()?;
        if workload.has_failing() {
            return Err(ScriptError::Broken(format!(
                "{} calls bus:failing, which does not reach into programs; take it out, or let a program do that",
                script.file()
            )));
        }
        Ok(workload)
    }

    fn without_service(self) -> Result<Self, ScriptError> {
        let script = &self.script;
        if self.vm.registered.of_a_service().is_some() {
            return Err(ScriptError::Broken(format!(
                "{} is a workload, but also registers functions of a service; move these to another script",
                script.file()
            )));
        }
        Ok(self)
    }

    fn without_programs_as_mocks(self) -> Result<Self, ScriptError> {
        if let Some(name) = self.outsides().into_iter().find(|name| !self.serves(name)) {
            return Err(ScriptError::Broken(format!(
                "{} has no function for {name}, and a program is a mock only with --with-bus; write bus:outside(name, function)",
                self.script.file()
            )));
        }
        Ok(self)
    }

    /// Loads the workload of programs, for which there is no bus.
    pub fn for_programs(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::beside_clients(script, settings)?.with_requests()
    }

    /// Loads a workload of programs whose clients bring the operations, so that it may have only faults and invariants.
    #[doc(hidden)]
    pub fn beside_clients(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::read(script, settings)?;
        let registered = &workload.vm.registered;
        let of_events = [
            (workload.has_failing(), "bus:failing"),
            (!registered.publishers.is_empty(), "bus:publisher"),
            (!registered.declared.is_empty(), "bus:workflow, or bus:invariant with a table"),
            (!registered.type_rules.is_empty(), "bus:followed_by or bus:at_most_one"),
        ];
        match registered.of_a_service().or_else(|| of_events.into_iter().find_map(|(is, call)| is.then_some(call))) {
            None => workload.without_programs_as_mocks(),
            Some(call) => Err(ScriptError::Broken(format!(
                "{} calls {call}, but programs are simulated without a bus, so there are no events and no services in \
                 Lua; add --with-bus, or judge the programs' responses with bus:invariant",
                script.file()
            ))),
        }
    }

    pub(super) fn read(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let vm = Vm::load(script, &settings.limits)?;
        Ok(Self {
            script: script.clone(),
            settings: settings.clone(),
            vm,
            facts: Arc::default(),
            position: Position::ZERO,
        })
    }

    /// A copy with variables of its own, for an invariant or a mock. It draws no requests.
    #[doc(hidden)]
    #[must_use]
    pub fn for_one_run(&self) -> Self {
        let Self { script, settings, facts, .. } = self;
        let vm = Vm::load_as_judge(script, &settings.limits).expect("a workload that was loaded once loads again");
        let (script, settings, facts) = (script.clone(), settings.clone(), Arc::clone(facts));
        Self { script, settings, vm, facts, position: Position::ZERO }
    }

    fn with_requests(self) -> Result<Self, ScriptError> {
        let Self { script, vm, .. } = &self;
        if vm.registered.workload.is_none() && vm.registered.actions.is_none() {
            return Err(ScriptError::Broken(format!(
                "{} never calls bus:workload(function), so there are no requests to send; return a list of \
                 requests from it, or call bus:actions(list)",
                script.file()
            )));
        }
        Ok(self)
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

    /// The invariants that only name types, each with its name.
    #[doc(hidden)]
    pub fn type_rules(&self) -> impl Iterator<Item = (&String, &TypeRule)> {
        self.vm.registered.type_rules.iter()
    }

    /// What goes wrong at which time (`bus:faults`).
    pub fn faults(&self) -> Vec<Value> {
        let mut faults = self.vm.registered.faults.clone();
        for harm in faults.iter_mut().filter_map(|fault| fault.get_mut("harm")?.as_object_mut()) {
            harm.values_mut().for_each(empty_table_as_list);
        }
        faults
    }

    /// A service for each name under which it publishes events (`bus:publisher`).
    pub fn publishers(&self) -> Vec<Script> {
        let script = |name: &ServiceName| Script::of("bus:publisher", &PUBLISHER.replace("NAME", name.as_str()));
        self.vm.registered.publishers.iter().map(script).collect()
    }

    /// The outsides that it stands in for (`bus:outside`).
    pub fn outsides(&self) -> Vec<ServiceName> {
        self.vm.registered.outsides.keys().cloned().collect()
    }

    /// Whether it has a function for this outside. Otherwise a program of that name is the mock.
    #[doc(hidden)]
    pub fn serves(&self, outside: &ServiceName) -> bool {
        matches!(self.vm.registered.outsides.get(outside), Some(Some(_)))
    }

    /// What one of them does with a request. An error of its function is an objection.
    pub fn serve(&self, outside: &ServiceName, request: &CallRequest) -> Served {
        self.respond(outside, request).served
    }

    /// [Serves](Self::serve) a request, and adds the headers that the function returns after status and body.
    #[doc(hidden)]
    pub fn respond(&self, outside: &ServiceName, request: &CallRequest) -> MockResponse {
        let Some(Some(handler)) = self.vm.registered.outsides.get(outside) else { return Served::Not.into() };
        let mut shown = serde_json::json!(request);
        if let Ok(json) = request.json() {
            shown["json"] = json;
        }
        let returned = call(&self.vm, handler, WallTime(0), |lua| value::to_lua(lua, &shown)?.into_lua_multi(lua));
        let answered = returned.map_err(String::from).and_then(|mut returned| {
            let Some(LuaValue::Integer(status @ 200..600)) = returned.pop_front() else {
                return Err(format!("{}: the function returns no status; return one such as HTTP_OK", handler.line));
            };
            let body = returned.front().map(|body| value::of_lua(self.vm.lua(), body)).transpose();
            let body = body.map_err(|error| format!("{}: {}", handler.line, sentence(&error)))?;
            let text = |body: Value| body.as_str().map_or_else(|| body.to_string(), str::to_owned);
            let mut response = MockResponse::from(Served::Answered(status as u16, body.map(text).unwrap_or_default()));
            // Any other third value is ignored, such as the count that `gsub` returns behind its text.
            if let Some(Ok(Value::Object(headers))) = returned.get(1).map(|it| value::of_lua(self.vm.lua(), it)) {
                for (name, value) in headers {
                    response = response.with_header(&name, text(value));
                }
            }
            Ok(response)
        });
        answered.unwrap_or_else(|why| Served::Objected(why).into())
    }

    /// Types and paths that it leaves out on purpose (`bus:untested`).
    pub fn untested(&self) -> Vec<String> {
        self.vm.registered.untested.clone()
    }

    /// Whether it calls `bus:ends_as_in_baseline`.
    #[doc(hidden)]
    pub fn demands_baseline_endings(&self) -> bool {
        self.vm.registered.baseline_endings
    }

    /// Whether it lets handlers fail (`bus:failing`).
    pub fn has_failing(&self) -> bool {
        self.vm.registered.failing.is_some()
    }

    /// Why this attempt at handling an event fails, if it does.
    pub fn fails(&self, event: &Event, attempt: u32) -> Option<String> {
        self.text(self.vm.registered.failing.as_ref()?, &[event_json(event), attempt.into()])
    }

    /// Whether something that was seen is what must happen in some run.
    pub fn met(&self, name: &str, seen: &Value, time: WallTime) -> Result<bool, String> {
        let Some(handler) = self.vm.registered.situations.get(name) else { return Ok(false) };
        let met = call(&self.vm, handler, time, |lua| value::to_lua(lua, seen)?.into_lua_multi(lua))?;
        Ok(!matches!(met.front(), None | Some(LuaValue::Nil | LuaValue::Boolean(false))))
    }

    /// Asks what must hold when a run is over about lists of what was seen; what is broken, in a sentence.
    pub fn judge_end(&self, name: &str, lists: &[&[Value]], time: WallTime) -> Result<(), String> {
        Ok(self.ask_at_the_end(name, lists, time)?)
    }

    /// Asks like [`judge_end`](Self::judge_end), and tells a mistake in the function from a violation.
    #[doc(hidden)]
    pub fn ask_at_the_end(&self, name: &str, lists: &[&[Value]], time: WallTime) -> Result<(), Objection> {
        let Some(handler) = self.vm.registered.endings.get(name) else { return Ok(()) };
        ask(&self.vm, handler, time, |lua| lists.iter().map(|list| value::to_lua(lua, &Value::from(*list))).collect())
    }

    /// An event in the words of the script (`bus:words`).
    pub fn tell(&self, event: &Event) -> Option<String> {
        self.text(self.vm.registered.words.as_ref()?, &[Self::shown(event)?])
    }

    /// What these events make of their key, in the words of the script (`bus:state_words`).
    pub fn tell_state(&self, key: &Key, events: &[&Event]) -> Option<String> {
        let events = events.iter().filter_map(|event| Self::shown(event)).collect();
        self.text(self.vm.registered.state_words.as_ref()?, &[key.as_str().into(), events])
    }

    /// The text that a function returns, or its error in the place of one.
    fn text(&self, handler: &Handler, arguments: &[Value]) -> Option<String> {
        match call(&self.vm, handler, WallTime(0), |lua| arguments.iter().map(|it| value::to_lua(lua, it)).collect()) {
            Ok(returned) => returned.front()?.as_string().map(mlua::LuaString::to_string_lossy),
            Err(objection) => Some(objection.sentence),
        }
    }

    /// Makes a request with an `event` one to its publisher.
    fn published(&self, mut request: Value) -> Result<Value, String> {
        let Some(event) = request.as_object_mut().and_then(|request| request.remove("event")) else {
            return Ok(request);
        };
        let PublishTable { r#type, key, data } = serde_json::from_value(event).map_err(|error| error.to_string())?;
        let is_meant = |name: &&ServiceName| request.get("service").is_none_or(|service| service == name.as_str());
        let publisher = self.vm.registered.publishers.iter().find(is_meant);
        request["service"] =
            publisher.ok_or("an event needs a publisher; name one with bus:publisher(name)")?.as_str().into();
        request["path"] = "/events".into();
        request["body"] = serde_json::json!({ "type": r#type, "key": key, "data": data });
        Ok(request)
    }

    /// An event as the functions of a workload see it; none if the bus or the host wrote it for themselves.
    pub fn shown(event: &Event) -> Option<Value> {
        (!crate::bookkeeping::is_bookkeeping(&event.event_type)).then(|| event_json(event))
    }

    /// What customers do, drawn from this number.
    pub fn draw(&self, seed: u64, customers: u32, operations: usize, seconds: f64) -> Result<Vec<Asked>, String> {
        let Some(handler) = &self.vm.registered.workload else { return Ok(Vec::new()) };
        let requests =
            self.requests(handler, seed, |lua| (customers, operations as i64, seconds).into_lua_multi(lua))?;
        let nothing = || format!("{}: the workload returns no requests; return at least one", handler.line);
        let read = |(shown, request): (String, Value)| {
            let request = self.published(request).map_err(|why| format!("{}: {shown}: {why}", handler.line))?;
            read(handler, &shown, request)
        };
        requests.ok_or_else(nothing)?.into_iter().map(read).collect()
    }

    /// What it has passed to `bus:actions`.
    #[doc(hidden)]
    pub fn actions(&self) -> Option<&DeclaredActions> {
        self.vm.registered.actions.as_ref()
    }

    /// The path of each action.
    #[doc(hidden)]
    pub fn action_paths(&self) -> Vec<String> {
        let list = self.actions().into_iter().flat_map(|actions| &actions.list);
        list.filter_map(|action| action["path"].as_str().map(str::to_owned)).collect()
    }

    /// The call that gives its requests, for errors.
    #[doc(hidden)]
    pub fn source_of_requests(&self) -> &'static str {
        if self.vm.registered.workload.is_some() { "bus:workload" } else { "bus:actions" }
    }

    /// Draws a body for the action at this place, from 0; null if it has none. `bus:int` favours the `earlier` integers.
    #[doc(hidden)]
    pub fn body_of_action(&self, place: usize, seed: u64, earlier: &[i64]) -> Result<Value, String> {
        let Some(actions) = self.actions() else { return Ok(Value::Null) };
        let body = self.call_seeded(&actions.bodies, seed, earlier, |lua| (place + 1).into_lua_multi(lua))?;
        value::of_lua(self.vm.lua(), &body).map_err(|error| sentence(&error))
    }

    /// What customers ask in the end, after they have asked this list of requests. These are read with GET, unless they
    /// name a method.
    pub fn inspect(&self, asked: &Value) -> Result<Vec<Asked>, String> {
        Ok(self.inspect_after(asked)?.into_iter().map(|(request, _)| request).collect())
    }

    /// The final reads, each with the `id`s of those items of `asked` that stand in its `after`.
    #[doc(hidden)]
    pub fn inspect_after(&self, asked: &Value) -> Result<Vec<(Asked, Vec<u64>)>, String> {
        let Some(handler) = &self.vm.registered.inspect else { return Ok(Vec::new()) };
        let requests = self.requests(handler, 0, |lua| value::to_lua(lua, asked)?.into_lua_multi(lua))?;
        let read = |(shown, mut request): (String, Value)| {
            let mut earlier = Vec::new();
            if let Value::Object(request) = &mut request {
                request.entry("method").or_insert_with(|| "GET".into());
                // An item of `asked` may be asked again.
                request.remove("id");
                if let Some(Value::Array(after)) = request.get_mut("after") {
                    earlier.extend(after.iter().filter_map(|it| it["id"].as_u64()));
                    after.retain(|it| !it["id"].is_u64());
                }
            }
            Ok((read(handler, &shown, request)?, earlier))
        };
        requests.unwrap_or_default().into_iter().map(read).collect()
    }

    /// Whether the function of `bus:at_the_end` with this name has a parameter for the responses.
    #[doc(hidden)]
    pub fn takes_responses(&self, name: &str) -> bool {
        self.has_parameter(name, 2)
    }

    /// Whether the function of `bus:at_the_end` with this name can see its argument at this place, from 1.
    pub(super) fn has_parameter(&self, name: &str, place: u8) -> bool {
        let signature = self.vm.registered.endings.get(name).map(|handler| handler.function.info());
        signature.is_some_and(|signature| signature.num_params >= place || signature.is_vararg)
    }

    /// Calls a function with this seed for `math.random`, and returns its first result.
    fn call_seeded(
        &self,
        handler: &Handler,
        seed: u64,
        earlier: &[i64],
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> Result<LuaValue, String> {
        let mut run = Run::new(Doing::Judging, seed, WallTime(0));
        run.earlier_integers = earlier.to_vec();
        let called = self.vm.invoke(run, &mut |_| Ok(None), &handler.function, arguments);
        let mut returned = called.result.map_err(|error| match error {
            CallError::Failed(sentence) => sentence,
            CallError::Interrupt(interrupt) => format!("{}: it was stopped: {interrupt:?}", handler.line),
        })?;
        Ok(returned.pop_front().unwrap_or(LuaValue::Nil))
    }

    /// The requests that a function returns, each with its name for people; none if it returns no list, or an empty one.
    fn requests(
        &self,
        handler: &Handler,
        seed: u64,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> Result<Option<Vec<(String, Value)>>, String> {
        let list = self.call_seeded(handler, seed, &[], arguments)?;
        let list = value::of_lua(self.vm.lua(), &list)
            .map_err(|error| format!("{}: the workload does not return a list: {}", handler.line, sentence(&error)))?;
        let Value::Array(items) = list else { return Ok(None) };
        let named = |(place, item): (usize, Value)| (format!("request {} of the workload, {item}", place + 1), item);
        Ok(Some(items.into_iter().enumerate().map(named).collect()))
    }

    /// Asks an invariant about something that was seen in a run of programs; what is broken, in a sentence.
    pub fn judge(&self, name: &str, seen: &Value, time: WallTime) -> Result<(), String> {
        Ok(self.ask(name, seen, time)?)
    }

    /// The fields that an invariant or a situation reads of what has each of these types. Its variables stay as they are.
    #[doc(hidden)]
    pub fn fields_read(&self, name: &str, types: &[&str]) -> Vec<BTreeSet<String>> {
        let Self { vm, .. } = self.clone();
        let handler = vm.registered.invariants.get(name).or_else(|| vm.registered.situations.get(name));
        handler.map(|handler| fields_read(&vm, handler, types)).unwrap_or_default()
    }

    /// Whether the lines of an invariant or a situation have this word in quotation marks.
    #[doc(hidden)]
    pub fn quotes(&self, name: &str, word: &str) -> bool {
        let registered = &self.vm.registered;
        let Some(handler) = registered.invariants.get(name).or_else(|| registered.situations.get(name)) else {
            return false;
        };
        let info = handler.function.info();
        let is_here = info.source.is_some_and(|source| source.ends_with(self.script.file()));
        let lines = self.script.text().lines().take(info.last_line_defined.filter(|_| is_here).unwrap_or(0));
        let mut lines = lines.skip(info.line_defined.unwrap_or(0).saturating_sub(1));
        lines.any(|line| ['"', '\''].iter().any(|mark| line.contains(&format!("{mark}{word}{mark}"))))
    }

    /// Like [`judge`](Self::judge); it tells a mistake in the function from a violation.
    #[doc(hidden)]
    pub fn ask(&self, name: &str, seen: &Value, time: WallTime) -> Result<(), Objection> {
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
    let wrong = |why: String| format!("{}: {shown}: {why}", handler.line);
    let details = take_details(&mut request).map_err(wrong)?;
    request.get_mut("after").into_iter().for_each(empty_table_as_list);
    let mut asked: Asked = serde_json::from_value(request).map_err(|error| {
        let more = if error.to_string().starts_with("unknown field") {
            ", `headers`, `text`, `form`, `after_event`"
        } else {
            ""
        };
        wrong(format!("{error}{more}"))
    })?;
    details.write(&mut asked.path);
    Ok(asked)
}

/// Takes `headers`, `after_event` and a method that the bus lacks out of a request, and makes its `text` or `form` the body.
fn take_details(request: &mut Value) -> Result<RequestDetails, String> {
    let mut details = RequestDetails::default();
    let Value::Object(fields) = request else { return Ok(details) };
    if let Some(Value::String(method)) = fields.get_mut("method") {
        let nearest = method_name(nearest_method(method));
        details.method = Some(std::mem::replace(method, nearest.to_owned())).filter(|name| name != nearest);
    }
    details.after_event = fields.remove("after_event").as_ref().map(awaited::read).transpose()?;
    // An empty table may be taken for a list.
    let table = |name: &str, value: Value| match value {
        Value::Object(table) => Ok(table),
        Value::Array(list) if list.is_empty() => Ok(serde_json::Map::new()),
        _ => Err(format!("{name} is no table of names and values; write {name} = {{ [\"a-name\"] = \"a value\" }}")),
    };
    let text = |name: &str, value: Value| match value {
        Value::String(text) => Ok(text),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        _ => Err(format!("{name} is a table; use a string")),
    };
    for (name, value) in
        fields.remove("headers").map(|headers| table("headers", headers)).transpose()?.unwrap_or_default()
    {
        let value = text(&format!("the header {name}"), value)?;
        details.headers.insert(name.to_ascii_lowercase(), value);
    }
    let body = match (fields.remove("text"), fields.remove("form"), fields.contains_key("body")) {
        (None, None, _) => None,
        (Some(body), None, false) => Some((Encoding::Text, text("text", body)?.into())),
        (None, Some(form), false) => {
            let mut form = table("form", form)?;
            form.values_mut().for_each(empty_table_as_list);
            Some((Encoding::Form, form.into()))
        }
        _ => return Err("a request has one body; use one of body, text and form".to_owned()),
    };
    if let Some((encoding, body)) = body {
        details.encoding = encoding;
        fields.insert("body".to_owned(), body);
    }
    details.check().map(|()| details)
}

/// Lua does not tell an empty list from an empty object.
fn empty_table_as_list(value: &mut Value) {
    if value.as_object().is_some_and(serde_json::Map::is_empty) {
        *value = Value::Array(Vec::new());
    }
}

impl Clone for LuaWorkload {
    fn clone(&self) -> Self {
        let loaded = Self::read(&self.script, &self.settings).expect("a workload that was loaded once loads again");
        Self { facts: Arc::clone(&self.facts), ..loaded }
    }
}

impl fmt::Debug for LuaWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LuaWorkload").field("script", &self.script.file()).finish_non_exhaustive()
    }
}
