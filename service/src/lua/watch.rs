//! Checks the invariants of a script's state, `bus:invariant(name, function)`, independently of the running service.
//!
//! A watch has its own variables and state. It applies the log event by event with the rebuild handlers, and calls
//! every invariant for each value that changed.

use dacapo_core::{Event, Position};
use mlua::IntoLuaMulti as _;

use super::{LuaService, LuaSettings, Script, ScriptError, judging::check, state_numbers, value};
use crate::service::Service as _;

/// Checks the invariants that a script declares for its state.
#[derive(Debug, Clone)]
pub struct LuaWatch {
    service: LuaService,
    position: Position,
}

impl LuaWatch {
    /// Creates a watch that has seen no event.
    pub fn load(script: &Script, settings: &LuaSettings) -> Result<Self, ScriptError> {
        Ok(Self { service: LuaService::load(script, settings)?, position: Position::ZERO })
    }

    /// The names of the invariants.
    pub fn names(&self) -> Vec<String> {
        self.service.vm.registered.invariants.keys().cloned().collect()
    }

    /// Applies the next event of the log. Returns a message if that breaks the invariant with this name.
    pub fn observe(&mut self, name: &str, event: &Event) -> Result<(), String> {
        // An event may be passed again once it is proved durable.
        if event.position <= self.position || !self.service.view_types().contains(&event.event_type) {
            return Ok(());
        }
        self.position = event.position;
        // An unreadable event changes no state.
        let Ok(data) = self.service.form(event) else { return Ok(()) };
        let change = self.service.gather(&Event { data, ..event.clone() });
        let vm = &self.service.vm;
        let Some(handler) = vm.registered.invariants.get(name) else { return Ok(()) };
        for (key, value) in change.values {
            let Some(value) = value.filter(|_| !super::gathered::is_hidden(&key)) else { continue };
            let seen = state_numbers::rounded(&value);
            let verdict =
                check(vm, handler, event.time, |lua| (key.as_str(), value::to_lua(lua, &seen)?).into_lua_multi(lua));
            verdict.map_err(|why| {
                let (event_type, on, version) = (&event.event_type, &event.key, event.version);
                let value = state_numbers::to_json(&value);
                format!("{key} is {value} after {event_type} on {on}@{version}: {why}")
            })?;
        }
        Ok(())
    }
}
