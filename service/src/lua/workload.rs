//! The workload of a simulation in Lua: the requests of customers, and invariants of the log.
//!
//! It runs in the same sandbox as services. The function of `bus:workload(function)` returns a list of requests, and
//! may use `math.random`, which is seeded by the plan; `bus:invariant(name, function)` is called for each event, in the
//! order of the log, `bus:at_the_end(name, function)` once with all of them, and `bus:sometimes(name, function)` until it
//! returns true.
//!
//! The workloads of programs without a bus have no events: an invariant is called with what customers and
//! programs see ([`judge`](LuaWorkload::judge)), and `bus:inspect(function)` returns the final reads.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, OnceLock},
};

use dacapo_core::{
    Event, EventType, Key, Position, ServiceName, WallTime,
    call::{CallRequest, Served},
    details::{Encoding, RequestDetails},
};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde::Deserialize;
use serde_json::Value;

use super::{
    LuaSettings, Script, ScriptError, awaited,
    calls::event_json,
    judging::{Objection, call, check, fields_read},
    registered::{DeclaredActions, Handler},
    run::{CallKind, Run},
    value,
    vm::{CallError, Vm, message_of},
};
use crate::{driver::routing::nearest_method, outside::MockResponse, service::Method};

/// The script that mocks a system which publishes events, on the request of a workload.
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
    /// The customer who sends it. Customers are numbered from 0.
    #[serde(default)]
    pub customer: u32,
    /// The request is not sent before this many seconds of the run.
    #[serde(default)]
    pub at: f64,
    /// The service that it is sent to.
    pub service: String,
    /// The method, unless its details name another.
    #[serde(default = "post")]
    pub method: Method,
    /// The path, with its query.
    pub path: String,
    /// The body, which may be any value. Null sends none.
    #[serde(default)]
    pub body: Value,
    /// It is sent only after these requests have succeeded. They are given by their indices in the list, from 1.
    #[serde(default)]
    pub after: Vec<u64>,
    /// Its headers, how its body is sent, and what it waits for.
    #[serde(skip)]
    pub details: RequestDetails,
}

fn post() -> Method {
    Method::Post
}

/// A loaded workload.
pub struct LuaWorkload {
    pub(super) script: Script,
    pub(super) settings: LuaSettings,
    pub(super) vm: Vm,
    /// Cached facts about the script. Clones share them.
    pub(super) facts: Arc<OnceLock<Arc<super::declared::ScriptFacts>>>,
    position: Position,
}

impl LuaWorkload {
    /// Loads the workload of services.
    pub fn load(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::new(script, settings)?.check_requests()?.check_no_service()?.check_mocks()
    }

    /// Loads a workload of services whose requests come from elsewhere, so that it need not have any.
    pub fn without_requests(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::new(script, settings)?.check_no_service()?.check_mocks()
    }

    /// Loads the workload of programs on a bus. Clients may bring the operations.
    pub fn on_bus(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::new(script, settings)?.check_no_service()?;
        if workload.has_failing() {
            return Err(ScriptError::Broken(format!(
                "{} calls bus:failing, which does not reach into programs; take it out, or let a program do that",
                script.file()
            )));
        }
        Ok(workload)
    }

    fn check_no_service(self) -> Result<Self, ScriptError> {
        let script = &self.script;
        if self.vm.registered.service_call().is_some() {
            return Err(ScriptError::Broken(format!(
                "{} is a workload, but also registers functions of a service; move these to another script",
                script.file()
            )));
        }
        Ok(self)
    }

    fn check_mocks(self) -> Result<Self, ScriptError> {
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
        Self::beside_clients(script, settings)?.check_requests()
    }

    /// Loads a workload of programs whose clients bring the operations, so that it may have only faults and invariants.
    pub fn beside_clients(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let workload = Self::new(script, settings)?;
        let registered = &workload.vm.registered;
        let event_calls = [
            (workload.has_failing(), "bus:failing"),
            (!registered.publishers.is_empty(), "bus:publisher"),
            (!registered.declared.is_empty(), "bus:workflow, or bus:invariant with a table"),
        ];
        match registered.service_call().or_else(|| event_calls.into_iter().find_map(|(is, call)| is.then_some(call))) {
            None => workload.check_mocks(),
            Some(call) => Err(ScriptError::Broken(format!(
                "{} calls {call}, but programs are simulated without a bus, so there are no events and no services in \
                 Lua; add --with-bus, or judge the programs' responses with bus:invariant",
                script.file()
            ))),
        }
    }

