//! Implements `bus:personal`, which declares the fields of an event type that can be forgotten.

use std::sync::PoisonError;

use dacapo_core::{EventType, personal::Rule};
use mlua::{Lua, Table};
use serde_json::json;

use super::{Host, fail, method};
use crate::lua::run::CallKind;

/// Adds the method to the `bus` table.
pub(super) fn install(lua: &Lua, bus: &Table, host: &Host) -> mlua::Result<()> {
    let at = host.clone();
    method(lua, bus, "bus:personal(type, fields, about)", move |lua, arguments| {
        if at.shared.lock().kind != CallKind::Loading {
            return fail(lua, "bus:personal must be called at the top of the script, not in a handler");
        }
        let (event_type, fields, about) = (arguments.name(EventType::new)?, arguments.json()?, arguments.json()?);
        let Ok(rule) = serde_json::from_value::<Rule>(json!({"type": event_type, "fields": fields, "about": about}))
        else {
            return fail(lua, r#"write it as in bus:personal("UserCreated", { "name", "email" }, "user")"#);
        };
        rule.check().or_else(|why| fail(lua, format!("{}: {why}", arguments.usage)))?;
        at.registered.lock().unwrap_or_else(PoisonError::into_inner).personal.push(rule);
        Ok(())
    })
}
