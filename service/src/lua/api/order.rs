//! The order in which `pairs` and `next` visit keys: numbers, then texts, then `false` and `true`.

use std::cmp::Ordering;

use mlua::{Lua, Table, Value as LuaValue};

use super::fail;

#[derive(PartialEq, PartialOrd)]
enum Key {
    /// Integers beyond 2⁵³ that are the same float differ by the second field.
    Number(f64, i64, Kind),
    Text(Vec<u8>),
    Truth(bool),
}

#[derive(PartialEq, PartialOrd)]
enum Kind {
    Integer,
    Float,
}

/// The keys of a table as a list, in order.
pub(super) fn keys(lua: &Lua, table: &Table) -> mlua::Result<Table> {
    let mut keys = Vec::new();
    table.for_each(|key: LuaValue, _: LuaValue| {
        keys.push(match key {
            LuaValue::Integer(number) => Key::Number(number as f64, number, Kind::Integer),
            LuaValue::Number(number) => Key::Number(number, number as i64, Kind::Float),
            LuaValue::String(text) => Key::Text(text.as_bytes().to_vec()),
            LuaValue::Boolean(truth) => Key::Truth(truth),
            _ => {
                let why = "a table whose keys are tables or functions has no order to walk it in";
                return fail(lua, format!("{why}; use texts or numbers as keys"));
            }
        });
        Ok(())
    })?;
    keys.sort_by(|one, other| one.partial_cmp(other).unwrap_or(Ordering::Equal));
    let list = lua.create_table_with_capacity(keys.len(), 0)?;
    for (place, key) in (1..).zip(keys) {
        match key {
            Key::Number(_, number, Kind::Integer) => list.raw_set(place, number)?,
            Key::Number(number, _, Kind::Float) => list.raw_set(place, number)?,
            Key::Text(bytes) => list.raw_set(place, lua.create_string(bytes)?)?,
            Key::Truth(truth) => list.raw_set(place, truth)?,
        }
    }
    Ok(list)
}
