//! The `bus` table of scripts: registering functions, sending events, and a handler's other requests to the bus.

use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError},
    time::Duration,
};

use dacapo_core::{CorrelationId, EventType, limits::DATA_BYTES_MAX};
use mlua::{Lua, Table, Value as LuaValue};

use super::{
    Arguments, Host, fail, line, method,
    redis::{EVENTS_OF, read},
};
use crate::{
    intern::intern,
    lua::{
        caller::Caller,
        limits::LuaLimits,
        old::HINT,
        registered::{Handler, Registrations},
        run::{CallKind, Demand, SentEvent, Stop},
        value,
        vm::{SharedRun, is_old},
    },
    service::{Method, Route},
};

/// Creates the `bus` table.
pub(super) fn bus(lua: &Lua, host: &Host) -> mlua::Result<Table> {
    let bus = lua.create_table()?;
    // Wraps a method that may be called only while the script is being loaded.
    let registering = |body: fn(&Lua, &mut Arguments<'_>, &mut Registrations) -> mlua::Result<()>| {
        let (shared, registered) = (host.shared.clone(), Arc::clone(&host.registered));
        move |lua: &Lua, arguments: &mut Arguments<'_>| {
            if shared.lock().kind != CallKind::Loading {
                return fail(
                    lua,
                    format!("{} must be called at the top of the script, not in a handler", arguments.usage),
                );
            }
            body(lua, arguments, &mut registered.lock().unwrap_or_else(PoisonError::into_inner))
        }
    };
    method(lua, &bus, "bus:register(name, options)", registering(super::register::register))?;
    method(
        lua,
        &bus,
        "bus:add_event_listener(type, function)",
        registering(|lua, arguments, registered| {
            add_handler(lua, arguments, |registered| &mut registered.listeners, registered)
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:add_rebuild_handler(type, function)",
        registering(|lua, arguments, registered| {
            add_handler(lua, arguments, |registered| &mut registered.rebuilds, registered)
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:add_receipt_listener(type, function)",
        registering(|lua, arguments, registered| {
            add_handler(lua, arguments, |registered| &mut registered.receipts, registered)
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:add_form(type, function)",
        registering(|lua, arguments, registered| {
            if is_old(lua) {
                return fail(
                    lua,
                    "bus:add_form does not work with the old meaning, whose state is not folded from events",
                );
            }
            add_handler(lua, arguments, |registered| &mut registered.forms, registered)
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:secret(field)",
        registering(|_, arguments, registered| arguments.text().map(|field| registered.secrets.push(field))),
    )?;
    method(
        lua,
        &bus,
        "bus:retired(type)",
        registering(|_, arguments, registered| arguments.name(EventType::new).map(|it| registered.retired.push(it))),
    )?;
    method(lua, &bus, "bus:add_route(path, method, function)", registering(add_route))?;
    method(lua, &bus, "bus:take_instead(new_type, old_type)", registering(take_instead))?;
    method(
        lua,
        &bus,
        "bus:every(seconds, name, function)",
        registering(|lua, arguments, registered| {
            let seconds = match arguments.value() {
                LuaValue::Integer(seconds) if seconds > 0 => Duration::from_secs(seconds as u64),
                LuaValue::Number(seconds) if (0.01..1e9).contains(&seconds) => Duration::from_secs_f64(seconds),
                other => return arguments.type_error("a number of seconds from 0.01", &other),
            };
            let (name, function) = (arguments.text()?, arguments.function()?);
            match registered
                .timers
                .insert(name, (seconds, Handler { function, line: line(lua), caller: Caller::of(lua) }))
            {
                None => Ok(()),
                Some((_, former)) => fail(lua, format!("a timer of this name is set at {} already", former.line)),
            }
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:invariant(name, function)",
        registering(|lua, arguments, registered| match arguments.values.get(1) {
            Some(LuaValue::Table(_)) => super::declare::invariant(lua, arguments, registered),
            _ => add_named(lua, arguments, &mut registered.invariants),
        }),
    )?;
    method(lua, &bus, "bus:workflow(name, options)", registering(super::declare::workflow))?;
    method(
        lua,
        &bus,
        "bus:sometimes(name, function)",
        registering(|lua, arguments, registered| add_named(lua, arguments, &mut registered.situations)),
    )?;
    method(
        lua,
        &bus,
        "bus:at_the_end(name, function)",
        registering(|lua, arguments, registered| add_named(lua, arguments, &mut registered.endings)),
    )?;
    method(
        lua,
        &bus,
        "bus:faults(list)",
        registering(|lua, arguments, registered| match arguments.json()? {
            serde_json::Value::Array(faults) => {
                registered.faults.extend(faults);
                Ok(())
            }
            serde_json::Value::Object(none) if none.is_empty() => Ok(()),
            _ => fail(lua, "the faults are no list; write { { at = 5, crash = \"shop-0\" } }"),
        }),
    )?;
    method(lua, &bus, "bus:time_passes(at, seconds)", registering(time_passes))?;
    method(
        lua,
        &bus,
        "bus:words(function)",
        registering(|lua, arguments, registered| once(lua, arguments, "the words are", &mut registered.event_words)),
    )?;
    method(
        lua,
        &bus,
        "bus:state_words(function)",
        registering(|lua, arguments, registered| once(lua, arguments, "the words are", &mut registered.state_words)),
    )?;
    method(
        lua,
        &bus,
        "bus:failing(function)",
        registering(|lua, arguments, registered| once(lua, arguments, "what fails is", &mut registered.failing)),
    )?;
    method(
        lua,
        &bus,
        "bus:publisher(name)",
        registering(|lua, arguments, registered| match serde_json::from_value(arguments.json()?) {
            Ok(name) => {
                registered.publishers.push(name);
                Ok(())
            }
            Err(error) => fail(lua, format!("bus:publisher needs a name as services have it: {error}")),
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:untested(name)",
        registering(|lua, arguments, registered| match arguments.json()? {
            serde_json::Value::String(name) => {
                registered.untested.push(name);
                let more = arguments.values.iter().filter_map(LuaValue::as_string);
                registered.untested.extend(more.map(mlua::LuaString::to_string_lossy));
                Ok(())
            }
            _ => fail(lua, "bus:untested needs the type of an event or a path, as a text"),
        }),
    )?;
    method(
        lua,
        &bus,
        "bus:workload(function)",
        registering(|lua, arguments, registered| once(lua, arguments, "the workload is", &mut registered.workload)),
    )?;
    method(
        lua,
        &bus,
        "bus:inspect(function)",
        registering(|lua, arguments, registered| {
            once(lua, arguments, "what is asked at the end is", &mut registered.inspect)
        }),
    )?;
    let (shared, limits) = (host.shared.clone(), host.limits.clone());
    method(lua, &bus, "bus:send(type, key, implicit, correlation, data)", move |lua, arguments| {
        send(lua, arguments, &shared, &limits)
    })?;
    let shared = host.shared.clone();
    method(lua, &bus, "bus:guard(key)", move |lua, arguments| {
        let key = arguments.key()?;
        let mut run = shared.lock();
        if !run.kind.may_send() {
            drop(run);
            return fail(lua, "bus:guard works in listeners, routes and timers only");
        }
        run.guards.insert(key);
        Ok(())
    })?;
    let query_host = host.clone();
    method(lua, &bus, "bus:query(key)", move |lua, arguments| {
        let key = arguments.key()?;
        if !query_host.shared.lock().kind.may_send() {
            return fail(lua, "the log can be read in listeners, routes and timers only");
        }
        let Some(pair) = read(lua, &query_host, &format!("{EVENTS_OF}{key}"))? else { return Ok(LuaValue::Nil) };
        for text in pair[1].as_array().into_iter().flatten().filter_map(serde_json::Value::as_str) {
            query_host.shared.lock().long_numbers.note(text);
        }
        value::to_lua(lua, &pair[0])
    })?;
    let shared = host.shared.clone();
    method(lua, &bus, "bus:idempotency_key()", move |_, _| Ok(shared.lock().idempotency_key.clone()))?;
    let shared = host.shared.clone();
    method(lua, &bus, "bus:retry(reason)", move |lua, arguments| -> mlua::Result<()> {
        let reason = arguments.text()?;
        if shared.lock().kind != CallKind::Listening {
            let sentence = "only the handling of an event can be delayed; a route can answer HTTP_SERVICE_UNAVAILABLE, and a timer comes \
                            again by itself";
            return fail(lua, sentence);
        }
        shared.lock().stop.get_or_insert(Stop::Later(format!("{LATER}{reason} ({})", line(lua))));
        fail(lua, reason)
    })?;
    method(lua, &bus, "bus:actions(list)", registering(super::actions::actions))?;
    super::actions::install_choices(lua, &bus, host)?;
    super::outside::install(lua, &bus, host)?;
    super::schedule::install(lua, &bus, host)?;
    super::personal::install(lua, &bus, host)?;
    Ok(bus)
}

/// The prefix of the reason with which a handler asks to be called later.
pub(crate) const LATER: &str = "later: ";

type Handlers = BTreeMap<EventType, Handler>;

fn add_handler(
    lua: &Lua,
    arguments: &mut Arguments<'_>,
    handlers: fn(&mut Registrations) -> &mut Handlers,
    registered: &mut Registrations,
) -> mlua::Result<()> {
    let (event_type, function) = (arguments.name(EventType::new)?, arguments.function()?);
    let handler = Handler { function, line: line(lua), caller: Caller::of(lua) };
    match handlers(registered).insert(event_type.clone(), handler) {
        None => Ok(()),
        // In a script of the old platform, the later function replaces the earlier one.
        Some(_) if is_old(lua) => Ok(()),
        Some(previous) => {
            fail(lua, format!("{event_type} has such a function already, set at {}; combine them", previous.line))
        }
    }
}

/// Registers a function that a script may set only once.
fn once(lua: &Lua, arguments: &mut Arguments<'_>, what: &str, slot: &mut Option<Handler>) -> mlua::Result<()> {
    match slot.replace(Handler { function: arguments.function()?, line: line(lua), caller: Caller::of(lua) }) {
        None => Ok(()),
        Some(former) => fail(lua, format!("{what} set at {} already", former.line)),
    }
}

fn add_named(lua: &Lua, arguments: &mut Arguments<'_>, handlers: &mut BTreeMap<String, Handler>) -> mlua::Result<()> {
    let (name, function) = (arguments.text()?, arguments.function()?);
    match handlers.insert(name.clone(), Handler { function, line: line(lua), caller: Caller::of(lua) }) {
        None => Ok(()),
        Some(former) => {
            fail(lua, format!("there is a function {name} already, set at {}; choose another name", former.line))
        }
    }
}

/// The simulator reads this along with the faults, like everything that a workload plans for a certain time.
fn time_passes(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let (at, seconds) = (arguments.json()?, arguments.json()?);
    if !(at.is_number() || at == "after_faults") || !seconds.is_number() {
        return fail(
            lua,
            format!("{} needs a second of the run or \"after_faults\", and a number of seconds", arguments.usage),
        );
    }
    registered.faults.push(serde_json::json!({ "at": at, "time_passes": seconds }));
    Ok(())
}

fn take_instead(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let instead = crate::Instead::new(arguments.name(EventType::new)?, arguments.name(EventType::new)?);
    registered.instead.push(instead.or_else(|error| fail(lua, format!("with both names in it, {error}")))?);
    Ok(())
}

fn add_route(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let path = arguments.text()?;
    let text = arguments.text()?.to_ascii_uppercase();
    let method = match text.as_str() {
        "GET" => Method::Get,
        "POST" => Method::Post,
        "PUT" => Method::Put,
        "DELETE" => Method::Delete,
        _ => return fail(lua, format!("{text:?} is not a method of routes; use GET, POST, PUT or DELETE")),
    };
    if !path.starts_with('/') {
        return fail(lua, format!("the path {path:?} does not begin with a slash; write /{path}"));
    }
    if matches!(path.as_str(), "/health_check" | "/healthz") {
        return fail(lua, format!("{path} is reserved; choose another path"));
    }
    let function = arguments.function()?;
    if let Some((_, former)) =
        registered.routes.iter_mut().find(|(route, _)| route.method == method && route.path == path)
    {
        if is_old(lua) {
            *former = Handler { function, line: line(lua), caller: Caller::of(lua) };
            return Ok(());
        }
        return fail(
            lua,
            format!("there is a route {text} {path} already, set at {}; choose another path", former.line),
        );
    }
    registered
        .routes
        .push((Route { method, path: intern(&path) }, Handler { function, line: line(lua), caller: Caller::of(lua) }));
    Ok(())
}

fn send(lua: &Lua, arguments: &mut Arguments<'_>, shared: &SharedRun, limits: &LuaLimits) -> mlua::Result<()> {
    let kind = shared.lock().kind;
    // A script of the old platform may also send while it is loaded.
    let may_send = kind.may_send() || (kind == CallKind::Loading && is_old(lua));
    if !may_send {
        return fail(
            lua,
            match kind {
                CallKind::Rebuilding => {
                    "a rebuild handler cannot send events, since it handles past ones; send in a listener"
                }
                CallKind::Loading => "events cannot be sent before the service runs; send in a listener or route",
                _ => "a form or an invariant cannot send events",
            },
        );
    }
    let event_type = arguments.name(EventType::new)?;
    let key = arguments.writable_key()?;
    let is_implicit = arguments.boolean()?;
    let demand = if is_implicit { Demand::Nothing } else { Demand::Version };
    let correlation = match arguments.value() {
        LuaValue::Nil => None,
        LuaValue::Integer(_) if !is_old(lua) => {
            return fail(lua, format!("the correlation of bus:send is a text or nil, not an integer; {HINT}"));
        }
        // The bus gives the events of a listener the correlation of the handled event.
        LuaValue::Integer(number) => (kind != CallKind::Listening).then(|| CorrelationId::of_number(number as u32)),
        LuaValue::String(text) => match CorrelationId::new(text.to_str()?.to_owned()) {
            Ok(correlation) => Some(correlation),
            Err(error) => return fail(lua, format!("{}: {error}", arguments.usage)),
        },
        other => return arguments.type_error(if is_old(lua) { "an integer or nil" } else { "a text or nil" }, &other),
    };
    if event_type.is_reserved() {
        return fail(
            lua,
            format!("{event_type} on {key} is reserved for the bus, since it begins with $; choose another name"),
        );
    }
    let data = arguments.data(shared)?;
    if data.as_str().len() > DATA_BYTES_MAX {
        return fail(lua, format!("the data has more than {DATA_BYTES_MAX} bytes; send less"));
    }
    let line = line(lua);
    let mut run = shared.lock();
    if let (Some(given), Some(handled), CallKind::Listening) = (&correlation, &run.correlation, kind)
        && given != handled
    {
        drop(run);
        return fail(
            lua,
            "events that a listener sends have the correlation of the handled event; pass that one, or nil",
        );
    }
    if run.sends.len() >= limits.sends {
        drop(run);
        return fail(lua, format!("one call sends at most {} events; send fewer", limits.sends));
    }
    run.sends.push(SentEvent { event_type, key, demand, correlation, data, line, caller: Caller::if_recording(lua) });
    Ok(())
}
