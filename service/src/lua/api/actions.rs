//! Implements `bus:actions`, and `bus:any` and `bus:int` for their bodies. The simulator generates the requests.

use std::collections::BTreeMap;

use mlua::{Function, Lua, Table, Value as LuaValue};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Arguments, Host, fail, line, method};
use crate::lua::{
    awaited,
    registered::{DeclaredActions, Handler, Registrations},
    value,
    vm::{is_judge, message_of},
};

const READER: &str = include_str!("actions.lua");

/// What `actions.lua` returns.
#[derive(Deserialize)]
struct Read {
    service: Option<String>,
    #[serde(default)]
    ids: BTreeMap<String, Value>,
    list: Vec<Value>,
    stories: Vec<Vec<String>>,
}

pub(super) fn actions(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    if let Some(previous) = &registered.actions {
        return fail(lua, format!("the actions are set at {} already; put all into one list", previous.line()));
    }
    let list = match arguments.value() {
        LuaValue::Table(list) => list,
        other => return arguments.type_error("a table", &other),
    };
    if is_judge(lua) {
        return Ok(());
    }
    registered.actions = Some(parse_actions(lua, list).or_else(|why| fail(lua, why))?);
    Ok(())
}

fn parse_actions(lua: &Lua, list: Table) -> Result<DeclaredActions, String> {
    let reader = lua.load(READER).set_name("=prelude");
    let (plain, function): (LuaValue, Function) =
        reader.call((list, value::DEPTH_MAX)).map_err(|error| message_of(&error))?;
    let plain = value::of_lua(lua, &plain).map_err(|error| format!("bus:actions: {}", message_of(&error)))?;
    let Read { service, ids, mut list, stories } =
        serde_json::from_value(plain).map_err(|_| "`ids` needs names; write ids = { user = 2 }")?;
    for (number, action) in (1..).zip(&mut list) {
        if let Some(event) = action.get_mut("after_event") {
            *event = json!(awaited::parse(event).map_err(|why| format!("action {number}: {why}"))?);
        }
    }
    Ok(DeclaredActions {
        service,
        ids,
        list,
        stories,
        bodies: Handler { function, line: line(lua), caller: crate::lua::caller::Caller::of(lua) },
    })
}

/// Installs `bus:any` and `bus:int`. Each returns a function that picks a new random value whenever it is called.
pub(super) fn install_choices(lua: &Lua, bus: &Table, host: &Host) -> mlua::Result<()> {
    let shared = host.shared.clone();
    method(lua, bus, "bus:any(value, ...)", move |lua, arguments| {
        let (values, shared) = (std::mem::take(&mut arguments.values), shared.clone());
        if values.is_empty() {
            return fail(lua, "bus:any has nothing to choose from; give it at least one value");
        }
        lua.create_function(move |_, ()| Ok(values[(shared.lock().random() % values.len() as u64) as usize].clone()))
    })?;
    let shared = host.shared.clone();
    method(lua, bus, "bus:int(low, high)", move |lua, arguments| {
        let (low, high) = match (arguments.value(), arguments.value()) {
            (LuaValue::Integer(low), LuaValue::Integer(high)) if low <= high => (low, high),
            _ => return fail(lua, "bus:int(low, high) needs two integers, the lower one first"),
        };
        let shared = shared.clone();
        lua.create_function(move |_, ()| {
            let mut run = shared.lock();
            let mut earlier = run.earlier_integers.clone();
            earlier.retain(|integer| (low..=high).contains(integer));
            // Bugs are often at the bounds, or where two amounts are equal.
            Ok(match run.random() % 10 {
                0 => low,
                1 => high,
                2..=4 if !earlier.is_empty() => earlier[(run.random() % earlier.len() as u64) as usize],
                _ => low.wrapping_add_unsigned(run.random() % high.abs_diff(low).saturating_add(1)),
            })
        })
    })
}
