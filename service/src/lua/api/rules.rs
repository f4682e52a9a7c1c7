//! `bus:followed_by` and `bus:at_most_one`: invariants that only name types. The simulator judges them.

use dacapo_core::EventType;
use mlua::Lua;

use super::{Arguments, fail};
use crate::lua::registered::{Registrations, TypeRule};

pub(super) fn followed_by(
    lua: &Lua,
    arguments: &mut Arguments<'_>,
    registered: &mut Registrations,
) -> mlua::Result<()> {
    let (name, first) = (arguments.text()?, arguments.name(EventType::new)?);
    let followers = types(arguments)?;
    if followers.contains(&first) {
        return fail(lua, format!("{}: no {first} can follow the last one; name other types", arguments.usage));
    }
    add(lua, registered, &name, TypeRule::FollowedBy(first, followers))
}

pub(super) fn at_most_one(
    lua: &Lua,
    arguments: &mut Arguments<'_>,
    registered: &mut Registrations,
) -> mlua::Result<()> {
    let name = arguments.text()?;
    add(lua, registered, &name, TypeRule::AtMostOne(types(arguments)?))
}

/// Parses the remaining arguments as event types. There must be at least one.
fn types(arguments: &mut Arguments<'_>) -> mlua::Result<Vec<EventType>> {
    let mut types = vec![arguments.name(EventType::new)?];
    while !arguments.values.is_empty() {
        types.push(arguments.name(EventType::new)?);
    }
    Ok(types)
}

fn add(lua: &Lua, registered: &mut Registrations, name: &str, rule: TypeRule) -> mlua::Result<()> {
    let is_taken = registered.invariants.contains_key(name) || registered.endings.contains_key(name);
    if is_taken || registered.type_rules.insert(name.to_owned(), rule).is_some() {
        return fail(lua, format!("there is an invariant {name} already; choose another name"));
    }
    Ok(())
}