    pub(super) fn new(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Self::of_script(&script.as_workload(), settings)
    }

    pub(super) fn of_script(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        let vm = Vm::load(script, &settings.limits)?;
        Ok(Self {
            script: script.clone(),
            settings: settings.clone(),
            vm,
            facts: Arc::default(),
            position: Position::ZERO,
        })
    }

    /// Returns a copy with variables of its own, for an invariant or a mock. It generates no requests.
    #[must_use]
    pub fn for_one_run(&self) -> Self {
        let Self { script, settings, facts, .. } = self;
        let vm = Vm::load_as_judge(script, &settings.limits).expect("a workload that was loaded once loads again");
        let (script, settings, facts) = (script.clone(), settings.clone(), Arc::clone(facts));
        Self { script, settings, vm, facts, position: Position::ZERO }
    }

    pub(super) fn has_requests(&self) -> bool {
        self.vm.registered.workload.is_some() || self.vm.registered.actions.is_some()
    }

    fn check_requests(self) -> Result<Self, ScriptError> {
        let script = &self.script;
        if !self.has_requests() {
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

    /// The faults, with their times (`bus:faults`).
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

    /// The external services that it mocks (`bus:outside`).
    pub fn outsides(&self) -> Vec<ServiceName> {
        self.vm.registered.outsides.keys().cloned().collect()
    }

    /// Whether it has a function for this external service. Otherwise a program of that name is the mock.
    pub fn serves(&self, outside: &ServiceName) -> bool {
        matches!(self.vm.registered.outsides.get(outside), Some(Some(_)))
    }

    /// Passes a request to the mock of an external service. An error of the mock's function is an objection.
    pub fn serve(&self, outside: &ServiceName, request: &CallRequest) -> Served {
        self.respond(outside, request).served
    }

    /// [Serves](Self::serve) a request, and adds the headers that the function returns after status and body.
    pub fn respond(&self, outside: &ServiceName, request: &CallRequest) -> MockResponse {
        let Some(Some(handler)) = self.vm.registered.outsides.get(outside) else { return Served::Not.into() };
        let mut argument = serde_json::json!(request);
        if let Ok(json) = request.json() {
            argument["json"] = json;
        }
        let returned = call(&self.vm, handler, WallTime(0), |lua| value::to_lua(lua, &argument)?.into_lua_multi(lua));
        let answered = returned.map_err(String::from).and_then(|mut returned| {
            let Some(LuaValue::Integer(status @ 200..600)) = returned.pop_front() else {
                return Err(format!("{}: the function returns no status; return one such as HTTP_OK", handler.line));
            };
            let body = returned.front().map(|body| value::of_lua(self.vm.lua(), body)).transpose();
            let body = body.map_err(|error| format!("{}: {}", handler.line, message_of(&error)))?;
            let text = |body: Value| body.as_str().map_or_else(|| body.to_string(), str::to_owned);
            let mut response = MockResponse::from(Served::Answered(status as u16, body.map_or_default(text)));
            // Any other third value is ignored, such as the count that `gsub` returns after its text.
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

    /// Whether it lets handlers fail (`bus:failing`).
    pub fn has_failing(&self) -> bool {
        self.vm.registered.failing.is_some()
    }

    /// Returns the reason why this attempt at handling an event fails, if it does.
    pub fn fails(&self, event: &Event, attempt: u32) -> Option<String> {
        self.text_from(self.vm.registered.failing.as_ref()?, &[event_json(event), attempt.into()])
    }

    /// Whether an observation satisfies the `bus:sometimes` with this name.
    pub fn met(&self, name: &str, seen: &Value, time: WallTime) -> Result<bool, String> {
        let Some(handler) = self.vm.registered.situations.get(name) else { return Ok(false) };
        let met = call(&self.vm, handler, time, |lua| value::to_lua(lua, seen)?.into_lua_multi(lua))?;
        Ok(!matches!(met.front(), None | Some(LuaValue::Nil | LuaValue::Boolean(false))))
    }

    /// Calls the `bus:at_the_end` with this name on lists of observations. Its objection is a violation, or a mistake in it.
    pub fn ask_at_the_end(&self, name: &str, lists: &[&[Value]], time: WallTime) -> Result<(), Objection> {
        let Some(handler) = self.vm.registered.endings.get(name) else { return Ok(()) };
        check(&self.vm, handler, time, |lua| lists.iter().map(|list| value::to_lua(lua, &Value::from(*list))).collect())
    }

    /// Describes an event in the words of the script (`bus:words`).
    pub fn event_words(&self, event: &Event) -> Option<String> {
        self.text_from(self.vm.registered.event_words.as_ref()?, &[Self::shown(event)?])
    }

    /// Describes the state that these events give their key, in the words of the script (`bus:state_words`).
    pub fn state_words(&self, key: &Key, events: &[&Event]) -> Option<String> {
        let events = events.iter().filter_map(|event| Self::shown(event)).collect();
        self.text_from(self.vm.registered.state_words.as_ref()?, &[key.as_str().into(), events])
    }

    /// Calls a function, and returns the text that it returns, or else the message of its error.
    fn text_from(&self, handler: &Handler, arguments: &[Value]) -> Option<String> {
        match call(&self.vm, handler, WallTime(0), |lua| arguments.iter().map(|it| value::to_lua(lua, it)).collect()) {
            Ok(returned) => returned.front()?.as_string().map(mlua::LuaString::to_string_lossy),
            Err(objection) => Some(objection.sentence),
        }
    }

    /// Converts a request with an `event` field into a request to its publisher.
    fn to_publish(&self, mut request: Value) -> Result<Value, String> {
        let Some(event) = request.as_object_mut().and_then(|request| request.remove("event")) else {
            return Ok(request);
        };
        let PublishTable { r#type, key, data } = serde_json::from_value(event).map_err(|error| error.to_string())?;
        let is_target = |name: &&ServiceName| request.get("service").is_none_or(|service| service == name.as_str());
        let publisher = self.vm.registered.publishers.iter().find(is_target);
        request["service"] =
            publisher.ok_or("an event needs a publisher; name one with bus:publisher(name)")?.as_str().into();
        request["path"] = "/events".into();
        request["body"] = serde_json::json!({ "type": r#type, "key": key, "data": data });
        Ok(request)
    }

    /// Returns an event as the functions of a workload see it. `None` for the bookkeeping events of the bus or the host.
    pub fn shown(event: &Event) -> Option<Value> {
        (!crate::bookkeeping::is_bookkeeping(&event.event_type)).then(|| event_json(event))
    }

    /// Generates the customers' requests from a seed.
    pub fn draw(&self, seed: u64, customers: u32, operations: usize, seconds: f64) -> Result<Vec<Asked>, String> {
        let Some(handler) = &self.vm.registered.workload else { return Ok(Vec::new()) };
        let requests =
            self.requests(handler, seed, |lua| (customers, operations as i64, seconds).into_lua_multi(lua))?;
        let no_requests = || format!("{}: the workload returns no requests; return at least one", handler.line);
        let read = |(shown, request): (String, Value)| {
            let request = self.to_publish(request).map_err(|why| format!("{}: {shown}: {why}", handler.line))?;
            parse_request(handler, &shown, request)
        };
        requests.ok_or_else(no_requests)?.into_iter().map(read).collect()
    }

    /// The table that it has passed to `bus:actions`.
    pub fn actions(&self) -> Option<&DeclaredActions> {
        self.vm.registered.actions.as_ref()
    }

    /// The path of each action.
    pub fn action_paths(&self) -> Vec<String> {
        let list = self.actions().into_iter().flat_map(|actions| &actions.list);
        list.filter_map(|action| action["path"].as_str().map(str::to_owned)).collect()
    }

    /// The name of the call that supplies its requests, for error messages.
    pub fn source_of_requests(&self) -> &'static str {
        if self.vm.registered.workload.is_some() { "bus:workload" } else { "bus:actions" }
    }

    /// Generates a body for the action with this index, from 0; null if it has none. `bus:int` favours the `earlier` integers.
    pub fn body_of_action(&self, index: usize, seed: u64, earlier: &[i64]) -> Result<Value, String> {
        let Some(actions) = self.actions() else { return Ok(Value::Null) };
        let body = self.call_seeded(&actions.bodies, seed, earlier, |lua| (index + 1).into_lua_multi(lua))?;
        value::of_lua(self.vm.lua(), &body).map_err(|error| message_of(&error))
    }

    /// Returns the final reads, given the list of requests that customers have sent. They use GET, unless they name a method.
    pub fn inspect(&self, asked: &Value) -> Result<Vec<Asked>, String> {
        Ok(self.inspect_after(asked)?.into_iter().map(|(request, _)| request).collect())
    }

    /// Returns the final reads, each with the `id`s of those items of `asked` that are listed in its `after`.
    pub fn inspect_after(&self, asked: &Value) -> Result<Vec<(Asked, Vec<u64>)>, String> {
        let Some(handler) = &self.vm.registered.inspect else { return Ok(Vec::new()) };
        let requests = self.requests(handler, 0, |lua| value::to_lua(lua, asked)?.into_lua_multi(lua))?;
        let read = |(shown, mut request): (String, Value)| {
            let mut earlier = Vec::new();
            if let Value::Object(request) = &mut request {
                request.entry("method").or_insert_with(|| "GET".into());
                // An item of `asked` may be returned to be sent again.
                request.remove("id");
                if let Some(Value::Array(after)) = request.get_mut("after") {
                    earlier.extend(after.iter().filter_map(|it| it["id"].as_u64()));
                    after.retain(|it| !it["id"].is_u64());
                }
            }
            Ok((parse_request(handler, &shown, request)?, earlier))
        };
        requests.unwrap_or_default().into_iter().map(read).collect()
    }

    /// Whether the function of `bus:at_the_end` with this name has a parameter for the responses.
    pub fn takes_responses(&self, name: &str) -> bool {
        // On a bus, its parameters are the events and then the responses.
        self.has_parameter(name, 2)
    }

    /// Whether the function of `bus:at_the_end` with this name has a parameter for the calls of mocks.
    pub fn takes_mocks(&self, name: &str) -> bool {
        self.has_parameter(name, 3)
    }

    /// Whether the function of `bus:at_the_end` with this name has at least `count` parameters.
    pub(super) fn has_parameter(&self, name: &str, count: u8) -> bool {
        let signature = self.vm.registered.endings.get(name).map(|handler| handler.function.info());
        signature.is_some_and(|signature| signature.num_params >= count || signature.is_vararg)
    }

    /// Calls a function with this seed for `math.random`, and returns its first result.
    fn call_seeded(
        &self,
        handler: &Handler,
        seed: u64,
        earlier: &[i64],
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> Result<LuaValue, String> {
        let mut run = Run::new(CallKind::Judging, seed, WallTime(0));
        run.earlier_integers = earlier.to_vec();
        let called = self.vm.invoke(run, &mut |_| Ok(None), &handler.function, arguments);
        let mut returned = called.result.map_err(|error| match error {
            CallError::Failed(sentence) => sentence,
            CallError::Interrupt(interrupt) => format!("{}: it was stopped: {interrupt:?}", handler.line),
        })?;
        Ok(returned.pop_front().unwrap_or(LuaValue::Nil))
    }

    /// Calls a function for its requests, each with a description for messages. `None` if it returns no list, or an empty one.
    fn requests(
        &self,
        handler: &Handler,
        seed: u64,
        arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
    ) -> Result<Option<Vec<(String, Value)>>, String> {
        let list = self.call_seeded(handler, seed, &[], arguments)?;
        let list = value::of_lua(self.vm.lua(), &list).map_err(|error| {
            format!("{}: the workload does not return a list: {}", handler.line, message_of(&error))
        })?;
        let Value::Array(items) = list else { return Ok(None) };
        let named = |(index, item): (usize, Value)| (format!("request {} of the workload, {item}", index + 1), item);
        Ok(Some(items.into_iter().enumerate().map(named).collect()))
    }

    /// Calls an invariant with an observation from a run of programs. Returns a message if it is violated.
    pub fn judge(&self, name: &str, seen: &Value, time: WallTime) -> Result<(), String> {
        Ok(self.ask(name, seen, time)?)
    }

    /// Returns the fields that an invariant or a situation reads, for each of these types. Its variables stay as they are.
    pub fn fields_read(&self, name: &str, types: &[&str]) -> Vec<BTreeSet<String>> {
        let Self { vm, .. } = self.clone();
        let handler = vm.registered.invariants.get(name).or_else(|| vm.registered.situations.get(name));
        handler.map_or_default(|handler| fields_read(&vm, handler, types))
    }

    /// Whether the lines of an invariant or a situation have this word in quotation marks.
    pub fn quotes(&self, name: &str, word: &str) -> bool {
        let registered = &self.vm.registered;
        let Some(handler) = registered.invariants.get(name).or_else(|| registered.situations.get(name)) else {
            return false;
        };
        let info = handler.function.info();
        // The lines are counted from 1. Those of a function in a module are not searched.
        let is_in_main_script = info.source.is_some_and(|source| source.ends_with(self.script.file()));
        let last_line = info.last_line_defined.filter(|_| is_in_main_script).unwrap_or(0);
        let first_line = info.line_defined.unwrap_or(0);
        let mut lines = self.script.text().lines().take(last_line).skip(first_line.saturating_sub(1));
        lines.any(|line| ['"', '\''].iter().any(|mark| line.contains(&format!("{mark}{word}{mark}"))))
    }

    /// Like [`judge`](Self::judge), but distinguishes a mistake in the function from a violation.
    pub fn ask(&self, name: &str, seen: &Value, time: WallTime) -> Result<(), Objection> {
        let Some(handler) = self.vm.registered.invariants.get(name) else { return Ok(()) };
        check(&self.vm, handler, time, |lua| value::to_lua(lua, seen)?.into_lua_multi(lua))
    }

    /// Passes the next event of the log to the invariant with this name. Returns a message if it is violated.
    pub fn observe(&mut self, name: &str, event: &Event) -> Result<(), String> {
        // An event may be passed again once it is proved durable.
        if event.position <= self.position {
            return Ok(());
        }
        let Some(shown) = Self::shown(event) else { return Ok(()) };
        self.position = event.position;
        let Some(handler) = self.vm.registered.invariants.get(name) else { return Ok(()) };
        let verdict = check(&self.vm, handler, event.time, |lua| value::to_lua(lua, &shown)?.into_lua_multi(lua));
        verdict.map_err(|why| {
            format!("{} on {}@{} {}: {why}", event.event_type, event.key, event.version, event.data.as_str())
        })
    }
}

fn parse_request(handler: &Handler, label: &str, mut request: Value) -> Result<Asked, String> {
    let error_at = |why: String| format!("{}: {label}: {why}", handler.line);
    let details = take_details(&mut request).map_err(error_at)?;
    request.get_mut("after").into_iter().for_each(empty_table_as_list);
    let mut asked: Asked = serde_json::from_value(request).map_err(|error| {
        let more = if error.to_string().starts_with("unknown field") {
            ", `headers`, `text`, `form`, `after_event`"
        } else {
            ""
        };
        error_at(format!("{error}{more}"))
    })?;
    asked.details = details;
    Ok(asked)
}

/// Takes `headers`, `after_event` and a method that the bus lacks out of a request, and makes its `text` or `form` the body.
fn take_details(request: &mut Value) -> Result<RequestDetails, String> {
    let mut details = RequestDetails::default();
    let Value::Object(fields) = request else { return Ok(details) };
    if let Some(Value::String(method)) = fields.get_mut("method") {
        let nearest = nearest_method(method).as_str();
        let given = std::mem::replace(method, nearest.to_owned());
        details.method = (given != nearest).then_some(given);
    }
    details.after_event = fields.remove("after_event").as_ref().map(awaited::parse).transpose()?;
    // An empty table may have been converted to a list.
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
    let headers = fields.remove("headers").map(|headers| table("headers", headers)).transpose()?;
    for (name, value) in headers.unwrap_or_default() {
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
        let loaded = Self::new(&self.script, &self.settings).expect("a workload that was loaded once loads again");
        Self { facts: Arc::clone(&self.facts), ..loaded }
    }
}

impl fmt::Debug for LuaWorkload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LuaWorkload").field("script", &self.script.file()).finish_non_exhaustive()
    }
}
