//! Implements `bus:register`, which sets a service's name, where in the log it starts, and whether parked keys are retried.

use dacapo_core::{ServiceName, wire::Start};
use mlua::Lua;
use serde::Deserialize;

use super::{Arguments, fail};
use crate::lua::{caller::Caller, registered::Registrations};

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "options such as { start = \"now\" }")]
struct Options {
    start: Option<Start>,
    retry_parked: Option<bool>,
}

pub(super) fn register(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let name = arguments.name(ServiceName::new)?;
    if let Some(previous) = &registered.name {
        return fail(lua, format!("this service is registered as {previous} already; register once"));
    }
    // `bus:outside(name)` was called before, and was taken for a workload's, which names a program as the mock.
    if registered.outsides.values().any(Option::is_none) {
        return fail(lua, "a service calls bus:outside(name) after bus:register");
    }
    let options: Option<Options> = serde_json::from_value(arguments.json()?)
        .or_else(|error| fail(lua, format!("{}: {error}", arguments.usage)))?;
    let Options { start, retry_parked } = options.unwrap_or_default();
    registered.name = Some(name);
    registered.caller = Caller::of(lua);
    registered.start = start;
    registered.leaves_parked = retry_parked == Some(false);
    Ok(())
}
