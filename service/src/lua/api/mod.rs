//! The globals that a script sees: `bus`, `redis`, `log`, `json`, `decimal`, `os.time`, and the names of HTTP statuses.
//!
//! The error for a wrong call contains the file and line, the name of the function, and its arguments.

mod actions;
mod bus;
mod declare;
mod order;
mod outside;
mod patterns;
mod personal;
mod redis;
mod register;
mod sandbox;
mod schedule;

use std::sync::{Arc, Mutex};

use dacapo_core::{Data, EventType, Key};
use mlua::{Error, Function, Lua, MultiValue, Table, Value as LuaValue};
use serde_json::Value;

pub(crate) use self::bus::LATER;
pub(super) use self::redis::{EVENTS_OF, KEYS_OF};
use super::{
    caller::Caller,
    date::seconds_of,
    decimal,
    limits::LuaLimits,
    registered::Registrations,
    run::{Demand, InvalidKey, SentEvent},
    script::Script,
    value, vm,
    vm::SharedRun,
};

/// What the host functions of one Lua interpreter share.
#[derive(Clone)]
pub(super) struct Host {
    pub(super) script: Script,
    pub(super) shared: SharedRun,
    /// Holds the function that reads states, during a call.
    pub(super) reader: Table,
    pub(super) registered: Arc<Mutex<Registrations>>,
    pub(super) limits: LuaLimits,
}

/// Installs the sandbox and all globals.
pub(super) fn install(lua: &Lua, host: &Host) -> mlua::Result<()> {
    let sandbox = sandbox::sandbox(lua, host)?;
    lua.set_app_data(host.shared.clone());
    value::install(lua, host.limits.memory_bytes)?;
    vm::run_prelude(lua, sandbox.clone())?;
    let globals = lua.globals();
    globals.set("bus", bus::bus(lua, host)?)?;
    globals.set("redis", redis::redis(lua, host)?)?;
    globals.set("log", log_table(lua, host)?)?;
    globals.set("json", json_table(lua, host)?)?;
    globals.set("decimal", decimal::table(lua)?)?;
    globals.set("require", require_function(lua, host)?)?;
    let os = lua.create_table()?;
    let shared = host.shared.clone();
    let time = move |_: &Lua, date: LuaValue| match date {
        LuaValue::Table(date) => seconds_of(&date),
        _ => Ok(shared.lock().seconds()),
    };
    os.set("time", lua.create_function(time)?)?;
    globals.set("os", os)?;
    for method in ["GET", "POST", "PUT", "DELETE"] {
        globals.set(method, method)?;
    }
    for (name, status) in super::http::STATUSES {
        globals.set(format!("HTTP_{name}"), *status)?;
    }
    if vm::is_old(lua) {
        lua.load(super::old::LUA_53).set_name("=prelude").call::<()>(sandbox)?;
    }
    Ok(())
}

/// Returns the file and line in the script that has called the running host function.
pub(super) fn line(lua: &Lua) -> String {
    // Level 0 is the host function itself. Only a few frames of the prelude can lie between it and the script.
    for level in 1..8 {
        let location = lua.inspect_stack(level, |debug| {
            let source = debug.source();
            let file = source.short_src.as_deref().unwrap_or_default().to_owned();
            (file, debug.current_line())
        });
        match location {
            Some((file, Some(line))) if file != "prelude" => return format!("{file}:{line}"),
            Some(_) => {}
            None => break,
        }
    }
    "the script".to_owned()
}

fn fail<T>(lua: &Lua, message: impl std::fmt::Display) -> mlua::Result<T> {
    Err(Error::RuntimeError(format!("{}: {message}", line(lua))))
}

/// Fails because `text` cannot be a key, and notes that for the status of a route.
fn fail_for_key<T>(lua: &Lua, function: &str, text: &str, why: impl std::fmt::Display) -> mlua::Result<T> {
    let shared = lua.app_data_ref::<SharedRun>().expect("it is installed with the globals").clone();
    shared.lock().invalid_key = Some(InvalidKey { text: text.to_owned(), why: why.to_string() });
    fail(lua, format!("{function}: {why}"))
}

/// Sends the event that requests a call or a timer, or fails with the error in `request`.
fn send_request(
    lua: &Lua,
    host: &Host,
    usage: &str,
    key: Key,
    request: Result<(EventType, Data), String>,
) -> mlua::Result<()> {
    let (event_type, data) = request.or_else(|why| fail(lua, format!("{usage}: {why}")))?;
    if host.shared.lock().sends.len() >= host.limits.sends {
        return fail(
            lua,
            format!("a handler sends at most {} events, calls and timers; send fewer", host.limits.sends),
        );
    }
    let sent = SentEvent {
        event_type,
        key,
        demand: Demand::State,
        correlation: None,
        data,
        line: line(lua),
        caller: Caller::if_recording(lua),
    };
    host.shared.lock().sends.push(sent);
    Ok(())
}

/// The arguments of a Lua method call such as `bus:send(…)`. Each getter consumes and checks the next one.
struct Arguments<'a> {
    lua: &'a Lua,
    /// The signature for error messages, such as `bus:send(type, key, implicit, correlation, data)`.
    usage: &'static str,
    values: MultiValue,
    consumed: usize,
}

impl<'a> Arguments<'a> {
    /// Takes off the first value, which must be the method's own table, as it is in a call with a colon.
    fn new(lua: &'a Lua, usage: &'static str, mut values: MultiValue, table: &Table) -> mlua::Result<Self> {
        match values.pop_front() {
            Some(LuaValue::Table(first)) if first == *table => Ok(Self { lua, usage, values, consumed: 0 }),
            _ => fail(lua, format!("it is called with a colon: {usage}")),
        }
    }

    fn value(&mut self) -> LuaValue {
        self.consumed += 1;
        self.values.pop_front().unwrap_or(LuaValue::Nil)
    }

    fn type_error<T>(&self, wanted: &str, value: &LuaValue) -> mlua::Result<T> {
        let (usage, index, kind) = (self.usage, self.consumed, value.type_name());
        fail(self.lua, format!("argument {index} of {usage} is {wanted}, not {kind}"))
    }

    fn text(&mut self) -> mlua::Result<String> {
        match self.value() {
            LuaValue::String(text) => match text.to_str() {
                Ok(text) => Ok(text.to_owned()),
                Err(_) => fail(
                    self.lua,
                    format!("argument {} of {} is a text in UTF-8, not other bytes", self.consumed, self.usage),
                ),
            },
            LuaValue::Integer(number) => Ok(number.to_string()),
            float @ LuaValue::Number(_) if vm::is_old(self.lua) => Ok(self.lua.unpack(float)?),
            other => self.type_error("a text", &other),
        }
    }

    fn boolean(&mut self) -> mlua::Result<bool> {
        match self.value() {
            LuaValue::Boolean(truth) => Ok(truth),
            other if vm::is_old(self.lua) => Ok(!other.is_nil()),
            other => self.type_error("true or false", &other),
        }
    }

    fn function(&mut self) -> mlua::Result<Function> {
        match self.value() {
            LuaValue::Function(function) => Ok(function),
            other => self.type_error("a function", &other),
        }
    }

    fn name<T, E: std::fmt::Display>(&mut self, new: impl FnOnce(String) -> Result<T, E>) -> mlua::Result<T> {
        let text = self.text()?;
        new(text).or_else(|error| fail(self.lua, format!("{}: {error}", self.usage)))
    }

    fn key(&mut self) -> mlua::Result<Key> {
        let text = self.text()?;
        Key::new(text.as_str()).or_else(|error| fail_for_key(self.lua, self.usage, &text, error))
    }

    /// A key that gets an event.
    fn writable_key(&mut self) -> mlua::Result<Key> {
        let key = self.key()?;
        if key.is_reserved() {
            let why = format!("the key {key} is reserved for the bus, since it begins with $; choose another");
            return fail_for_key(self.lua, self.usage, key.as_str(), why);
        }
        Ok(key)
    }

    /// The call may keep the result, as a write or a send, so all that it keeps must fit into the limit of memory together.
    fn json(&mut self) -> mlua::Result<Value> {
        let (value, converter) = (self.value(), value::Converter::new(self.lua));
        let shared = self.lua.app_data_ref::<SharedRun>().expect("it is installed with the globals").clone();
        let json = converter.convert(&value, 0).map_err(|error| vm::message_of(&error));
        let json = json.and_then(|json| shared.lock().keep(converter.used(), converter.limit()).map(|()| json));
        json.or_else(|why| fail(self.lua, format!("{}: {why}", self.usage)))
    }

    fn data(&mut self, shared: &SharedRun) -> mlua::Result<Data> {
        let value = self.json()?;
        let data = shared.lock().long_numbers.write(&value);
        data.or_else(|why| fail(self.lua, format!("{}: {why}", self.usage)))
    }
}

/// Adds a method to `table`, under the name in `usage`. `body` checks its arguments.
fn method<R: mlua::IntoLuaMulti>(
    lua: &Lua,
    table: &Table,
    usage: &'static str,
    body: impl Fn(&Lua, &mut Arguments<'_>) -> mlua::Result<R> + Send + 'static,
) -> mlua::Result<()> {
    let name = usage.split(['(', ':']).nth(1).unwrap_or(usage);
    let this = table.clone();
    let function =
        lua.create_function(move |lua, values: MultiValue| body(lua, &mut Arguments::new(lua, usage, values, &this)?))?;
    table.raw_set(name, function)
}

fn log_table(lua: &Lua, host: &Host) -> mlua::Result<Table> {
    let log = lua.create_table()?;
    macro_rules! level {
        ($usage:literal, $level:ident) => {{
            let file = host.script.file().to_owned();
            method(lua, &log, $usage, move |lua, arguments| {
                let value = arguments.value();
                if tracing::enabled!(target: "lua", tracing::Level::$level) {
                    let text = match &value {
                        LuaValue::String(text) => text.to_string_lossy(),
                        value => value::of_lua(lua, value).map_or_else(|_| value.type_name().to_owned(), |it| it.to_string()),
                    };
                    tracing::event!(target: "lua", tracing::Level::$level, script = %file, line = %line(lua), "{text}");
                }
                Ok(())
            })
        }};
    }
    level!("log:trace(value)", TRACE)?;
    level!("log:debug(value)", DEBUG)?;
    level!("log:info(value)", INFO)?;
    level!("log:warn(value)", WARN)?;
    level!("log:error(value)", ERROR)?;
    Ok(log)
}

fn json_table(lua: &Lua, host: &Host) -> mlua::Result<Table> {
    let json = lua.create_table()?;
    if !vm::is_old(lua) {
        json.set("null", LuaValue::NULL)?;
    }
    json.set(
        "list",
        lua.create_function(|lua, list: Option<Table>| {
            let list = list.map_or_else(|| lua.create_table(), Ok)?;
            if list.metatable().is_none() {
                value::mark_as_list(lua, &list)?;
            }
            Ok(list)
        })?,
    )?;
    let shared = host.shared.clone();
    json.set(
        "encode",
        lua.create_function(move |lua, value: LuaValue| {
            let value = value::of_lua(lua, &value).map_err(|error| vm::message_of(&error));
            match value.and_then(|value| shared.lock().long_numbers.write(&value)) {
                Ok(data) => Ok(data.as_str().to_owned()),
                Err(why) => fail(lua, format!("json.encode: {why}")),
            }
        })?,
    )?;
    let shared = host.shared.clone();
    json.set(
        "decode",
        lua.create_function(move |lua, text: LuaValue| {
            let LuaValue::String(text) = &text else {
                return fail(lua, format!("json.decode needs a text, not a {}", text.type_name()));
            };
            if !vm::is_old(lua) {
                shared.lock().long_numbers.note(&text.to_string_lossy());
            }
            match serde_json::from_slice::<Value>(&text.as_bytes()) {
                Ok(value) => value::to_lua(lua, &value),
                Err(error) => fail(lua, format!("json.decode: not valid JSON: {error}")),
            }
        })?,
    )?;
    Ok(json)
}

fn require_function(lua: &Lua, host: &Host) -> mlua::Result<Function> {
    let script = host.script.clone();
    let (loaded, loading) = (lua.create_table()?, lua.create_table()?);
    lua.create_function(move |lua, name: String| {
        match loaded.raw_get::<LuaValue>(name.as_str())? {
            LuaValue::Nil => {}
            module => return Ok(module),
        }
        if loading.raw_get::<bool>(name.as_str())? {
            return fail(
                lua,
                format!("the module {name} requires itself, directly or through others; remove one `require`"),
            );
        }
        let Some(chunk) = script.load_module(lua, &name) else {
            let module: Vec<&str> = script.modules().collect();
            return fail(
                lua,
                format!(
                    "there is no module {name} beside the script; there are: {}. Only files there can be required",
                    module.join(", ")
                ),
            );
        };
        loading.raw_set(name.as_str(), true)?;
        let returned = chunk.and_then(|chunk| chunk.call::<LuaValue>(()));
        loading.raw_set(name.as_str(), LuaValue::Nil)?;
        let module = match returned? {
            LuaValue::Nil => LuaValue::Boolean(true),
            module => module,
        };
        loaded.raw_set(name.as_str(), module.clone())?;
        Ok(module)
    })
}
